package inspect

import (
	"fmt"
	"strings"
	"time"

	"holon/cmd/internal/admin"
)

// continuousInWords says where the continuous backup goes and what a lost disk would cost now, in lines.
func continuousInWords(s *admin.NodeStatus) []string {
	var onServer []string
	inFiles := false
	for _, m := range s.Modules {
		if m.Store != nil && m.Store.Postgres != nil {
			onServer = append(onServer, m.Name)
		}
		inFiles = inFiles || m.Store != nil && m.Store.Postgres == nil
	}
	c := s.ContinuousBackup
	if c == nil {
		if inFiles {
			return []string{"off (backup.to)"}
		}
		return nil
	}
	to := "to " + c.To
	if c.SameDisk {
		to += " (on the disk of the data, and lost with it)"
	}
	lines := []string{to, "would be lost now: " + lossInWords(c)}
	switch {
	case len(c.Modules) == 0 && inFiles:
		lines[1] = "it begins when the node has started"
	case len(c.Modules) == 0:
		lines[1] = "this node keeps no data in files"
	case c.Copying && c.Fault == "":
		lines[1] += "; a full copy is under way"
	}
	if len(onServer) > 0 {
		lines = append(lines, "not covered: "+strings.Join(onServer, ", ")+" (on PostgreSQL: back up that server)")
	}
	return lines
}

func lossInWords(c *admin.ContinuousBackup) string {
	var lost []string
	if len(c.UnsavedModules) > 0 {
		lost = append(lost, "ALL DATA of "+strings.Join(c.UnsavedModules, ", ")+" (the node knows no copy there yet)")
	}
	if lag := c.Lag(); lag >= time.Minute {
		lost = append(lost, "the changes of the last "+(lag+time.Second-1).Truncate(time.Second).String())
	} else if lag > 0 {
		lost = append(lost, "the changes of the last "+lag.String())
	}
	if len(lost) == 0 {
		return "nothing"
	}
	return strings.Join(lost, ", and ")
}

// lateBackup is by how much the lag may exceed backup.every before it is a trouble.
const lateBackup = 10 * time.Second

func continuousTroubles(c *admin.ContinuousBackup) (out []string) {
	switch {
	case c == nil:
		return nil
	case c.Fault != "":
		out = append(out, fmt.Sprintf("the continuous backup has been failing since %s: %s; would be lost now: %s",
			c.FaultSince.Format(time.RFC3339), c.Fault, lossInWords(c)))
	case len(c.UnsavedModules) > 0 || c.LagSeconds > c.IntervalSeconds+lateBackup.Seconds():
		out = append(out, "the continuous backup is behind; would be lost now: "+lossInWords(c))
	}
	if c.ConflictingGeneration != "" {
		out = append(out, fmt.Sprintf("another node with this name has written to %s in %s, so this one has begun a generation of its own: "+
			"give a copy of a data dir another backup.to, or none", c.ConflictingGeneration, c.To))
	}
	return out
}

package inspect

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/node/telemetry"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/modules/gateway/gatewayfx"
)

// presentStatus returns how a running node is: the one that is named, else any of the data dir, nil where none runs there.
func presentStatus(c *cobra.Command, e program.Environment, t *cmdutil.NodeFinder, dataDir string) (*admin.NodeStatus, error) {
	nodes, err := t.FindRunning(c, e, dataDir)
	if err != nil || len(nodes) == 0 {
		return nil, err
	}
	now := new(admin.NodeStatus)
	return now, nodes[0].Get(c.Context(), "/status", now)
}

// placedOn are the modules that the node runs, and strangers those of them that this binary does not have.
func placedOn(s *admin.NodeStatus, p program.Program) (known, strangers []string) {
	for _, m := range s.Modules {
		if slices.Contains(p.ModuleNames(), m.Name) {
			known = append(known, m.Name)
		} else {
			strangers = append(strangers, m.Name)
		}
	}
	return known, strangers
}

// ModuleOn is how one is, nil where the node does not run it.
func ModuleOn(s *admin.NodeStatus, name string) *admin.ModuleStatus {
	if s == nil {
		return nil
	}
	for i := range s.Modules {
		if s.Modules[i].Name == name {
			return &s.Modules[i]
		}
	}
	return nil
}

// moduleInWords follows a module's name.
func moduleInWords(m *admin.ModuleStatus) string {
	if m == nil {
		return ""
	}
	line := fmt.Sprintf("  %s since %s", m.State, m.Since.UTC().Format(time.RFC3339))
	if m.Store != nil {
		if s := m.Store.Postgres; s != nil {
			at := s.Address
			if s.Schema != "" && s.Schema != m.Name {
				at += " in schema " + s.Schema
			}
			line += fmt.Sprintf(", data at %s (PostgreSQL; %d of %d writers busy, %d transactions were run again)", at, s.Busy, s.Writers, s.Retries)
		} else {
			line += fmt.Sprintf(", %s of data and %s of journal", terminal.FormatBytes(m.Store.FileBytes), terminal.FormatBytes(m.Store.JournalBytes))
		}
	}
	if !m.Healthy {
		line += "  NOT WELL"
	}
	return line
}

// writePresent says of which node the rest is.
func writePresent(w io.Writer, p program.Program, s *admin.NodeStatus, dataDir string, now time.Time) error {
	if s == nil {
		_, err := fmt.Fprintf(w, "no node runs in %s; this is what would run\n\n", dataDir)
		return err
	}
	fmt.Fprintf(w, "node %s (%s %s) is %s, up %s\n", s.Node, p.Name, s.Version, stateInWords(s), s.Uptime)
	t := terminal.NewTable()
	for _, what := range slices.Sorted(maps.Keys(s.Addresses)) {
		t.Row("  "+what, s.Addresses[what])
	}
	t.Row("  data", s.DataDir)
	if s.Disk != nil {
		t.Row("  disk", terminal.FormatBytes(s.Disk.Free)+" free")
	}
	if s.Backup != nil {
		t.Row("  backup", fmt.Sprintf("%s ago, in %s", terminal.Ago(s.Backup.TakenAt, now), s.Backup.Dir))
	} else if s.ContinuousBackup == nil {
		t.Row("  backup", "never by this node")
	}
	for i, line := range continuousInWords(s) {
		t.Row([]string{"  continuous backup", ""}[min(i, 1)], line)
	}
	t.Row("  log", levelInWords(s.Log))
	t.Row("  traces", tracesInWords(s))
	if s.ClockJump != "" {
		t.Row("  clock", "jumped by "+s.ClockJump+"; nothing has expired because of it yet")
	}
	addMoves(t, s)
	if err := t.Print(w); err != nil {
		return err
	}
	for _, trouble := range troublesOf(s, p) {
		fmt.Fprintf(w, "  !! %s\n", terminal.Printable(trouble))
	}
	_, err := fmt.Fprintln(w)
	return err
}

// addMoves adds the moves that are under way, and those that overrule the node's flags.
func addMoves(t *terminal.Table, s *admin.NodeStatus) {
	for _, m := range s.Moves {
		if m.Error == "" {
			t.Row("  move", m.Describe())
		}
	}
	for _, m := range s.MovedModules {
		t.Row("  moved", m.Describe())
	}
}

// stateInWords is how the node stands, in a word or two.
func stateInWords(s *admin.NodeStatus) string {
	switch {
	case !s.DrainingSince.IsZero():
		return "DRAINING since " + s.DrainingSince.Format(time.RFC3339)
	case !s.Ready:
		return "NOT READY"
	default:
		return "ready"
	}
}

// troublesOf are what is wrong with the node, in a line each.
func troublesOf(s *admin.NodeStatus, p program.Program) []string {
	var out []string
	for _, module := range slices.Sorted(maps.Keys(s.Faults)) {
		out = append(out, module+": "+s.Faults[module])
	}
	for _, m := range s.Moves {
		if m.Error != "" {
			out = append(out, m.DescribeWithHint())
		}
	}
	if f := s.BackupFault; f != nil {
		out = append(out, fmt.Sprintf("the last backup to %s failed at %s: %s", f.Dir, f.At.Format(time.RFC3339), f.Reason))
	}
	if s.Process.ConnectionsFull {
		out = append(out, fmt.Sprintf("all %d public connections are in use, and new ones wait (gateway.max_connections)", s.Process.Connections))
	}
	out = slices.Concat(out, continuousTroubles(s.ContinuousBackup), gatewayTroubles(s), registryTroubles(s), s.TokenWarnings)
	for _, pull := range s.Pulled {
		out = append(out, fmt.Sprintf("the node pulled %s (when it is fixed: %s)", cmdutil.PulledVersionText(pull), admin.RetryCommand("holon", pull)))
	}
	if _, strangers := placedOn(s, p); len(strangers) > 0 {
		out = append(out, fmt.Sprintf("the node runs modules that this binary does not have: %s", strings.Join(strangers, ", ")))
	}
	return out
}

func tracesInWords(s *admin.NodeStatus) string {
	if s.Traces == "" {
		return "off (" + telemetry.OtelEndpoint + ")"
	}
	return "sent to " + s.Traces
}

// levelInWords is a level and, where it is borrowed, until when.
func levelInWords(l admin.LogLevelStatus) string {
	if l.Until == nil {
		return l.Level
	}
	return fmt.Sprintf("%s until %s, then %s", l.Level, l.Until.Format(time.RFC3339), l.RevertsTo)
}

// describeCluster shows how every node is that a running one knows.
func describeCluster(c *cobra.Command, e program.Environment, at *cmdutil.NodeFinder, output terminal.OutputFormat) error {
	n, err := at.Find(c, e, true)
	if err != nil {
		return err
	}
	var l admin.ClusterStatus
	if err := n.Get(c.Context(), "/cluster", &l); err != nil {
		return err
	}
	if output == "json" {
		return terminal.PrintJSON(c, l)
	}
	return writeStatuses(l, c.OutOrStdout(), e.Program)
}

// writeStatuses writes a block for each node.
func writeStatuses(l admin.ClusterStatus, w io.Writer, p program.Program) error {
	fmt.Fprintf(w, "%s, as seen by node %s\n", terminal.Plural(len(l.Nodes), "node", "nodes"), l.ServedBy)
	for _, t := range l.MissingModules {
		fmt.Fprintf(w, "  !! %s (%s)\n", t.Text, t.Command)
	}
	for _, warning := range l.Warnings {
		fmt.Fprintf(w, "  !! %s\n", terminal.Printable(warning))
	}
	for _, n := range l.Nodes {
		fmt.Fprintln(w)
		if n.Status == nil {
			fmt.Fprintf(w, "node %s on %s is %s and did not report its status\n  !! %s\n", n.Node, cmdutil.OrDash(n.Address), n.State, terminal.Printable(n.Fault))
			continue
		}
		if err := writeBrief(n.Status, w, p); err != nil {
			return err
		}
	}
	return nil
}

// writeBrief writes a line for the node and each of its modules, and what is wrong with them.
func writeBrief(s *admin.NodeStatus, w io.Writer, p program.Program) error {
	fmt.Fprintf(w, "node %s (%s %s) is %s, up %s, on %s\n", s.Node, p.Name, s.Version, stateInWords(s), s.Uptime, cmdutil.OrDash(s.Addresses["node"]))
	t := terminal.NewTable()
	for i := range s.Modules {
		t.Row("  "+s.Modules[i].Name, strings.TrimSpace(moduleInWords(&s.Modules[i])))
	}
	addMoves(t, s)
	if err := t.Print(w); err != nil {
		return err
	}
	for _, m := range s.Modules {
		for _, why := range m.Problems {
			if why != s.Faults[m.Name] { // those are among the troubles
				fmt.Fprintf(w, "  !! %s: %s\n", m.Name, terminal.Printable(why))
			}
		}
	}
	for _, trouble := range troublesOf(s, p) {
		if _, err := fmt.Fprintf(w, "  !! %s\n", terminal.Printable(trouble)); err != nil {
			return err
		}
	}
	return nil
}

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

// manyFailures in a row of the only instance mean what an open breaker means of one of several: the last one is not left
// alone, because nothing would be gained.
const manyFailures = 5

// registryTroubles are what is wrong with the registry of the node.
func registryTroubles(s *admin.NodeStatus) []string {
	if s.Registry == nil || !s.Registry.Guard {
		return nil
	}
	return []string{fmt.Sprintf("registry: %[2]d of %[3]d leases are overdue, and have been kept since %[1]s because so many failed at once (if they are really gone: holon registry release)",
		s.Registry.Since, s.Registry.Overdue, s.Registry.Leases)}
}

// lateCertificate is how long before its end a certificate should have been replaced: those that last for weeks are by then.
const lateCertificate = 5 * 24 * time.Hour

// certificateTroubles are certificates of the public port that are missing, end soon, or could not be renewed.
func certificateTroubles(all []gatewayfx.Certificate, now time.Time) (out []string) {
	for _, c := range all {
		what := "certificate of " + strings.Join(c.Hosts, ", ")
		if c.File != "" {
			what = "certificate in " + c.File
		}
		how := "there is none yet"
		if c.Until.After(now) {
			how = "it ends at " + c.Until.Format(time.RFC3339)
		} else if !c.Until.IsZero() {
			how = "it has ended at " + c.Until.Format(time.RFC3339)
		}
		switch {
		case c.Fault != "":
			out = append(out, fmt.Sprintf("%s: %s, and the request for a new one failed: %s; the next attempt is at %s (holon routes reload tries at once)",
				what, how, c.Fault, c.NextOrder.Format(time.RFC3339)))
		case c.File != "" && c.Until.Sub(now) < lateCertificate:
			out = append(out, fmt.Sprintf("%s: %s (replace it)", what, how))
		}
	}
	return out
}

// gatewayTroubles are what is wrong with the gateway and behind it: certificates, services of which no instance is let through,
// issuers without keys.
func gatewayTroubles(s *admin.NodeStatus) (out []string) {
	if s.Gateway == nil {
		return nil
	}
	out = certificateTroubles(s.Gateway.Certificates, time.Now())
	for _, r := range s.Gateway.Routes {
		if r.Module != "" {
			continue
		}
		through := 0
		for _, in := range r.Instances {
			if in.Weight > 0 && !in.Away && in.Breaker == gatewayfx.Closed && in.Failures < manyFailures {
				through++
			}
		}
		if through == 0 {
			out = append(out, fmt.Sprintf("route %s: none of its %s takes requests (holon routes ls)", r.Name, terminal.Plural(len(r.Instances), "instance", "instances")))
		}
	}
	for _, i := range s.Gateway.Issuers {
		if i.Keys == 0 {
			out = append(out, fmt.Sprintf("issuer %s: holon has none of its keys, and refuses its tokens", i.Name))
		}
	}
	return out
}

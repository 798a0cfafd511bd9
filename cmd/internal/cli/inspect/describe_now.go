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
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
)

// presentStatus returns how a running node is: the one that is named, else any of the data dir, nil where none runs there.
func presentStatus(c *cobra.Command, e program.Environment, t *cmdutil.NodeFinder, s *settings.Settings) (*admin.NodeStatus, error) {
	if t.AdminAddr == "" && t.NodeName == "" && program.Getenv(e.Env, settings.AdminVariable) == "" {
		recorded, err := admin.RecordedNodes(e.Program, s.Config.Data.Dir)
		if err == nil && len(admin.RespondingNodes(c.Context(), recorded)) == 0 {
			return nil, admin.UnresponsiveError(recorded)
		}
		if err != nil {
			return nil, err
		}
	}
	n, err := t.Find(c, e, true)
	if err != nil {
		return nil, err
	}
	var now admin.NodeStatus
	if err := n.Get(c.Context(), "/status", &now); err != nil {
		return nil, err
	}
	return &now, nil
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

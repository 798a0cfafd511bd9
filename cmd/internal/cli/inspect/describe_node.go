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
	"holon/modules/gateway/runtime/gatewaystatus"
)

// fetchNodeStatus returns the status of the node that the user has named, or else of any running node of the data dir. It returns nil
// if no node runs.
func fetchNodeStatus(c *cobra.Command, e program.CommandEnvironment, finder *cmdutil.NodeFinder, dataDir string) (*admin.NodeStatus, error) {
	nodes, err := finder.FindRunning(c, e, dataDir)
	if err != nil || len(nodes) == 0 {
		return nil, err
	}
	nodeStatus := new(admin.NodeStatus)
	return nodeStatus, nodes[0].Get(c.Context(), "/status", nodeStatus)
}

// partitionModulesByBinary splits the modules that a node runs into those that this binary has and those that it does not have.
func partitionModulesByBinary(s *admin.NodeStatus, p program.Program) (known, unknown []string) {
	for _, m := range s.Modules {
		if slices.Contains(p.ModuleNames(), m.Name) {
			known = append(known, m.Name)
		} else {
			unknown = append(unknown, m.Name)
		}
	}
	return known, unknown
}

// FindModuleStatus returns the status of a module on a node. It returns nil if s is nil or the node does not run the module.
func FindModuleStatus(s *admin.NodeStatus, name string) *admin.ModuleStatus {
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

// formatModuleStatus returns the text after a module's name: its state, and the size or location of its data.
func formatModuleStatus(m *admin.ModuleStatus) string {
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
			at += cmdutil.TextIf(s.Adopted != "", ", with the adopted schema "+s.Adopted)
			line += fmt.Sprintf(", data at %s (PostgreSQL; %d of %d writers busy, %d transactions were run again)", at, s.Busy, s.Writers, s.Retries)
		} else {
			line += fmt.Sprintf(", %s of data and %s of journal", terminal.FormatBytes(m.Store.FileBytes), terminal.FormatBytes(m.Store.JournalBytes))
		}
		line += cmdutil.TextIf(m.Store.SharedCommits, ", shared commits")
	}
	if !m.Healthy {
		line += "  NOT WELL"
	}
	return line
}

// writeNodeDetails prints the node's addresses, data, backups and problems, at the top of `holon describe`. s is nil if no node runs.
func writeNodeDetails(w io.Writer, p program.Program, s *admin.NodeStatus, dataDir string, now time.Time) error {
	if s == nil {
		_, err := fmt.Fprintf(w, "no node runs in %s; this is what would run\n\n", dataDir)
		return err
	}
	fmt.Fprintf(w, "node %s (%s %s) is %s, up %s\n", s.Node, p.Name, s.Version, formatNodeState(s), s.Uptime)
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
	for i, line := range continuousBackupLines(s) {
		t.Row([]string{"  continuous backup", ""}[min(i, 1)], line)
	}
	t.Row("  log", formatLogLevel(s.Log))
	t.Row("  traces", formatTraceDestination(s))
	if s.ClockJump != "" {
		t.Row("  clock", "jumped by "+s.ClockJump+"; nothing has expired because of it yet")
	}
	addModuleMoveRows(t, s)
	if err := t.Print(w); err != nil {
		return err
	}
	for _, problem := range nodeProblems(s, p) {
		fmt.Fprintf(w, "  !! %s\n", terminal.Printable(problem))
	}
	_, err := fmt.Fprintln(w)
	return err
}

// addModuleMoveRows adds a table row for each module that is moving between nodes. It also adds a row for each finished move that makes the
// node's modules differ from its --modules flag.
func addModuleMoveRows(t *terminal.Table, s *admin.NodeStatus) {
	for _, m := range s.Moves {
		if m.Error == "" {
			t.Row("  move", m.Describe())
		}
	}
	for _, m := range s.MovedModules {
		t.Row("  moved", m.Describe())
	}
}

// formatNodeState says whether a node is ready, not ready or draining.
func formatNodeState(s *admin.NodeStatus) string {
	switch {
	case !s.DrainingSince.IsZero():
		return "DRAINING since " + s.DrainingSince.Format(time.RFC3339)
	case !s.Ready:
		return "NOT READY"
	default:
		return "ready"
	}
}

// nodeProblems returns one line for each problem of a node.
func nodeProblems(s *admin.NodeStatus, p program.Program) []string {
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
	out = slices.Concat(out, continuousBackupProblems(s.ContinuousBackup), gatewayProblems(s), registryProblems(s), s.TokenWarnings)
	for _, pull := range s.Pulled {
		out = append(out, fmt.Sprintf("the node pulled %s (when it is fixed: %s)", cmdutil.FormatFailingVersion(pull), admin.CanaryRetryCommand("holon", pull)))
	}
	if _, unknown := partitionModulesByBinary(s, p); len(unknown) > 0 {
		out = append(out, fmt.Sprintf("the node runs modules that this binary does not have: %s", strings.Join(unknown, ", ")))
	}
	return out
}

func formatTraceDestination(s *admin.NodeStatus) string {
	if s.Traces == "" {
		return "off (" + telemetry.OtelEndpoint + ")"
	}
	return "sent to " + s.Traces
}

// formatLogLevel formats the log level, and says when a temporary level ends.
func formatLogLevel(l admin.LogLevelStatus) string {
	if l.Until == nil {
		return l.Level
	}
	return fmt.Sprintf("%s until %s, then %s", l.Level, l.Until.Format(time.RFC3339), l.RevertsTo)
}

// describeCluster prints the status of all nodes of the cluster, which one running node collects.
func describeCluster(c *cobra.Command, e program.CommandEnvironment, finder *cmdutil.NodeFinder, output terminal.OutputFormat) error {
	n, err := finder.Find(c, e, true)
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
	return writeClusterSummary(l, c.OutOrStdout(), e.Program)
}

// writeClusterSummary prints the problems of the cluster, and then a block for each node.
func writeClusterSummary(l admin.ClusterStatus, w io.Writer, p program.Program) error {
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
		if err := writeNodeSummary(n.Status, w, p); err != nil {
			return err
		}
	}
	return nil
}

// writeNodeSummary prints a line for the node and for each of its modules, and then their problems.
func writeNodeSummary(s *admin.NodeStatus, w io.Writer, p program.Program) error {
	fmt.Fprintf(w, "node %s (%s %s) is %s, up %s, on %s\n", s.Node, p.Name, s.Version, formatNodeState(s), s.Uptime, cmdutil.OrDash(s.Addresses["node"]))
	t := terminal.NewTable()
	for i := range s.Modules {
		t.Row("  "+s.Modules[i].Name, strings.TrimSpace(formatModuleStatus(&s.Modules[i])))
	}
	addModuleMoveRows(t, s)
	if err := t.Print(w); err != nil {
		return err
	}
	for _, m := range s.Modules {
		for _, why := range m.Problems {
			if why != s.Faults[m.Name] { // nodeProblems already lists the faults.
				fmt.Fprintf(w, "  !! %s: %s\n", m.Name, terminal.Printable(why))
			}
		}
	}
	for _, problem := range nodeProblems(s, p) {
		if _, err := fmt.Fprintf(w, "  !! %s\n", terminal.Printable(problem)); err != nil {
			return err
		}
	}
	return nil
}

// continuousBackupLines says where the continuous backup goes, and which data would be lost if the disk failed now.
func continuousBackupLines(s *admin.NodeStatus) []string {
	var onPostgres []string
	usesSQLite := false
	for _, m := range s.Modules {
		if m.Store != nil && m.Store.Postgres != nil {
			onPostgres = append(onPostgres, m.Name)
		}
		usesSQLite = usesSQLite || m.Store != nil && m.Store.Postgres == nil
	}
	c := s.ContinuousBackup
	if c == nil {
		if usesSQLite {
			return []string{"off (backup.to)"}
		}
		return nil
	}
	to := "to " + c.To
	if c.SameDisk {
		to += " (on the disk of the data, and lost with it)"
	}
	lines := []string{to, "would be lost now: " + formatDataNotBackedUp(c)}
	switch {
	case len(c.Modules) == 0 && usesSQLite:
		lines[1] = "it begins when the node has started"
	case len(c.Modules) == 0:
		lines[1] = "this node keeps no data in SQLite"
	case c.Copying && c.Fault == "":
		lines[1] += "; a full copy is under way"
	}
	if len(onPostgres) > 0 {
		lines = append(lines, "not covered: "+strings.Join(onPostgres, ", ")+" (on PostgreSQL: back up that server)")
	}
	return lines
}

// formatDataNotBackedUp says which data is not yet in the continuous backup.
func formatDataNotBackedUp(c *admin.ContinuousBackup) string {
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

// backupLagTolerance is how late the continuous backup may be before `holon describe` reports a problem. It is added to the backup's
// interval, the setting backup.every.
const backupLagTolerance = 10 * time.Second

func continuousBackupProblems(c *admin.ContinuousBackup) (out []string) {
	switch {
	case c == nil:
		return nil
	case c.Fault != "":
		out = append(out, fmt.Sprintf("the continuous backup has been failing since %s: %s; would be lost now: %s",
			c.FaultSince.Format(time.RFC3339), c.Fault, formatDataNotBackedUp(c)))
	case len(c.UnsavedModules) > 0 || c.LagSeconds > c.IntervalSeconds+backupLagTolerance.Seconds():
		out = append(out, "the continuous backup is behind; would be lost now: "+formatDataNotBackedUp(c))
	}
	if c.ConflictingGeneration != "" {
		out = append(out, fmt.Sprintf("another node with this name has written to %s in %s, so this node has started a new generation with a full copy: "+
			"if one data dir is a copy of the other, give the copy another backup.to, or none", c.ConflictingGeneration, c.To))
	}
	return out
}

// failuresUntilUnusable is the number of consecutive failures after which `holon describe` counts a route's backend as unusable.
// Checking the circuit breaker is not enough, because the breaker of a route's last backend never opens.
const failuresUntilUnusable = 5

// registryProblems returns a warning if the service registry has stopped removing instances that miss their heartbeats. The registry
// does that when many fail at once, because the cause is then probably the network.
func registryProblems(s *admin.NodeStatus) []string {
	if s.Registry == nil || !s.Registry.Guard {
		return nil
	}
	return []string{fmt.Sprintf("registry: %[2]d of %[3]d leases are overdue, and have been kept since %[1]s because so many failed at once (if they are really gone: holon registry release)",
		s.Registry.Since, s.Registry.Overdue, s.Registry.Leases)}
}

// certificateExpiryWarning is how long before a certificate file expires `holon describe` starts to warn. A certificate that is valid
// for weeks should have been replaced by then.
const certificateExpiryWarning = 5 * 24 * time.Hour

// certificateProblems returns warnings about the gateway's TLS certificates. It reports failed requests for a new certificate, and
// certificate files that expire soon.
func certificateProblems(all []gatewaystatus.Certificate, now time.Time) (out []string) {
	for _, c := range all {
		what := "certificate of " + strings.Join(c.Hosts, ", ")
		if c.File != "" {
			what = "certificate in " + c.File
		}
		how := "there is none yet"
		if c.Until.After(now) {
			how = "it expires at " + c.Until.Format(time.RFC3339)
		} else if !c.Until.IsZero() {
			how = "it expired at " + c.Until.Format(time.RFC3339)
		}
		switch {
		case c.Fault != "":
			out = append(out, fmt.Sprintf("%s: %s, and the request for a new one failed: %s; the next attempt is at %s (holon routes reload tries at once)",
				what, how, c.Fault, c.NextOrder.Format(time.RFC3339)))
		case c.File != "" && c.Until.Sub(now) < certificateExpiryWarning:
			out = append(out, fmt.Sprintf("%s: %s (replace it)", what, how))
		}
	}
	return out
}

// gatewayProblems reports problems with certificates, routes without a usable instance, and token issuers without keys.
func gatewayProblems(s *admin.NodeStatus) (out []string) {
	if s.Gateway == nil {
		return nil
	}
	out = certificateProblems(s.Gateway.Certificates, time.Now())
	for _, r := range s.Gateway.Routes {
		if r.Module != "" {
			continue
		}
		usable := 0
		for _, in := range r.Instances {
			if in.Weight > 0 && !in.Away && in.Breaker == gatewaystatus.Closed && in.Failures < failuresUntilUnusable {
				usable++
			}
		}
		if usable == 0 {
			out = append(out, fmt.Sprintf("route %s: none of its %s takes requests (holon routes ls)", r.Name, terminal.Plural(len(r.Instances), "instance", "instances")))
		}
	}
	for _, i := range s.Gateway.Issuers {
		if i.Keys == 0 {
			out = append(out, fmt.Sprintf("issuer %s: the gateway has none of its keys, and refuses its tokens", i.Name))
		}
	}
	return out
}

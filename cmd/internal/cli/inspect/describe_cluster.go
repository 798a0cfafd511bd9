package inspect

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
)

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

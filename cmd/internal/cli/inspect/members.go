package inspect

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
)

func NewMembers(e program.Environment) *cobra.Command {
	var at cmdutil.NodeFinder
	var output terminal.OutputFormat
	var watch bool
	c := &cobra.Command{
		Use: "members", Short: "list the nodes: which are up, and which one holds each module's data",
		Long: "members lists the nodes of the cluster with their state and modules, as one running node sees them. It also shows which node holds " +
			"each module's data, and the unfinished moves. With -w, it then prints a line for each change until Ctrl-C. With -w -o json, it prints " +
			"only the changes, as JSON objects.",
		Example: "  holon members\n  holon members -w",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			var l admin.MemberList
			n, err := at.Get(c, e, "/members", &l)
			if err != nil {
				return err
			}
			if output == "json" && watch {
				return watchMembers(c, e, &at, n, l, true)
			}
			l.Moves = openMoves(&cmdutil.ClusterClient{Cmd: c, Env: e, Finder: &at, Found: []admin.Client{n}}, l)
			if output == "json" {
				return terminal.PrintJSON(c, l)
			}
			if err := writeMembers(l, c.OutOrStdout(), time.Now()); err != nil || !watch {
				return err
			}
			return watchMembers(c, e, &at, n, l, false)
		},
	}
	at.AddFlags(c)
	output.AddFlag(c)
	c.Flags().BoolVarP(&watch, "watch", "w", false, "then print a line for each change, until Ctrl-C")
	return c
}

// openMoves asks all nodes at once for their moves. Nodes that are lost, do not answer or run an older release report none.
func openMoves(nodes *cmdutil.ClusterClient, l admin.MemberList) (all []admin.Move) {
	reported := make([][]admin.Move, len(l.Nodes))
	var asking sync.WaitGroup
	for i, n := range l.Nodes {
		if n.State != admin.StateLost {
			asking.Go(func() { _ = nodes.Look(n.Node, admin.MovesPath, &reported[i]) })
		}
	}
	asking.Wait()
	for i, n := range l.Nodes {
		all = admin.MergeOpenMoves(all, n.Node, reported[i])
	}
	return all
}

func writeMembers(l admin.MemberList, w io.Writer, now time.Time) error {
	fmt.Fprintf(w, "cluster %s as node %s sees it\n\n", cmdutil.OrDash(l.Cluster), l.ServedBy)
	t := terminal.NewTable("NODE", "STATE", "MODULES", "ADDRESS", "GOSSIP", "VERSION", "UP")
	for _, m := range l.Nodes {
		t.Row(m.Node, m.State, modulesOf(m), cmdutil.OrDash(m.Address), cmdutil.OrDash(m.Gossip), m.Version, terminal.Ago(m.Started, now))
	}
	if err := t.Print(w); err != nil {
		return err
	}
	if len(l.Homes) > 0 {
		fmt.Fprintln(w)
		t = terminal.NewTable("HOME OF", "STORE", "NODE")
		for _, h := range l.Homes {
			t.Row(h.Module, "…"+h.Store[max(len(h.Store)-8, 0):], homeInWords(h)) // all begin with the time
		}
		if err := t.Print(w); err != nil {
			return err
		}
	}
	for _, m := range l.Moves {
		fmt.Fprintf(w, "\n%s%s\n", cmdutil.TextIf(m.Error != "", "!! "), terminal.Printable(m.DescribeWithHint()))
	}
	if l.JoinFault != "" {
		fmt.Fprintf(w, "\n!! joining %s has not worked yet; the node keeps trying: %s\n", strings.Join(l.Seeds, ", "), terminal.Printable(l.JoinFault))
	}
	return nil
}

// modulesOf are those of the node, each with its state where that is not the node's.
func modulesOf(m admin.Member) string {
	names := make([]string, len(m.Modules))
	for i, module := range m.Modules {
		if names[i] = module.Name; m.State != admin.StateLost && m.State != "draining" && module.State != m.State {
			names[i] += " (" + module.State + ")"
		}
	}
	return cmdutil.OrDash(strings.Join(names, ", "))
}

func homeInWords(h admin.MemberHome) string {
	switch {
	case h.NodePresent:
		return h.Node
	case h.Starting:
		return h.Node + " (starting)"
	default:
		return h.Node + " (not running)"
	}
}

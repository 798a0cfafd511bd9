package inspect

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
)

func newMembersCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	var output terminal.OutputFormat
	var watch bool
	c := &cobra.Command{
		Use: "members", Short: "list the nodes: which are up, and which one holds each module's data",
		Long: "members lists the nodes of the cluster with their state and modules, as one running node sees them. It also shows which node holds " +
			"each module's data, and the unfinished moves. With -w, it then prints a line for each change until Ctrl-C. With -w -o json, it prints " +
			"only the changes, as JSON objects.",
		Example: "  holon members\n  holon members -w",
		Args:    cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			var l admin.MemberList
			n, err := finder.Get(c, e, "/members", &l)
			if err != nil {
				return err
			}
			if output == "json" && watch {
				return watchMembers(c, e, &finder, n, l, true)
			}
			l.Moves = fetchUnfinishedModuleMoves(&cmdutil.ClusterClient{Cmd: c, Env: e, Finder: &finder, FoundNodes: []admin.Client{n}}, l)
			if output == "json" {
				return terminal.PrintJSON(c, l)
			}
			if err := writeMembers(l, c.OutOrStdout(), time.Now()); err != nil || !watch {
				return err
			}
			return watchMembers(c, e, &finder, n, l, false)
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	c.Flags().BoolVarP(&watch, "watch", "w", false, "then print a line for each change, until Ctrl-C")
	return c
}

// fetchUnfinishedModuleMoves returns the unfinished moves of modules between nodes. It queries all nodes concurrently. It skips nodes
// that are unreachable.
func fetchUnfinishedModuleMoves(nodes *cmdutil.ClusterClient, l admin.MemberList) (all []admin.Move) {
	reported := make([][]admin.Move, len(l.Nodes))
	var requests sync.WaitGroup
	for i, n := range l.Nodes {
		if n.State != admin.StateLost {
			requests.Go(func() { _ = nodes.Get(n.Node, admin.MovesPath, &reported[i]) })
		}
	}
	requests.Wait()
	for i, n := range l.Nodes {
		all = admin.MergeUnfinishedMoves(all, n.Node, reported[i])
	}
	return all
}

func writeMembers(l admin.MemberList, w io.Writer, now time.Time) error {
	fmt.Fprintf(w, "cluster %s as node %s sees it\n\n", cmdutil.OrDash(l.Cluster), l.ServedBy)
	t := terminal.NewTable("NODE", "STATE", "MODULES", "ADDRESS", "GOSSIP", "VERSION", "UP")
	for _, m := range l.Nodes {
		t.Row(m.Node, m.State, formatModules(m), cmdutil.OrDash(m.Address), cmdutil.OrDash(m.Gossip), m.Version, terminal.Ago(m.Started, now))
	}
	if err := t.Print(w); err != nil {
		return err
	}
	if len(l.Homes) > 0 {
		fmt.Fprintln(w)
		t = terminal.NewTable("HOME OF", "STORE", "NODE")
		for _, h := range l.Homes {
			// Show the end of the database's ID. The beginning is a timestamp, which does not tell IDs apart well.
			t.Row(h.Module, "…"+h.Store[max(len(h.Store)-8, 0):], formatDataOwnerNode(h))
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

// formatModules lists a node's modules. It adds a module's state if that differs from the node's.
func formatModules(m admin.Member) string {
	names := make([]string, len(m.Modules))
	for i, module := range m.Modules {
		if names[i] = module.Name; m.State != admin.StateLost && m.State != "draining" && module.State != m.State {
			names[i] += " (" + module.State + ")"
		}
	}
	return cmdutil.OrDash(strings.Join(names, ", "))
}

// formatDataOwnerNode returns the name of the node that holds a module's data. It appends "(starting)" or "(not running)" if the module is not
// up there.
func formatDataOwnerNode(h admin.ModuleDataLocation) string {
	switch {
	case h.NodePresent:
		return h.Node
	case h.Starting:
		return h.Node + " (starting)"
	default:
		return h.Node + " (not running)"
	}
}

// watchInterval is how often `holon members -w` polls. It is short enough to catch a node's shutdown, which takes about a second.
const watchInterval = 400 * time.Millisecond

func writeMemberChange(m admin.MemberChange, w io.Writer, asJSON bool) error {
	if asJSON {
		return json.NewEncoder(w).Encode(m)
	}
	_, err := fmt.Fprintln(w, terminal.Printable(fmt.Sprintf("%s  %s  %s", m.Time.Local().Format(time.TimeOnly), m.Node, m.Description)))
	return err
}

// watchMembers prints each change of the member list until Ctrl-C. If the polled node stops, it switches to another node of the data
// dir.
func watchMembers(c *cobra.Command, e program.CommandEnvironment, finder *cmdutil.NodeFinder, n admin.Client, l admin.MemberList, asJSON bool) error {
	ctx, stop := signal.NotifyContext(c.Context(), os.Interrupt)
	defer stop()
	c.SetContext(ctx)
	if !asJSON {
		fmt.Fprintln(c.OutOrStdout())
	}
	tick := time.NewTicker(watchInterval)
	defer tick.Stop()
	unreachable := false
	for {
		select {
		case <-ctx.Done():
			return nil // Ctrl-C is the normal way to exit.
		case <-tick.C:
		}
		var now admin.MemberList
		err := finder.Poll(c, e, &n, "/members", &now)
		changes := []admin.MemberChange{{Node: l.ServedBy, Description: "does not respond; still trying"}}
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && unreachable:
			continue
		case err == nil:
			changes = diffMembers(l, now)
			l = now
		}
		unreachable = err != nil
		for _, change := range changes {
			change.Time = time.Now().UTC()
			if err := writeMemberChange(change, c.OutOrStdout(), asJSON); err != nil {
				return err
			}
		}
	}
}

// diffMembers returns the changes between two member lists.
func diffMembers(previous admin.MemberList, current admin.MemberList) []admin.MemberChange {
	var out []admin.MemberChange
	add := func(node, format string, args ...any) {
		out = append(out, admin.MemberChange{Node: node, Description: fmt.Sprintf(format, args...)})
	}
	if previous.ServedBy != current.ServedBy {
		add(current.ServedBy, "is polled now, instead of %s", previous.ServedBy)
	}
	for _, after := range current.Nodes {
		before, known := cmdutil.FindMember(previous, after.Node)
		switch {
		case !known:
			add(after.Node, "joined, %s: %s on %s", after.State, formatModules(after), after.Address)
			continue
		case before.Boot != after.Boot:
			add(after.Node, "started again, %s: %s on %s", after.State, formatModules(after), after.Address)
			continue
		case before.State != after.State:
			add(after.Node, "%s (was %s)", after.State, before.State)
		case formatModules(before) != formatModules(after):
			add(after.Node, "runs %s (was %s)", formatModules(after), formatModules(before))
		}
		if before.Address != after.Address {
			add(after.Node, "takes calls on %s (was %s)", after.Address, before.Address)
		}
	}
	for _, before := range previous.Nodes {
		if _, there := cmdutil.FindMember(current, before.Node); there {
			continue
		}
		if before.State == "draining" {
			add(before.Node, "left")
		} else {
			add(before.Node, "gone (was %s)", before.State)
		}
	}
	for _, after := range current.Homes {
		for _, before := range previous.Homes {
			if before.Module == after.Module && before.Node != after.Node {
				add(after.Node, "is the home of %s (was %s)", after.Module, before.Node)
			}
		}
	}
	return out
}

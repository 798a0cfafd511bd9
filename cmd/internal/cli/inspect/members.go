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

// watchEvery is how often the watch looks. A node that stops is seen draining for about a second before it is gone.
const watchEvery = 400 * time.Millisecond

func writeChange(m admin.MemberChange, w io.Writer, asJSON bool) error {
	if asJSON {
		return json.NewEncoder(w).Encode(m)
	}
	_, err := fmt.Fprintln(w, terminal.Printable(fmt.Sprintf("%s  %s  %s", m.Time.Local().Format(time.TimeOnly), m.Node, m.Description)))
	return err
}

// watchMembers prints what changes until Ctrl-C. When the node that is asked goes away, another of the data dir is asked.
func watchMembers(c *cobra.Command, e program.Environment, at *cmdutil.NodeFinder, n admin.Client, l admin.MemberList, asJSON bool) error {
	ctx, stop := signal.NotifyContext(c.Context(), os.Interrupt)
	defer stop()
	c.SetContext(ctx)
	if !asJSON {
		fmt.Fprintln(c.OutOrStdout())
	}
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	silent := false
	for {
		select {
		case <-ctx.Done():
			return nil // it was to end
		case <-tick.C:
		}
		var now admin.MemberList
		err := at.Poll(c, e, &n, "/members", &now)
		changes := []admin.MemberChange{{Node: l.ServedBy, Description: "does not answer; still trying"}}
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && silent:
			continue
		case err == nil:
			changes = changesOf(l, now)
			l = now
		}
		silent = err != nil
		for _, change := range changes {
			change.Time = time.Now().UTC()
			if err := writeChange(change, c.OutOrStdout(), asJSON); err != nil {
				return err
			}
		}
	}
}

// changesOf are what has become different since l, by node.
func changesOf(l admin.MemberList, now admin.MemberList) []admin.MemberChange {
	var out []admin.MemberChange
	tell := func(node, format string, args ...any) {
		out = append(out, admin.MemberChange{Node: node, Description: fmt.Sprintf(format, args...)})
	}
	if l.ServedBy != now.ServedBy {
		tell(now.ServedBy, "is asked now, instead of %s", l.ServedBy)
	}
	for _, after := range now.Nodes {
		before, known := cmdutil.FindMember(l, after.Node)
		switch {
		case !known:
			tell(after.Node, "joined, %s: %s on %s", after.State, modulesOf(after), after.Address)
			continue
		case before.Boot != after.Boot:
			tell(after.Node, "started again, %s: %s on %s", after.State, modulesOf(after), after.Address)
			continue
		case before.State != after.State:
			tell(after.Node, "%s (was %s)", after.State, before.State)
		case modulesOf(before) != modulesOf(after):
			tell(after.Node, "runs %s (was %s)", modulesOf(after), modulesOf(before))
		}
		if before.Address != after.Address {
			tell(after.Node, "takes calls on %s (was %s)", after.Address, before.Address)
		}
	}
	for _, before := range l.Nodes {
		if _, there := cmdutil.FindMember(now, before.Node); there {
			continue
		}
		if before.State == "draining" {
			tell(before.Node, "left")
		} else {
			tell(before.Node, "gone (was %s)", before.State)
		}
	}
	for _, after := range now.Homes {
		for _, before := range l.Homes {
			if before.Module == after.Module && before.Node != after.Node {
				tell(after.Node, "is the home of %s (was %s)", after.Module, before.Node)
			}
		}
	}
	return out
}

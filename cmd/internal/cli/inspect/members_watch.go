package inspect

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/signal"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
)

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
		err := n.Get(ctx, "/members", &now)
		if err != nil && at.NodeName == "" {
			if other, lost := at.Find(c, e, true); lost == nil {
				n = other
				err = n.Get(ctx, "/members", &now)
			}
		}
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

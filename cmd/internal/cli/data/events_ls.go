package data

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
)

func newEventsListCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	var req admin.EventsRequest
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "ls", Short: "list events and the state of their deliveries, newest first",
		Long: "ls lists the events of all nodes, newest first, with one line for each subscriber. --node limits the list to one node. Delivered " +
			"events are listed for as long as the log keeps them (delivery.keep).\n\n" +
			"Without a filter, ls first shows each subscriber's backlog, running comparisons after a restore, the outlets that cannot send, and the inlets.",
		Example: "  holon events ls --state parked\n  holon events ls --key 01a206c4-8c9c-70b2-9f2f-0d8a3d8f6b7e --since 2h",
		Args:    cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			if req.Limit < 1 || req.Limit > admin.MaxRows {
				return exit.UsageError(c, fmt.Sprintf("--limit must be from 1 to %d, not %d", admin.MaxRows, req.Limit))
			}
			n, err := finder.Find(c, e, true)
			if err != nil {
				return err
			}
			l, err := listEvents(n, c, req, finder.NodeName != "")
			if err != nil {
				return err
			}
			if output == "json" {
				err = terminal.PrintJSON(c, l)
			} else {
				err = writeEvents(l, c.OutOrStdout(), time.Now(), e.Program.Name, nextPageCommand(c, l.Next))
			}
			if err == nil && len(l.Items) == 0 && len(l.Missing) > 0 {
				return cmdutil.NoResponseError("events", "check the nodes with holon members; if the search took too long, narrow it with --since")
			}
			return err
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	addFilterFlags(&req.Selection, c, e, &finder, "id", "topic", "key", "tenant", "subscriber", "state", "since", "until")
	c.Flags().Var(&filterFlag{value: &req.Before, validate: validateEventID}, "before", "only events older than the event with this ID, for the next page")
	c.Flags().IntVar(&req.Limit, "limit", admin.DefaultRows, fmt.Sprintf("maximum number of lines, up to %d", admin.MaxRows))
	return c
}

// listEvents fetches the events of the whole cluster through node n. If ownOnly is set, it fetches only that node's events.
func listEvents(n admin.Client, c *cobra.Command, req admin.EventsRequest, ownOnly bool) (admin.EventList, error) {
	l := admin.EventList{Items: []admin.NodeEvent{}}
	if !ownOnly {
		err := cmdutil.GetWithAdminToken(n, c, "/events/cluster?"+req.Query().Encode(), &l)
		return l, err
	}
	var own admin.EventsReply
	if err := cmdutil.GetWithAdminToken(n, c, "/events?"+req.Query().Encode(), &own.EventPage); err != nil {
		return l, err
	}
	if req.IncludesBacklog() || strings.HasPrefix(req.Subscriber, admin.OutletPrefix) {
		var b admin.BacklogList
		if err := cmdutil.GetWithAdminToken(n, c, "/events/backlog", &b); err != nil {
			return l, err
		}
		if own.Brokers = req.BrokersForReply(b.Brokers); req.IncludesBacklog() {
			own.Backlog = b.Items
		}
	}
	l.Add(n.Name, own)
	return l, nil
}

// writeEvents prints the output of `holon events ls`: the counts of undelivered events, the state of the connections to brokers, and a
// table of events. nextPage is the command that shows the next page, or "".
func writeEvents(l admin.EventList, w io.Writer, now time.Time, programName, nextPage string) error {
	nodesText, singleNode := "node "+strings.Join(l.RespondingNodes, ""), len(l.RespondingNodes) == 1
	if !singleNode {
		nodesText = "the nodes " + strings.Join(l.RespondingNodes, ", ")
	}
	// cells returns the cells of one table row. If several nodes are listed, it inserts the node's name as the second cell.
	cells := func(node string, others ...string) []string {
		if singleNode {
			return others
		}
		return slices.Insert(others, 1, node)
	}
	if len(l.Backlog) > 0 {
		fmt.Fprintf(w, "backlog of %s\n", nodesText)
		t := terminal.NewTable(cells("NODE", "  FROM", "SUBSCRIBER", "OPEN", "OLDEST", "PARKED")...)
		for _, b := range l.Backlog {
			t.Row(cells(b.Node, "  "+b.Module, b.Subscriber, strconv.Itoa(b.Open), terminal.Ago(b.Oldest, now), strconv.Itoa(b.Parked))...)
		}
		if err := t.Print(w); err != nil {
			return err
		}
	}
	problems := formatComparisons(l.Backlog, now) + formatBrokerSendWarnings(l.Outlets, now, programName)
	if len(l.Backlog) > 0 || problems != "" {
		fmt.Fprintln(w, problems)
	}
	if err := writeBrokerReceiveTable(w, l.Inlets, now); err != nil {
		return err
	}
	switch {
	case len(l.RespondingNodes) == 0:
		fmt.Fprintln(w, "no node could list its events")
	case len(l.Items) == 0:
		fmt.Fprintf(w, "no such events in the logs of %s\n", nodesText)
	default:
		t := cmdutil.NewTenantTable("KEY", cells("NODE", "TIME", "EVENT", "TOPIC", "KEY", "SUBSCRIBER", "STATE", "REFUSED", "NEXT", "REASON")...)
		for _, i := range l.Items {
			t.Row(i.Tenant, cells(i.Node, terminal.Timestamp(i.Time), i.ID, i.Topic, i.Key, i.FormatSubscriber(), string(i.State), strconv.Itoa(i.Attempts), i.FormatNextAttempt(now), terminal.TruncateForCell(i.Reason))...)
		}
		if err := t.Table().Print(w); err != nil {
			return err
		}
	}
	if len(l.Missing) > 0 {
		fmt.Fprintln(w, "\nsome events are missing from this list")
	}
	for _, m := range l.Missing {
		fmt.Fprintf(w, "  !! %s\n", terminal.Printable(m))
	}
	if nextPage != "" {
		fmt.Fprintf(w, "\nthere are more\n  → %s\n", nextPage)
	}
	return nil
}

// nextPageCommand returns the current command with --before set to next. It returns "" if there is no next page.
func nextPageCommand(c *cobra.Command, next string) string {
	if next == "" {
		return ""
	}
	line := c.CommandPath()
	c.Flags().Visit(func(f *pflag.Flag) {
		if f.Name != "before" {
			line += " --" + f.Name + " " + terminal.ShellQuote(f.Value.String())
		}
	})
	return line + " --before " + next
}

// formatComparisons returns a line for each running comparison of an event log with a subscriber.
func formatComparisons(backlog []admin.NodeBacklog, now time.Time) string {
	w := new(strings.Builder)
	for _, b := range backlog {
		if c := b.Comparison; c != nil {
			fmt.Fprintf(w, "  comparing %s with the log of %s for %s, %s: %d checked%s%s\n", b.Subscriber, b.Module, terminal.Ago(c.Since, now),
				terminal.Printable(c.Step), c.Checked, cmdutil.TextIf(!c.Reached.IsZero(), ", up to "+terminal.Timestamp(c.Reached)),
				cmdutil.TextIf(c.Corrected > 0, ", "+terminal.Plural(c.Corrected, "key", "keys")+" corrected"))
		}
	}
	return w.String()
}

// formatBrokerSendWarnings returns a warning for each connection to an external broker or webhook that cannot send events, or has too
// many waiting.
func formatBrokerSendWarnings(outlets []admin.OutletStatus, now time.Time, programName string) string {
	w := new(strings.Builder)
	for _, o := range outlets {
		if o.Reason != "" {
			next := cmdutil.TextIf(o.NextAttempt.After(now), ", next attempt in "+terminal.Ago(now, o.NextAttempt))
			fmt.Fprintf(w, "  !! outlet %s cannot send the events of %s (for %s%s): %s\n", o.Name, o.Module, terminal.Ago(o.Since, now), next, terminal.Printable(o.Reason))
		}
		if overflow := o.DescribeOverflow(); overflow != "" {
			fmt.Fprintf(w, "  !! %s\n     → to discard them: %s events drop --subscriber %s\n", overflow, programName, o.SubscriberName())
		}
	}
	return w.String()
}

// writeBrokerReceiveTable prints a table of the connections that receive events from an external broker or webhook. Each row has a
// connection's state, and its message counts since its node started.
func writeBrokerReceiveTable(w io.Writer, inlets []admin.InletStatus, now time.Time) error {
	if len(inlets) == 0 {
		return nil
	}
	fmt.Fprintln(w, "inlets, with their messages since the start")
	t := terminal.NewTable("  INLET", "TO", "STATE", "FOR", "STORED", "REPEATED", "PARKED", "IGNORED", "FROM")
	for _, in := range inlets {
		t.Row("  "+in.Name, in.Module, cmdutil.OrDash(in.State), terminal.Ago(in.Since, now),
			fmt.Sprint(in.Stored), fmt.Sprint(in.Repeated), fmt.Sprint(in.Parked), fmt.Sprint(in.Ignored), in.Kind+" "+in.From)
	}
	if err := t.Print(w); err != nil {
		return err
	}
	for _, in := range inlets {
		if in.Reason != "" {
			fmt.Fprintf(w, "  %sinlet %s on node %s: %s\n", cmdutil.TextIf(in.Failing(), "!! "), in.Name, in.Node, terminal.Printable(in.Reason))
		}
	}
	_, err := fmt.Fprintln(w)
	return err
}

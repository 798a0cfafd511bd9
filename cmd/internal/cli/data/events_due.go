package data

import (
	"cmp"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/tenancy"
)

func newEventsDueCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	var output terminal.OutputFormat
	var now, cancel bool
	var limit int
	var owner admin.Owner
	c := &cobra.Command{
		Use: "due [TOPIC [KEY]]", Short: "list events that are set for a later time; publish or cancel one",
		Long: "due lists the events that the modules of one node have stored to publish at a later time, the earliest first. " +
			"With TOPIC and KEY, --now publishes one of them at once, and --cancel removes it. " +
			"An event that could not be published is listed with the reason and the time of its next attempt.",
		Example: "  holon events due\n  holon events due order.expired 01a206c4-8c9c-70b2-9f2f-0d8a3d8f6b7e --now",
		Args:    cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			if (now || cancel) && len(args) != 2 {
				return exit.UsageError(c, "--now and --cancel are for one event: give its TOPIC and KEY")
			}
			if owner.NoTenant && !now && !cancel {
				return exit.UsageError(c, "--no-tenant is for --now and --cancel")
			}
			n, err := finder.Find(c, e, !now && !cancel)
			if err != nil {
				return err
			}
			args = append(args, "", "")
			if now || cancel {
				var done admin.Timer
				req := admin.TimerRequest{Topic: args[0], Key: args[1], Owner: owner, Cancel: cancel}
				if !tenancy.IsText(req.Key) { // JSON cannot hold it
					req.Key = tenancy.ListedKey(req.Key)
				}
				if err := n.Post(c.Context(), "/events/due", req, &done); err != nil {
					return err
				}
				key := done.Key + cmdutil.OfTenant(done.Tenant)
				_, err := fmt.Fprintf(c.OutOrStdout(), "%s of %s is %s\n", done.Topic, key, cmp.Or(cmdutil.TextIf(cancel, "cancelled"), "published now"))
				return err
			}
			var l admin.TimerList
			q := url.Values{"topic": {args[0]}, "key": {args[1]}, "limit": {strconv.Itoa(limit)}}
			if err := n.Get(c.Context(), "/events/due?"+queryWithTenant(q, owner.Tenant), &l); err != nil {
				return err
			}
			if output == "json" {
				return terminal.PrintJSON(c, l.Items)
			}
			if len(l.Items) == 0 {
				_, err := fmt.Fprintf(c.OutOrStdout(), "node %s has no events%s to publish later\n", n.Name, cmdutil.OfTenant(owner.Tenant))
				return err
			}
			return printTimers(c.OutOrStdout(), l.Items)
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	c.Flags().BoolVar(&now, "now", false, "publish the event now")
	c.Flags().BoolVar(&cancel, "cancel", false, "remove the event without publishing it")
	c.MarkFlagsMutuallyExclusive("now", "cancel")
	addOwnerFlags(&owner, c, e.Program, "timer")
	c.Flags().IntVar(&limit, "limit", admin.DefaultRows, fmt.Sprintf("maximum number of lines, up to %d", admin.MaxRows))
	return c
}

// printTimers has a column for reasons only if a timer could not fire.
func printTimers(w io.Writer, timers []admin.Timer) error {
	header := []string{"DUE", "IN", "TOPIC", "KEY"}
	if slices.ContainsFunc(timers, func(t admin.Timer) bool { return t.Reason != "" }) {
		header = append(header, "REASON")
	}
	table := cmdutil.NewTenantTable("KEY", header...)
	for _, t := range timers {
		row := []string{terminal.Timestamp(t.Due), max(time.Until(t.Due), 0).Round(time.Second).String(), t.Topic, t.Key, t.Reason}
		table.Row(t.Tenant, row[:len(header)]...)
	}
	return table.Table().Print(w)
}

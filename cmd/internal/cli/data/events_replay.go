package data

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
)

func newEventsReplay(e program.Environment) *cobra.Command {
	var t cmdutil.NodeFinder
	var o admin.EventOrder
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "replay --subscriber NAME", Short: "deliver old events to one subscriber again",
		Long: "replay delivers events to a subscriber again: all that the log still has (delivery.keep) and that match the\n" +
			"filters, including those that have taken effect. The deliveries carry the id of the replay, so each event has one effect for\n" +
			"each replay. `holon describe` shows which subscribers allow replays; every outlet does. Replayed events\n" +
			"appear in the backlog, but do not count for delivery.max_backlog.",
		Example: "  holon events replay --subscriber user.orders --since 2h\n  holon events replay --subscriber user.orders --all",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			rest := o.Selection
			rest.Subscriber = ""
			switch {
			case o.Subscriber == "":
				return exit.UsageError(c, "a replay is for one subscriber: --subscriber NAME, one of "+
					strings.Join(subscriberNames(c, e, &t), ", "))
			case !rest.Narrows() && !o.All:
				return exit.UsageError(c, "replay needs a filter such as --since or --topic, or --all for every event that the log has")
			case rest.Narrows() && o.All:
				return exit.UsageError(c, "--all is every event; with a filter, leave it out")
			}
			change := eventChange{path: "/events/replay"}
			err := change.send(c, e, &t, o)
			if err != nil && change.Count == 0 {
				return err
			}
			line := "nothing to replay: the log has no matching event for " + o.Subscriber
			if change.Count > 0 {
				line = fmt.Sprintf("%s to %s again, as replay %s", terminal.Plural(change.Count, "event goes", "events go"), o.Subscriber, change.Replay)
			}
			return firstOf(change.tell(c, output, line), err)
		},
	}
	t.AddFlags(c)
	output.AddFlag(c)
	addSelection(&o.Selection, c, e, &t, "id", "topic", "key", "subscriber", "since", "until")
	c.Flags().BoolVar(&o.All, "all", false, "all events of the subscriber's topics that the log has")
	return c
}

package data

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
)

func newEventsRetry(e program.Environment) *cobra.Command {
	return changing(e, changeVerb{
		name: "retry", path: "/events/retry",
		short: "retry failed deliveries at once, and reset their attempt count",
		long: "retry tries deliveries that are retrying or parked again at once, and resets their attempt count. It does not touch events that\n" +
			"have taken effect: use replay for those.",
		example:      "  holon events retry --subscriber user.orders --state parked\n  holon events retry 01a206c4-8c9c-70b2-9f2f-0d8a3d8f6b7e",
		none:         "nothing to retry: no matching delivery is retrying or parked",
		noneOutlet:   "; if the outlet was pausing, it tries again now",
		done:         "due at once",
		everyReplica: true, // each has its own pause
	})
}

func newEventsDrop(e program.Environment) *cobra.Command {
	return changing(e, changeVerb{
		name: "drop", path: "/events/drop",
		short: "remove undelivered events for a subscriber: it never gets them, except by a replay",
		long: "drop removes deliveries that are waiting, retrying or parked. Their subscribers do not get these events, so their data\n" +
			"may stay wrong. The events stay in the log, listed as delivered, and a replay can still deliver\n" +
			"them while the log keeps them. drop does not ask for confirmation; look first, with holon events ls and the same filters.",
		example: "  holon events drop --subscriber user.orders --state parked\n  holon events drop 01a206c4-8c9c-70b2-9f2f-0d8a3d8f6b7e",
		none:    "nothing to drop: all matching events are delivered",
		done:    "dropped",
	})
}

// changeVerb is a verb that changes the deliveries a filter takes.
type changeVerb struct {
	name, path, short, long, example string
	// none says that there was nothing to do, done what was done. noneOutlet follows none if the subscriber is an outlet.
	none, noneOutlet, done string
	everyReplica           bool
}

func changing(e program.Environment, v changeVerb) *cobra.Command {
	var t cmdutil.NodeFinder
	var o admin.EventOrder
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: v.name + " [ID...]", Short: v.short, Long: v.long, Example: v.example, Args: eventIDs(cobra.ArbitraryArgs),
		RunE: func(c *cobra.Command, ids []string) error {
			switch {
			case len(ids) > 0 && o.ID != "":
				return exit.UsageError(c, "give ids as arguments or one with --id, not both")
			case len(ids) == 0 && !o.Narrows() && !o.All:
				return exit.UsageError(c, v.name+" needs an ID, a filter such as --subscriber or --state, or --all for everything")
			case o.All && (len(ids) > 0 || o.Narrows()):
				return exit.UsageError(c, "--all is everything; with a filter or an ID, leave it out")
			case len(ids) == 0:
				ids = []string{o.ID}
			}
			var orders []admin.EventOrder
			for _, o.ID = range slices.Compact(slices.Sorted(slices.Values(ids))) {
				orders = append(orders, o)
			}
			change := eventChange{path: v.path, everyReplica: v.everyReplica}
			err := change.send(c, e, &t, orders...)
			if err != nil && change.Count == 0 {
				return err
			}
			return firstOf(change.tell(c, output, v.outcome(o.Subscriber, change.Count)), err)
		},
	}
	t.AddFlags(c)
	output.AddFlag(c)
	addSelection(&o.Selection, c, e, &t, "id", "topic", "key", "subscriber", "state", "since", "until")
	c.Flags().BoolVar(&o.All, "all", false, "all undelivered events of the node's modules")
	return c
}

func (v changeVerb) outcome(subscriber string, count int) string {
	if count == 0 {
		return v.none + cmdutil.TextIf(strings.HasPrefix(subscriber, admin.OutletPrefix), v.noneOutlet)
	}
	return terminal.Plural(count, "delivery is ", "deliveries are ") + v.done
}

// firstOf is the first error there is.
func firstOf(errs ...error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

package data

import (
	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
)

func NewEvents(e program.Environment) *cobra.Command {
	return cmdutil.Group(&cobra.Command{
		Use: "events", Short: "show events and their deliveries, and repair those that are stuck",
		Long: "An event is a fact that a module has committed; each of its subscribers gets a delivery of it. A delivery is\n" +
			"waiting, retrying (the subscriber returned an error; holon tries again), parked (it failed too often) or delivered.",
		Example: "  holon events ls --state parked              what is stuck, and why\n" +
			"  holon events retry --subscriber user.orders once the cause is gone",
	}, newEventsList(e), newEventsShow(e), newEventsTail(e), newEventsDue(e), newEventsRetry(e), newEventsReplay(e), newEventsDrop(e))
}

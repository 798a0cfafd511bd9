package data

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"
	"uuid"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/transport/runtime/delivery/model"
)

func newEventsCommand(e program.CommandEnvironment) *cobra.Command {
	return cmdutil.CommandGroup(&cobra.Command{
		Use: "events", Short: "show events and their deliveries, and repair those that are stuck",
		Long: "events shows the events that modules have published, and repairs their deliveries. Each subscriber of an event gets one " +
			"delivery.\n\n" +
			"A delivery is waiting, running (as a job), retrying (the subscriber returned an error), parked (it failed too often, and is " +
			"not tried again) or delivered.",
		Example: "  holon events ls --state parked                 # what is stuck, and why\n" +
			"  holon events retry --subscriber user.orders    # once the cause is fixed",
	}, newEventsListCommand(e), newEventsShowCommand(e), newEventsTailCommand(e), newEventsDueCommand(e), newEventsRetryCommand(e), newEventsReplayCommand(e), newEventsDropCommand(e),
		newEventsCancelCommand(e))
}

// eventFilters defines the flags that filter events, each with its help text and an optional check of its value. Topic and subscriber
// names have no check here, because only the node has the full list.
var eventFilters = map[string]struct {
	help  string
	check func(string) error
}{
	"id":         {"only the event with this ID", validateEventID},
	"topic":      {"only events of this topic, such as order.created", nil},
	"key":        {"only events with this key, such as the ID of an order", nil},
	"tenant":     {"only events of the tenant with this ID", nil},
	"subscriber": {"only deliveries to this subscriber, such as user.orders or outlet.NAME", nil},
	"state":      {"only deliveries that are waiting, running (ls only), retrying, parked or delivered", nil},
	"since":      {"only events from this time on: RFC 3339, or an age such as 90s, 2h or 3d", validateTimeFilter},
	"until":      {"only events before this time, in the format of --since", validateTimeFilter},
}

// addFilterFlags adds the named filter flags to c, with shell completion. Their values are stored in s.
func addFilterFlags(s *admin.Selection, c *cobra.Command, e program.CommandEnvironment, finder *cmdutil.NodeFinder, names ...string) {
	for _, name := range names {
		c.Flags().Var(&filterFlag{value: s.FieldsByQueryParam()[name], validate: eventFilters[name].check}, name, eventFilters[name].help)
	}
	cmdutil.HideTenantFlags(c, e.Program)
	// Ignore the errors: registering a completion fails only if c lacks that flag, which is harmless.
	_ = c.RegisterFlagCompletionFunc("state", cobra.FixedCompletions(deliveryStateNames(), cobra.ShellCompDirectiveNoFileComp))
	_ = c.RegisterFlagCompletionFunc("topic", cobra.FixedCompletions(topicNames(e.Program), cobra.ShellCompDirectiveNoFileComp))
	_ = c.RegisterFlagCompletionFunc("subscriber", func(c *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
		return subscriberNames(c, e, finder), cobra.ShellCompDirectiveNoFileComp
	})
}

// filterFlag is a string flag that rejects an empty value. It can have a function that validates the value further.
type filterFlag struct {
	value    *string
	validate func(string) error
}

func (f *filterFlag) Set(text string) error {
	if text == "" {
		return errors.New("the value is empty")
	}
	if f.validate != nil {
		if err := f.validate(text); err != nil {
			return err
		}
	}
	*f.value = text
	return nil
}

func (f *filterFlag) String() string { return *f.value }

// Type returns the placeholder for the value in the help.
func (f *filterFlag) Type() string { return "string" }

// validateEventID accepts only a UUID in its canonical form.
func validateEventID(text string) error {
	if id, err := uuid.Parse(text); err != nil || id.String() != text {
		return fmt.Errorf("%.64q is not the ID of an event", text)
	}
	return nil
}

func validateTimeFilter(text string) error {
	_, err := admin.ParseTimeOrAge(text, time.Now())
	return err
}

func deliveryStateNames() (out []string) {
	for _, s := range append(model.States(), model.Running) {
		out = append(out, string(s))
	}
	return out
}

func topicNames(p program.Program) (out []string) {
	for _, m := range p.Modules {
		out = append(out, cmdutil.TopicNames(m.Contract.Topics)...)
	}
	return out
}

// completionTimeout is how long shell completion waits for the nodes.
const completionTimeout = 2 * time.Second

// subscriberNames returns the sorted names of all event subscribers. If a node responds, the list includes subscribers that are
// defined in its configuration, such as those that forward events to a broker.
func subscriberNames(c *cobra.Command, e program.CommandEnvironment, finder *cmdutil.NodeFinder) []string {
	var out []string
	for _, m := range e.Program.Modules {
		for _, s := range m.Subscribers {
			out = append(out, s.Name)
		}
	}
	parentCtx := c.Context()
	ctx, cancel := context.WithTimeout(parentCtx, completionTimeout)
	defer cancel()
	c.SetContext(ctx)
	defer c.SetContext(parentCtx)
	e.Err = io.Discard // a warning would be printed in the middle of the user's command line
	var l admin.EventList
	if _, err := finder.Get(c, e, "/events/cluster?limit=1", &l); err == nil {
		for _, b := range l.Backlog {
			out = append(out, b.Subscriber)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// validateEventIDArgs checks that every argument is an event ID.
func validateEventIDArgs(_ *cobra.Command, args []string) error {
	for _, id := range args {
		if err := validateEventID(id); err != nil {
			return err
		}
	}
	return nil
}

package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/contract"
	"holon/transport/runtime/delivery"
)

func newEventsRetryCommand(e program.CommandEnvironment) *cobra.Command {
	return newRetryOrDropCommand(e, retryOrDropCommandSpec{
		name:  "retry",
		short: "retry failed deliveries now",
		long: "retry attempts retrying or parked deliveries again now, and resets their attempt count. To repeat events that were delivered " +
			"successfully, use holon events replay.\n\n" +
			"It refuses a parked event that is overtaken: its subscriber has handled a later event with the same key, which the retry could " +
			"undo. It then retries the other deliveries, and fails. Drop such an event, or name it in --accept.",
		example:           "  holon events retry --subscriber user.orders --state parked\n  holon events retry 01a206c4-8c9c-70b2-9f2f-0d8a3d8f6b7e",
		noMatchText:       "nothing to retry: no matching delivery is retrying or parked",
		noMatchOutletText: "; if the outlet was pausing, it tries again now",
		doneText:          "due at once",
		everyReplica:      true, // each replica has its own backoff
		takesAccept:       true,
	})
}

func newEventsDropCommand(e program.CommandEnvironment) *cobra.Command {
	return newRetryOrDropCommand(e, retryOrDropCommandSpec{
		name:  "drop",
		short: "discard undelivered events for a subscriber",
		long: "drop removes deliveries that are waiting, retrying or parked. Their subscribers do not get these events, so their data may stay " +
			"wrong. There is no confirmation prompt, so check first with `holon events ls` and the same filters.\n\n" +
			"A replay can still deliver the events for as long as the log keeps them. They are listed as delivered.",
		example:     "  holon events drop --subscriber user.orders --state parked\n  holon events drop 01a206c4-8c9c-70b2-9f2f-0d8a3d8f6b7e",
		noMatchText: "nothing to drop: all matching events are delivered",
		doneText:    "dropped",
	})
}

func newEventsCancelCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	var req admin.EventChangeRequest
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "cancel ID", Short: "end a running job, and park its event", Args: cobra.MatchAll(cmdutil.ArgsFromUsage, validateEventIDArgs),
		Long: "cancel ends the context of an event's running job within 2 s, on whichever node it runs. When the job has returned an error, " +
			"the event is parked, and you can retry or drop it. A job that ignores its context runs on until its node restarts.",
		Example: "  holon events ls --state running\n  holon events cancel 01a206c4-8c9c-70b2-9f2f-0d8a3d8f6b7e",
		RunE: func(c *cobra.Command, ids []string) error {
			req.ID = ids[0]
			change := eventChangeSender{path: "/events/cancel"}
			err := change.send(c, e, &finder, req)
			line := "nothing to cancel: no job of this event is running; drop removes a waiting one"
			if change.Count > 0 {
				line = terminal.Plural(change.Count, "job is", "jobs are") + " being canceled"
			}
			return change.printResult(c, output, line, err)
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	addFilterFlags(&req.Selection, c, e, &finder, "subscriber")
	return c
}

// retryOrDropCommandSpec holds the texts and options that differ between `holon events retry` and `holon events drop`. The command posts to
// the admin endpoint /events/NAME.
type retryOrDropCommandSpec struct {
	name, short, long, example string
	// These texts report the result. doneText completes the sentence "N deliveries are ...". noMatchText is printed instead if no
	// delivery matches. noMatchOutletText follows noMatchText if the subscriber forwards events to a broker or webhook.
	noMatchText, noMatchOutletText, doneText string
	everyReplica, takesAccept                bool
}

// newRetryOrDropCommand builds `holon events retry` or `holon events drop`. Both select deliveries by event IDs, by filters or with
// --all.
func newRetryOrDropCommand(e program.CommandEnvironment, v retryOrDropCommandSpec) *cobra.Command {
	var finder cmdutil.NodeFinder
	var req admin.EventChangeRequest
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: v.name + " [ID...]", Short: v.short, Long: v.long, Example: v.example, Args: validateEventIDArgs,
		RunE: func(c *cobra.Command, ids []string) error {
			switch {
			case len(ids) > 0 && req.ID != "":
				return exit.UsageError(c, "give ids as arguments or one with --id, not both")
			case len(ids) == 0 && !req.HasFilter() && !req.All:
				return exit.UsageError(c, v.name+" needs an ID, a filter such as --subscriber or --state, or --all for everything")
			case req.All && (len(ids) > 0 || req.HasFilter()):
				return exit.UsageError(c, "--all cannot be combined with a filter or an ID")
			case len(ids) == 0:
				ids = []string{req.ID}
			}
			var requests []admin.EventChangeRequest
			for _, req.ID = range slices.Compact(slices.Sorted(slices.Values(ids))) {
				requests = append(requests, req)
			}
			change := eventChangeSender{path: "/events/" + v.name, everyReplica: v.everyReplica}
			err := change.send(c, e, &finder, requests...)
			return change.printResult(c, output, v.resultText(req.Subscriber, change.Count), err)
		},
	}
	if v.takesAccept {
		addAcceptFlag(c, &req)
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	addFilterFlags(&req.Selection, c, e, &finder, "id", "topic", "key", "tenant", "subscriber", "state", "since", "until")
	c.Flags().BoolVar(&req.All, "all", false, "all undelivered events of the node's modules")
	return c
}

// addAcceptFlag must precede NodeFinder.AddFlags, which would add the hidden flag of the setting accept instead.
func addAcceptFlag(c *cobra.Command, req *admin.EventChangeRequest) {
	c.Flags().StringSliceVar(&req.Accept, "accept", nil, "deliver these events although they are overtaken: a comma list of event IDs or subscribers, or all")
}

func (v retryOrDropCommandSpec) resultText(subscriber string, count int) string {
	if count == 0 {
		return v.noMatchText + cmdutil.TextIf(strings.HasPrefix(subscriber, admin.OutletPrefix), v.noMatchOutletText)
	}
	return terminal.Plural(count, "delivery is ", "deliveries are ") + v.doneText
}

func newEventsReplayCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	var req admin.EventChangeRequest
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "replay --subscriber NAME", Short: "deliver past events to one subscriber again",
		Long: "replay delivers past events to one subscriber again, for example to rebuild its data. The subscriber handles every matching " +
			"event once more, even if it has handled the event before. A second replay makes it handle them again.\n\n" +
			"Only events that the log still keeps (delivery.keep) can be replayed. `holon describe` shows which subscribers allow replays; all " +
			"outlets do. Replayed events appear in the backlog, but do not count towards delivery.max_backlog.\n\n" +
			"It refuses to send an outlet a dropped or missed event after a later event with the same key, unless --accept names it.",
		Example: "  holon events replay --subscriber user.orders --since 2h\n  holon events replay --subscriber user.orders --all",
		Args:    cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			otherFilters := req.Selection
			otherFilters.Subscriber = ""
			switch {
			case req.Subscriber == "":
				return exit.UsageError(c, "a replay is for one subscriber: --subscriber NAME, one of "+
					strings.Join(subscriberNames(c, e, &finder), ", "))
			case !otherFilters.HasFilter() && !req.All:
				return exit.UsageError(c, "replay needs a filter such as --since or --topic, or --all for every event that the log has")
			case otherFilters.HasFilter() && req.All:
				return exit.UsageError(c, "--all cannot be combined with a filter")
			}
			change := eventChangeSender{path: "/events/replay"}
			err := change.send(c, e, &finder, req)
			line := "nothing to replay: the log has no matching event for " + req.Subscriber
			if change.Count > 0 {
				line = fmt.Sprintf("%s to %s again, as replay %s", terminal.Plural(change.Count, "event goes", "events go"), req.Subscriber, change.Replay)
			}
			return change.printResult(c, output, line, err)
		},
	}
	addAcceptFlag(c, &req)
	finder.AddFlags(c)
	output.AddFlag(c)
	addFilterFlags(&req.Selection, c, e, &finder, "id", "topic", "key", "tenant", "subscriber", "since", "until")
	c.Flags().BoolVar(&req.All, "all", false, "all events of the subscriber's topics that the log has")
	return c
}

// eventChangeSender sends a request to retry, drop or replay events, and sums up the responses. Several nodes may be involved, because each
// publishing module stores its own events. The struct is also the command's JSON output.
type eventChangeSender struct {
	path string
	// everyReplica makes the request go to every node that runs a publishing module. By default one node per module is enough, because
	// a module's nodes share its stored events.
	everyReplica bool

	// EventChangeReply is the sum of all nodes' replies. Its field Replay holds the replay IDs of all nodes, separated by commas.
	admin.EventChangeReply
	// Missing describes the nodes and modules that the request has not reached.
	Missing []string `json:"missing,omitempty"`
	// refusals has the distinct errors about overtaken events. Such an error does not stop the other requests.
	refusals []error
}

// send posts each request to the nodes that have matching events, and adds their replies to ch. After an error, ch holds the replies
// received so far.
func (ch *eventChangeSender) send(c *cobra.Command, e program.CommandEnvironment, finder *cmdutil.NodeFinder, requests ...admin.EventChangeRequest) error {
	ctx := c.Context()
	all, err := finder.FindAll(c, e, false)
	if err != nil {
		return err
	}
	for _, req := range requests {
		nodes, err := ch.chooseNodes(ctx, all, req.Selection)
		if err != nil {
			return err
		}
		for i, n := range nodes {
			var r admin.EventChangeReply
			if err := n.Post(ctx, ch.path, req, &r); err != nil && !ch.addRefusal(err) {
				if i > 0 {
					ch.Missing = append(ch.Missing, "the nodes "+strings.Join(cmdutil.NodeNames(nodes[i:]), ", ")+": repeat the command with --node for each")
				}
				return err
			}
			ch.Count, ch.Replay = ch.Count+r.Count, strings.Trim(ch.Replay+","+r.Replay, ",")
		}
	}
	return errors.Join(ch.refusals...)
}

// addRefusal records err and returns true, if err says that a node has refused overtaken events.
func (ch *eventChangeSender) addRefusal(err error) bool {
	response, ok := errors.AsType[*admin.ResponseError](err)
	if !ok || response.Code != delivery.ReasonOvertaken {
		return false
	}
	_, detail, _ := strings.Cut(err.Error(), ": ") // without the node's name, because the replicas of a module refuse the same events
	if !slices.ContainsFunc(ch.refusals, func(other error) bool { return strings.Contains(other.Error(), detail) }) {
		ch.refusals = append(ch.refusals, err)
	}
	return true
}

// chooseNodes returns the nodes that store the events which s selects. If a module's events are on a node that the command cannot
// contact, that module is added to ch.Missing.
func (ch *eventChangeSender) chooseNodes(ctx context.Context, all cmdutil.FoundNodes, s admin.Selection) ([]admin.Client, error) {
	switch {
	case s.ID != "" && len(all.Nodes) > 1:
		at := slices.IndexFunc(all.Nodes, func(n admin.Client) bool {
			return n.Get(ctx, "/events/"+url.PathEscape(s.ID), &admin.EventDetails{}) == nil
		})
		return []admin.Client{all.Nodes[max(at, 0)]}, nil // if no node has the event, the first node returns that error
	case s.ID != "" || s.Subscriber == "":
		n, err := all.OnlyNode()
		return []admin.Client{n}, err
	}
	publishers := findPublisherNodes(ctx, all.Nodes, s)
	var cluster admin.EventList
	if err := publishers[0].Get(ctx, "/events/cluster?limit=1", &cluster); err != nil {
		cluster.Missing = []string{"the other nodes: " + err.Error()}
	}
	if len(publishers) > 1 && slices.ContainsFunc(publishers, func(l publisherNode) bool { return !slices.Contains(cluster.RespondingNodes, l.Name) }) {
		return nil, all.MultipleNodesError() // the nodes may belong to different clusters
	}
	var nodes []admin.Client
	var reached []string
	for _, l := range publishers {
		if ch.everyReplica || !slices.ContainsFunc(l.modules, func(m string) bool { return slices.Contains(reached, m) }) {
			nodes, reached = append(nodes, l.Client), append(reached, l.modules...)
		}
	}
	ch.Missing = cluster.Missing
	for _, b := range cluster.Backlog {
		if queueMatchesEventFilter(s, b.BacklogStatus) && !slices.Contains(reached, b.Module) {
			ch.Missing = append(ch.Missing, fmt.Sprintf("module %s: repeat the command on node %[2]s, with --node %[2]s", b.Module, b.Node))
		}
	}
	return nodes, nil
}

// publisherNode is a node that publishes events to the subscriber named by --subscriber. modules lists the publishing modules on that
// node.
type publisherNode struct {
	admin.Client
	modules []string
}

// findPublisherNodes returns the nodes whose modules publish to the subscriber in s. The node with the most publishing modules comes
// first. If no node matches, it returns nodes[0], so that the user gets that node's error message.
func findPublisherNodes(ctx context.Context, nodes []admin.Client, s admin.Selection) (publishers []publisherNode) {
	for _, n := range nodes {
		var backlog admin.BacklogList
		if n.Get(ctx, "/events/backlog", &backlog) != nil {
			continue // chooseNodes reports this node as missing, from the cluster's event list
		}
		l := publisherNode{Client: n}
		for _, b := range backlog.Items {
			if queueMatchesEventFilter(s, b) {
				l.modules = append(l.modules, b.Module)
			}
		}
		if len(l.modules) > 0 {
			publishers = append(publishers, l)
		}
	}
	if len(publishers) == 0 {
		return []publisherNode{{Client: nodes[0]}}
	}
	slices.SortStableFunc(publishers, func(a, b publisherNode) int { return cmp.Compare(len(b.modules), len(a.modules)) })
	return publishers
}

// queueMatchesEventFilter reports whether the delivery queue b can hold events for the subscriber and topic that the user has
// selected.
func queueMatchesEventFilter(s admin.Selection, b admin.BacklogStatus) bool {
	return b.Subscriber == s.Subscriber && (s.Topic == "" || contract.TopicInfo{Name: s.Topic}.Module() == b.Module)
}

// printResult prints the given result line, and a warning for each node or module that the request did not reach. With -o json, it
// prints ch instead. It returns sendErr, the error from sending the request. It prints nothing if the request failed before changing
// anything. It also fails if nothing has changed and the request has not reached some node.
func (ch *eventChangeSender) printResult(c *cobra.Command, output terminal.OutputFormat, line string, sendErr error) error {
	if sendErr != nil && ch.Count == 0 {
		return sendErr
	}
	if ch.Count == 0 && len(ch.Missing) > 0 {
		sendErr = exit.Errorf("repeat the command for the nodes that it has missed", "nothing has changed, and the answer of a node is missing")
	}
	if output == "json" {
		return cmp.Or(terminal.PrintJSON(c, ch), sendErr)
	}
	_, err := fmt.Fprintln(c.OutOrStdout(), line)
	for _, missing := range ch.Missing {
		fmt.Fprintln(c.ErrOrStderr(), "!! not done for", terminal.Printable(missing))
	}
	return cmp.Or(err, sendErr)
}

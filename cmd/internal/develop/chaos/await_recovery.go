package chaos

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/terminal"
	"holon/modules/storage/steps"
	"holon/transport/runtime/wake"
)

const (
	pollInterval = 100 * time.Millisecond
	// recoveryTimeout limits the wait for nodes to find each other again, or for a backlog of events to shrink. It is generous, for a
	// busy machine.
	recoveryTimeout = time.Minute
	// parkedBacklogTimeout shortens the wait for undelivered events when the wait is unlikely to help. It applies if every subscriber
	// with waiting events also has a parked event, which is an event whose retries have all failed. A parked event may block the later
	// events.
	parkedBacklogTimeout = 3 * time.Second
	// deliveryRetryDelays are the pauses between attempts to deliver an event during a chaos test. They are short, so a node gives up
	// on (parks) a failing event within two seconds.
	deliveryRetryDelays = "50ms,100ms,200ms,400ms,800ms"
)

// sleep waits for the duration, and reports whether ctx is still alive afterwards.
func sleep(ctx context.Context, duration time.Duration) bool {
	return wake.Sleep(ctx, duration) == nil && ctx.Err() == nil
}

// retry calls try until it succeeds, recoveryTimeout has passed, or ctx ends.
func retry(ctx context.Context, try func() error) error {
	for began := time.Now(); ; {
		err := try()
		if err == nil || time.Since(began) > recoveryTimeout || !sleep(ctx, pollInterval) {
			return err
		}
	}
}

// awaitAllNodesReady waits until each node sees all nodes as ready.
func awaitAllNodesReady(ctx context.Context, nodes []admin.Client) error {
	return retry(ctx, func() error { return checkAllReady(ctx, nodes) })
}

// checkAllReady returns a nodeError unless each node sees all nodes as ready.
func checkAllReady(ctx context.Context, nodes []admin.Client) error {
	for _, n := range nodes {
		var members admin.MemberList
		if err := n.Get(ctx, "/members", &members); err != nil {
			return &nodeError{n.Name, fmt.Sprintf("does not respond: %v", err)}
		}
		for _, other := range nodes {
			if !slices.ContainsFunc(members.Nodes, func(m admin.Member) bool { return m.Node == other.Name && m.State == "ready" }) {
				return &nodeError{other.Name, fmt.Sprintf("is not ready after %s, according to node %s", recoveryTimeout, n.Name)}
			}
		}
	}
	return nil
}

// nodeError reports that a node has crashed, or has not recovered from an injected fault. The report lists it as a defect of the
// program.
type nodeError struct{ node, problem string }

func (e *nodeError) Error() string { return "node " + e.node + " " + e.problem }

// isSettled reports whether a run has ended, sleeps or awaits an event.
func isSettled(status steps.Status, recorded []steps.Step) bool {
	switch status {
	case steps.Running, steps.Undoing, steps.Parked:
		return false
	case steps.Waiting:
		isRetrying := len(recorded) > 0 && recorded[len(recorded)-1].Attempts > 0
		return !isRetrying
	default:
		return true
	}
}

// reportStuckRuns waits until each run of a flow has ended, sleeps or awaits an event, and otherwise adds a defect to the report. A step
// waits for its retry by timer, so the backlog of events does not show it. Each such run is resumed once, since an outage may have parked it.
func reportStuckRuns(ctx context.Context, nodes []admin.Client, r *Report) {
	resumed := make(map[admin.FlowChangeRequest]bool)
	err := retry(ctx, func() (stuck error) {
		for _, n := range nodes {
			var list admin.FlowRunList // open runs come first
			stuck = cmp.Or(stuck, n.Get(ctx, fmt.Sprint("/flows?limit=", admin.MaxRows), &list))
			for _, run := range list.Items {
				if isSettled(run.Status, run.Steps) {
					continue
				}
				problem := cmp.Or(run.Problem, "a step does not finish")
				name := fmt.Sprintf("%q of %s", run.Key, run.Flow)
				if run.Tenant != "" {
					name += " of the tenant " + run.Tenant
				}
				stuck = cmp.Or(stuck, fmt.Errorf("the run %s is still %s: %s", name, run.Status, problem))
				id := admin.FlowChangeRequest{Flow: run.Flow, Key: run.Key, Owner: admin.Owner{Tenant: run.Tenant, NoTenant: run.Tenant == ""}}
				if !resumed[id] {
					err := n.Post(ctx, "/flows/resume", id, &admin.FlowChangeReply{})
					resumed[id] = err == nil
				}
			}
		}
		return stuck
	})
	if err != nil {
		r.addFinding(backlogStuck, "flows", "%v", err)
	}
}

// reportUndeliveredEvents waits until all events are delivered. It adds a defect to the report for each subscriber whose events stay
// undelivered. nodes[0] must be the gateway's node.
func reportUndeliveredEvents(ctx context.Context, nodes []admin.Client, r *Report) error {
	backlog, err := awaitEventDelivery(ctx, nodes[0])
	if err != nil || len(backlog) == 0 {
		return err
	}
	if slices.ContainsFunc(backlog, func(b admin.NodeBacklog) bool { return b.Parked > 0 }) {
		// Retry the events that the nodes have given up on (parked). With the short retry delays of this test, a brief outage is
		// enough to park an event. Only an event that fails again shows a defect, so overtaken events are retried too.
		for _, n := range nodes {
			if err := n.Post(ctx, "/events/retry", admin.EventChangeRequest{All: true, Accept: []string{"all"}}, &admin.EventChangeReply{}); err != nil {
				return fmt.Errorf("retry the parked events of node %s: %w", n.Name, err)
			}
		}
		if backlog, err = awaitEventDelivery(ctx, nodes[0]); err != nil {
			return err
		}
	}
	for _, b := range backlog {
		request := admin.EventsRequest{Selection: admin.Selection{Subscriber: b.Subscriber, State: "parked"}, Limit: admin.MaxRows}
		if b.Parked == 0 {
			request.State = ""
		}
		var list admin.EventList
		if err := nodes[0].Get(ctx, "/events/cluster?"+request.Query().Encode(), &list); err != nil {
			return fmt.Errorf("list the events of %s: %w", b.Subscriber, err)
		}
		reason := "no error is recorded"
		if at := slices.IndexFunc(list.Items, func(e admin.NodeEvent) bool { return e.Reason != "" && strings.HasPrefix(e.Topic, b.Module+".") }); at >= 0 {
			reason = fmt.Sprintf("the latest error, on %s: %s", list.Items[at].Topic, list.Items[at].Reason)
		}
		if b.Parked > 0 {
			r.addFinding(eventsParked, b.Subscriber, "%s keeps failing on %s of %s; %s", b.Subscriber, terminal.Plural(b.Parked, "event", "events"), b.Module, reason)
		} else {
			r.addFinding(backlogStuck, b.Subscriber, "%s has not processed %s of %s within %s; %s",
				b.Subscriber, terminal.Plural(b.Open, "event", "events"), b.Module, recoveryTimeout, reason)
		}
	}
	return nil
}

// awaitEventDelivery waits until no event is waiting for delivery, or until the backlog stops shrinking. It returns the backlog of
// each subscriber that still has undelivered events. This includes events whose retries have all failed (parked events).
func awaitEventDelivery(ctx context.Context, gateway admin.Client) ([]admin.NodeBacklog, error) {
	fewestOpen, lastShrink, emptyPolls := math.MaxInt, time.Now(), 0
	for {
		var list admin.EventList
		err := gateway.Get(ctx, "/events/cluster?limit=1", &list)
		if err == nil && len(list.Missing) > 0 {
			err = fmt.Errorf("read the backlog of events: %s", strings.Join(list.Missing, "; "))
		}
		backlog := slices.DeleteFunc(list.Backlog, func(b admin.NodeBacklog) bool { return b.Open+b.Parked == 0 })
		open, limit := 0, parkedBacklogTimeout
		for _, b := range backlog {
			if open += b.Open; b.Parked == 0 {
				limit = recoveryTimeout
			}
		}
		switch {
		case err != nil:
			emptyPolls, limit = 0, recoveryTimeout
		case open == 0:
			emptyPolls++
		case open < fewestOpen:
			emptyPolls, fewestOpen, lastShrink = 0, open, time.Now()
		default:
			emptyPolls = 0
		}
		// Require three empty polls in a row. The nodes respond at different moments, so one poll can miss an event that a handler has
		// just published.
		if emptyPolls == 3 || emptyPolls == 0 && time.Since(lastShrink) > limit {
			return backlog, err
		}
		if !sleep(ctx, pollInterval) {
			return nil, ctx.Err()
		}
	}
}

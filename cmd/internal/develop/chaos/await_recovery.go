package chaos

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/terminal"
	"holon/transport/wake"
)

const (
	pollEvery = 100 * time.Millisecond
	// recoverWithin is how long nodes have to find each other again, and a backlog to shrink. It is ample for a busy machine.
	recoverWithin = time.Minute
	// heldAfter is the same for a backlog that waits behind parked events.
	heldAfter = 3 * time.Second
	// retryPauses park an event that keeps failing within two seconds.
	retryPauses = "50ms,100ms,200ms,400ms,800ms"
)

// sleep reports whether the time has passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	return wake.Sleep(ctx, d) == nil && ctx.Err() == nil
}

// retry calls try until it succeeds, or recoverWithin has passed.
func retry(ctx context.Context, try func() error) error {
	for began := time.Now(); ; {
		err := try()
		if err == nil || time.Since(began) > recoverWithin || !sleep(ctx, pollEvery) {
			return err
		}
	}
}

// awaitNodes returns when all nodes are ready and see each other.
func awaitNodes(ctx context.Context, nodes []admin.Client) error {
	return retry(ctx, func() error { return unready(ctx, nodes) })
}

func unready(ctx context.Context, nodes []admin.Client) error {
	for _, n := range nodes {
		var members admin.MemberList
		if err := n.Get(ctx, "/members", &members); err != nil {
			return &nodeError{n.Name, fmt.Sprintf("does not answer: %v", err)}
		}
		for _, other := range nodes {
			if !slices.ContainsFunc(members.Nodes, func(m admin.Member) bool { return m.Node == other.Name && m.State == "ready" }) {
				return &nodeError{other.Name, fmt.Sprintf("is not ready after %s, as node %s sees it", recoverWithin, n.Name)}
			}
		}
	}
	return nil
}

// nodeError says that a node ended by itself or did not come back.
type nodeError struct{ node, what string }

func (e *nodeError) Error() string { return "node " + e.node + " " + e.what }

// settleEvents waits until all events are delivered, and reports those that are not. nodes begin with the gateway's.
func settleEvents(ctx context.Context, nodes []admin.Client, r *Report) error {
	backlog, err := awaitBacklog(ctx, nodes[0])
	if err != nil || len(backlog) == 0 {
		return err
	}
	if slices.ContainsFunc(backlog, func(b admin.NodeBacklog) bool { return b.Parked > 0 }) {
		// The short pauses park events during an outage that the usual pauses outlast. Only an event that fails again is a finding.
		for _, n := range nodes {
			if err := n.Post(ctx, "/events/retry", admin.EventChangeRequest{All: true}, &admin.EventChangeReply{}); err != nil {
				return fmt.Errorf("retry the parked events of node %s: %w", n.Name, err)
			}
		}
		if backlog, err = awaitBacklog(ctx, nodes[0]); err != nil {
			return err
		}
	}
	for _, b := range backlog {
		ask := admin.EventsRequest{Selection: admin.Selection{Subscriber: b.Subscriber, State: "parked"}, Limit: admin.MaxRows}
		if b.Parked == 0 {
			ask.State = ""
		}
		var list admin.EventList
		if err := nodes[0].Get(ctx, "/events/cluster?"+ask.Query().Encode(), &list); err != nil {
			return fmt.Errorf("list the events of %s: %w", b.Subscriber, err)
		}
		why := "no error is recorded"
		if at := slices.IndexFunc(list.Items, func(e admin.NodeEvent) bool { return e.Reason != "" && strings.HasPrefix(e.Topic, b.Module+".") }); at >= 0 {
			why = fmt.Sprintf("the latest error, on %s: %s", list.Items[at].Topic, list.Items[at].Reason)
		}
		if b.Parked > 0 {
			r.add(eventsParked, b.Subscriber, "%s keeps failing on %s of %s; %s", b.Subscriber, terminal.Plural(b.Parked, "event", "events"), b.Module, why)
		} else {
			r.add(backlogStays, b.Subscriber, "%s has not taken %s of %s in %s; %s",
				b.Subscriber, terminal.Plural(b.Open, "event", "events"), b.Module, recoverWithin, why)
		}
	}
	return nil
}

// awaitBacklog returns what is parked or open when no event is open, or when the backlog has stopped shrinking.
func awaitBacklog(ctx context.Context, gateway admin.Client) ([]admin.NodeBacklog, error) {
	least, shrunk, empty := math.MaxInt, time.Now(), 0
	for {
		var list admin.EventList
		err := gateway.Get(ctx, "/events/cluster?limit=1", &list)
		if err == nil && len(list.Missing) > 0 {
			err = fmt.Errorf("read the backlog of events: %s", strings.Join(list.Missing, "; "))
		}
		backlog := slices.DeleteFunc(list.Backlog, func(b admin.NodeBacklog) bool { return b.Open+b.Parked == 0 })
		open, limit := 0, heldAfter
		for _, b := range backlog {
			if open += b.Open; b.Parked == 0 {
				limit = recoverWithin
			}
		}
		switch {
		case err != nil:
			empty, limit = 0, recoverWithin
		case open == 0:
			empty++
		case open < least:
			empty, least, shrunk = 0, open, time.Now()
		default:
			empty = 0
		}
		// The nodes answer at different moments, so one look can miss an event whose handler announces the next.
		if empty == 3 || empty == 0 && time.Since(shrunk) > limit {
			return backlog, err
		}
		if !sleep(ctx, pollEvery) {
			return nil, ctx.Err()
		}
	}
}

package relay

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"holon/transport/contract"
	"holon/transport/runtime/delivery/jobs"
	"holon/transport/runtime/delivery/model"
)

// orderCheckTimeout is how long an operator's retry waits for a subscriber to say what it has handled.
const orderCheckTimeout = time.Second

// orderCheck finds out whether later events have overtaken the parked or retried deliveries of one subscriber.
type orderCheck struct {
	cfg        *Config
	subscriber string
	results    *resultWriter
	// ignoresOrder is true if an old event does the subscriber no harm after a newer one. hasInbox is false for an outlet, and for a
	// subscriber that this node does not know.
	ignoresOrder, hasInbox, runsJobs bool
}

func newOrderCheck(cfg *Config, subscriber string, results *resultWriter) orderCheck {
	c := orderCheck{cfg: cfg, subscriber: subscriber, results: results}
	_, isOutlet := cfg.Outlets[subscriber]
	i := slices.IndexFunc(cfg.Subscribers, func(s contract.Subscriber) bool { return s.Name == subscriber })
	if i < 0 || isOutlet {
		return c
	}
	s := cfg.Subscribers[i]
	hasFacts := slices.ContainsFunc(s.Topics, func(t contract.AnyTopic) bool { return !t.Info().Event.Implements(reflect.TypeFor[model.Trigger]()) })
	c.ignoresOrder = s.Replayable || !hasFacts
	c.hasInbox = true
	c.runsJobs = !jobs.LimitsOf(s).IsBatched()
	return c
}

// overtakers has the ids of the later events that are ahead of a delivery. Each may be empty.
type overtakers struct {
	model.LaterEvents
	// running is one whose job the subscriber is running.
	running string
}

// findInLog returns the overtakers of each delivery that this node can see by itself. Handled stays empty if the order does not matter.
func (c orderCheck) findInLog(ctx context.Context, deliveries []model.Delivery) ([]overtakers, error) {
	unsaved := c.results.lastUnsavedSuccesses(c.subscriber) // first, because the log has a result before the writer forgets it
	later, err := c.cfg.Ports.Admin.LaterEvents(ctx, c.subscriber, deliveries)
	if err != nil {
		return nil, err
	}
	found := make([]overtakers, len(deliveries))
	for i, d := range deliveries {
		found[i].LaterEvents = later[i]
		switch {
		case later[i].IsParkedMessage:
		case c.ignoresOrder:
			found[i].Handled = ""
		case unsaved[d.Key] > d.EventID:
			found[i].Handled = unsaved[d.Key]
		}
	}
	return found, nil
}

// find is findInLog, and also finds what has overtaken the bad messages of inlets.
func (c orderCheck) find(ctx context.Context, deliveries []model.Delivery) ([]overtakers, error) {
	found, err := c.findInLog(ctx, deliveries)
	for i := range found {
		if err == nil && found[i].IsParkedMessage {
			found[i].Handled, err = c.findLaterArrival(ctx, deliveries[i].EventID)
		}
	}
	return found, err
}

// findLaterArrival returns the overtaker of a parked message. A retry appends the message to the log, so even a waiting event is ahead.
func (c orderCheck) findLaterArrival(ctx context.Context, eventID string) (string, error) {
	e, err := c.cfg.Ports.Admin.Event(ctx, eventID)
	if e == nil || c.cfg.KeyOfParkedMessage == nil {
		return "", err
	}
	key := c.cfg.KeyOfParkedMessage(e)
	if key == "" {
		return "", nil
	}
	return c.cfg.Ports.Admin.LaterArrival(ctx, eventID, key)
}

// querySubscriber completes found with what only the subscriber knows: it may be running a later event that the log has as open, or its
// response may have been lost.
func (c orderCheck) querySubscriber(ctx context.Context, deliveries []model.Delivery, found []overtakers) (err error) {
	var events []string
	for i, o := range found {
		if o.FirstOpen != "" {
			events = append(events, o.FirstOpen, deliveries[i].EventID)
		}
	}
	if len(events) == 0 || !c.hasInbox {
		return nil
	}
	var running []model.RunningJob
	if c.runsJobs { // first, because a job has its receipt before it stops running
		running, err = model.RequestJobs(ctx, c.cfg.Publisher, c.subscriber, model.JobRequest{})
	}
	var inbox model.ReconcileResponse
	if err == nil && !c.ignoresOrder {
		inbox, err = c.cfg.Publisher.Query(ctx, c.subscriber, model.ReconcileRequest{Events: events})
	}
	for i, o := range found {
		switch {
		case slices.Contains(inbox.Handled, deliveries[i].EventID): // it has gone first, and only its result was lost
			found[i] = overtakers{}
		case slices.Contains(inbox.Handled, o.FirstOpen):
			found[i].Handled = o.FirstOpen
		case slices.ContainsFunc(running, func(j model.RunningJob) bool { return j.Event == o.FirstOpen }):
			found[i].running = o.FirstOpen
		}
	}
	return err
}

// FindOvertaken returns the parked deliveries whose subscribers have handled a later event of the same key, or are handling one.
func (r *Relay) FindOvertaken(ctx context.Context, parked []model.Delivery) (overtaken []model.Overtaken, err error) {
	for subscriber, deliveries := range model.BySubscriber(parked) {
		check := newOrderCheck(r.cfg, subscriber, r.results)
		sending := r.eventsInFlight(subscriber, deliveries) // first, because a delivery has its result before it leaves the queue
		found, err := check.find(ctx, deliveries)
		if err != nil {
			return nil, err
		}
		askCtx, cancel := context.WithTimeout(ctx, orderCheckTimeout)
		_ = check.querySubscriber(askCtx, deliveries, found) // a retry must work while the subscriber is down, and the sender checks again
		cancel()
		for i, d := range deliveries {
			by := found[i].Handled
			if !check.ignoresOrder && !found[i].IsParkedMessage {
				by = cmp.Or(by, found[i].running, sending[i])
			}
			if by != "" {
				overtaken = append(overtaken, model.Overtaken{Delivery: d, By: by})
			}
		}
	}
	return overtaken, nil
}

// eventsInFlight returns, for each delivery, the later event of its key that this node is sending, or "". It leaves out the sends that only
// test whether an unavailable subscriber is back.
func (r *Relay) eventsInFlight(subscriber string, deliveries []model.Delivery) []string {
	events := make([]string, len(deliveries))
	s := r.subscribers[subscriber]
	if s == nil {
		return events
	}
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	for i, d := range deliveries {
		queued := s.queue.keys.byKey[d.Key]
		if len(queued) > 0 && queued[0].isInFlight && queued[0].postponedAt.IsZero() && queued[0].EventID > d.EventID {
			events[i] = queued[0].EventID
		}
	}
	return events
}

// MarkOvertaken begins the reason of each parked delivery in a list with "overtaken", if the log shows that a retry would be refused.
func (r *Relay) MarkOvertaken(ctx context.Context, entries []model.Entry) {
	ctx, cancel := context.WithTimeout(ctx, orderCheckTimeout)
	defer cancel()
	parked := make(map[string][]*model.Entry)
	for i, e := range entries {
		if e.State == model.Parked {
			parked[e.Subscriber] = append(parked[e.Subscriber], &entries[i])
		}
	}
	for subscriber, list := range parked {
		deliveries := make([]model.Delivery, len(list))
		for i, e := range list {
			deliveries[i] = model.Delivery{EventID: e.Event.ID, Key: e.Event.Key}
		}
		check := newOrderCheck(r.cfg, subscriber, r.results)
		found, _ := check.findInLog(ctx, deliveries) // the list is useful without the marks
		for i, o := range found {
			if o.Handled != "" || list[i].WasOvertaken && !check.ignoresOrder {
				list[i].Reason = "overtaken; " + list[i].Reason
			}
		}
	}
}

// checkRetried returns why each of the retried deliveries in a batch must not be sent now, if there is a reason.
//
// The operator's command has made the same check. But a later event may have been sent since, above all by another node, which learns of
// the command only from its next read of the log. Now no other event of the key is in flight, so this check is final.
func (s *sender) checkRetried(ctx context.Context, batch []*queuedDelivery) (refusals map[*queuedDelivery]error, err error) {
	retried := slices.DeleteFunc(slices.Clone(batch), func(d *queuedDelivery) bool { return d.retryReason == "" })
	if len(retried) == 0 {
		return nil, nil
	}
	deliveries := make([]model.Delivery, len(retried))
	for i, d := range retried {
		deliveries[i] = model.Delivery{EventID: d.EventID, Key: d.Key}
	}
	check := newOrderCheck(s.cfg, s.subscriber, s.recorder.results)
	found, err := check.find(ctx, deliveries)
	if err == nil {
		err = check.querySubscriber(ctx, deliveries, found)
	}
	if err != nil {
		return nil, err
	}
	refusals = make(map[*queuedDelivery]error)
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	for i, d := range retried {
		switch {
		case found[i].Handled != "" && d.retryReason == model.ReasonRetried:
			reason := fmt.Sprintf("not retried, because a later event of its key has gone first (%s)", found[i].Handled)
			refusals[d] = model.NewRefusedError(model.VerdictPermanent, reason)
		case found[i].running != "":
			refusals[d] = model.NewRefusedError(model.VerdictPostponed, "the job of a later event of its key is still running")
		default:
			d.retryReason = ""
		}
	}
	return refusals, nil
}

// isAwaitedByRetry reports whether a retried delivery waits for the result of d, a job that is in flight on PostgreSQL. The sender
// must then keep polling for it, because the job may start at any moment.
func (s *sender) isAwaitedByRetry(ctx context.Context, d *queuedDelivery) bool {
	page, err := s.cfg.Ports.Poller.Next(ctx, s.subscriber, []string{d.Key})
	if err != nil {
		return true // the next poll decides
	}
	i := slices.IndexFunc(page.Open, func(open model.Delivery) bool { return open.ID == d.ID && open.EventID == d.EventID })
	return i > 0 && model.IsRetryReason(page.Open[0].Reason)
}

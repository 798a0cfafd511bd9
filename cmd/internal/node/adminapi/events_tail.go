package adminapi

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"holon/cmd/internal/admin"
	"holon/modules/runtime/kernel"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
	"holon/transport/status"
)

// Limits of GET /events/tail.
const (
	// maxTailWait limits how long a long-polling request waits for an event. During the wait, the handler checks every
	// readinessPollInterval whether the node is stopping.
	maxTailWait           = 25 * time.Second
	readinessPollInterval = 250 * time.Millisecond
	// tailBatchSize is how many events are read from each module at once.
	tailBatchSize = 16
)

// EventTailHandler serves /events/tail, with which a client follows new events by long polling.
type EventTailHandler struct {
	Modules []kernel.Module
	// EventAdmin returns access to the node's stored events. Do not cache the result, because it changes when a module restarts.
	EventAdmin func() *delivery.Admin
	Brokers    func() admin.Brokers
	Auth       *Auth
	// Ready reports whether the node is neither starting nor stopping.
	Ready func() bool
}

// tailEvents returns the events after the cursor, and waits if there are none yet. Without a cursor it returns the most recent events and a
// first cursor.
func (h *EventTailHandler) tailEvents(r *http.Request) (any, error) {
	var f model.Filter
	var cursor, wait, last string
	err := admin.ParseQuery(r.URL.Query(), map[string]*string{
		"topic": &f.Topic, "key": &f.Key, "tenant": &f.Tenant, "subscriber": &f.Subscriber, "cursor": &cursor, "wait": &wait, "last": &last,
	})
	if err != nil {
		return nil, err
	}
	timeout, err := parseWaitParam(wait)
	if err != nil {
		return nil, err
	}
	f.Limit, err = admin.ParseIntParam("last", last, 0, 0, admin.MaxTailHistory)
	if err != nil {
		return nil, err
	}
	out := admin.EventTailReply{Items: []admin.EventWithPayload{}, DataWithheld: h.Auth.reasonToHidePayloads(r)}
	withPayloads := out.DataWithheld == ""
	var found []model.Event
	if cursor == "" {
		found, out.Cursor, err = h.recentEvents(r.Context(), f, withPayloads)
	} else {
		found, out.Cursor, err = h.awaitEvents(r.Context(), f, cursor, timeout)
	}
	if err != nil {
		return nil, err
	}
	for _, e := range found {
		item := admin.NewEventWithPayload(e)
		if withPayloads {
			item.Data = admin.PayloadJSON(e.Data)
		}
		out.Items = append(out.Items, item)
	}
	return out, nil
}

// parseWaitParam parses the parameter "wait", and caps it at maxTailWait.
func parseWaitParam(text string) (time.Duration, error) {
	d, err := time.ParseDuration(cmp.Or(text, "0s"))
	if err != nil || d < 0 {
		return 0, status.New(status.Invalid, "", "wait must be a duration such as 10s, not %.64q", text)
	}
	return min(d, maxTailWait), nil
}

// awaitEvents waits for events after the cursor, and returns them with the next cursor. Only events that match the filter's topic, key,
// tenant and subscriber count. After the timeout it returns no events.
func (h *EventTailHandler) awaitEvents(ctx context.Context, f model.Filter, cursor string, timeout time.Duration) ([]model.Event, string, error) {
	topics := h.subscribedTopics(f.Subscriber)
	keys := tenancy.PatternOf(f.Key, f.Tenant)
	for until := time.Now().Add(timeout); ; {
		if !h.Ready() {
			return nil, "", errNotReady
		}
		left := time.Until(until)
		found, after, err := h.EventAdmin().Tail(ctx, cursor, tailBatchSize, max(0, min(left, readinessPollInterval)))
		if err != nil {
			return nil, "", err
		}
		found = slices.DeleteFunc(found, func(e model.Event) bool {
			return f.Topic != "" && e.Topic != f.Topic || !keys.Matches(e.Key) || f.Subscriber != "" && !slices.Contains(topics, e.Topic)
		})
		if cursor = after; len(found) > 0 || left <= 0 || ctx.Err() != nil {
			return found, cursor, nil
		}
	}
}

// subscribedTopics returns the topics that a subscriber receives. The subscriber may belong to a module, or forward events to an
// external broker.
func (h *EventTailHandler) subscribedTopics(subscriber string) (topics []string) {
	for _, m := range h.Modules {
		for _, s := range m.Subscribers {
			for _, t := range s.Topics {
				if s.Name == subscriber {
					topics = append(topics, t.Info().Name)
				}
			}
		}
	}
	for _, o := range h.Brokers().Outlets {
		if o.SubscriberName() == subscriber {
			topics = append(topics, o.Topics...)
		}
	}
	return topics
}

// recentEvents returns the last f.Limit events that match f, oldest first, and a cursor that points after them.
func (h *EventTailHandler) recentEvents(ctx context.Context, f model.Filter, withPayloads bool) ([]model.Event, string, error) {
	newest, cursor, err := h.EventAdmin().Tail(ctx, "", 1, 0)
	if err != nil {
		return nil, "", err
	}
	newestIDs := make(map[string]string) // the newest event ID by module; later events are left to the cursor
	for _, e := range newest {
		newestIDs[e.Module()] = e.ID
	}
	var found []model.Event
	want := f.Limit
	for f.Limit = max(want, 1); ; { // list at least one event, so that an unknown topic is reported
		entries, err := h.EventAdmin().List(ctx, f)
		if err != nil {
			return nil, "", err
		}
		for _, e := range entries {
			duplicate := len(found) > 0 && found[len(found)-1].ID == e.Event.ID
			if len(found) < want && !duplicate && e.Event.ID <= newestIDs[e.Event.Module()] {
				found = append(found, e.Event)
			}
		}
		if len(found) == want || len(entries) < f.Limit {
			break
		}
		f.Before = entries[len(entries)-1].Event.ID
	}
	slices.Reverse(found)
	if !withPayloads {
		return found, cursor, nil
	}
	for i := range found {
		e, _, err := h.EventAdmin().Event(ctx, found[i].ID)
		if err != nil {
			return nil, "", err
		}
		found[i] = *e
	}
	return found, cursor, nil
}

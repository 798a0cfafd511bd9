package watching

import (
	"context"
	"encoding/json"
	"time"

	"holon/transport/balance"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
)

const (
	// sendTimeout is how long a node has to accept a batch.
	sendTimeout = 5 * time.Second
	// retryWindow is how long events wait for an instance that cannot be reached, and retryInterval how often it is tried meanwhile.
	// After that it is tried every probeInterval, to tell it that it has missed events.
	retryWindow   = 3 * time.Second
	retryInterval = 100 * time.Millisecond
	probeInterval = time.Second
)

// link sends the events of a route to one instance on another node, one batch at a time, so that they keep their order.
type link struct {
	module   string
	instance balance.Instance
	queue    *queue
	// closing is closed when the link is to end as soon as its queue is empty or a batch fails. cancel ends it at once.
	closing chan struct{}
	cancel  context.CancelFunc

	// failingSince is when batches began to fail, zero while they arrive. warned says that the log has it.
	failingSince time.Time
	warned       bool
}

func (l *link) run(ctx context.Context) {
	defer l.cancel()
	for closing := false; ; {
		list, missed := l.queue.take(maxQueueEvents)
		if len(list) > 0 || missed {
			if !l.deliver(ctx, list, missed) && !l.sleep(ctx, probeInterval) {
				break
			}
			continue
		}
		if closing {
			break
		}
		select {
		case <-l.queue.ready:
		case <-l.closing:
			closing = true
		case <-ctx.Done():
			closing = true
		}
	}
	if n, _ := l.queue.close(); n > 0 {
		l.queue.drop(n, dropUnreachable)
	}
}

// deliver sends a batch or drops it. It retries only a batch that has certainly not arrived, so that no event comes twice.
func (l *link) deliver(ctx context.Context, list []*events.Event, missed bool) (arrived bool) {
	w := l.queue.watcher
	for {
		err := l.send(ctx, list, missed)
		if err == nil || status.CodeOf(err) == status.Unimplemented { // the node's release does not have this watcher
			l.failingSince, l.warned = time.Time{}, false
			l.queue.markFinished(len(list))
			return true
		}
		if l.failingSince.IsZero() {
			l.failingSince = time.Now()
		}
		reason := status.From(err).Reason
		if reason == "node_unreachable" && time.Since(l.failingSince) < retryWindow && l.sleep(ctx, retryInterval) {
			continue
		}
		if !l.warned && reason != "no_such_node" && time.Since(l.failingSince) >= retryWindow {
			l.warned = true
			w.hub.Log.Warn("cannot send events to a watcher on another node, so they are dropped", "watcher", w.Name, "node", l.instance.Node(), "of", l.module, "err", err)
		}
		l.queue.drop(len(list), dropUnreachable)
		return false
	}
}

func (l *link) send(ctx context.Context, list []*events.Event, missed bool) error {
	body, err := encodeBatch(list, missed)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	return l.queue.watcher.hub.Dispatcher.SendRawAt(ctx, l.instance.Node(), contract.Caller(l.module), l.queue.watcher.methodName(), body)
}

// sleep waits before the next attempt, and reports false if the link is to end instead.
func (l *link) sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-l.closing:
		return false
	case <-ctx.Done():
		return false
	}
}

// batch is the JSON that a link sends. Readers ignore unknown fields, so a later release can add some.
type batch struct {
	// Missed says that events before these were dropped.
	Missed bool         `json:"missed,omitempty"`
	Events []batchEvent `json:"events,omitempty"`
}

type batchEvent struct {
	Topic  string          `json:"topic"`
	Schema int             `json:"schema"`
	Trace  string          `json:"trace,omitempty"`
	Data   json.RawMessage `json:"data"`
}

func encodeBatch(list []*events.Event, missed bool) ([]byte, error) {
	b := batch{Missed: missed, Events: make([]batchEvent, len(list))}
	for i, e := range list {
		b.Events[i] = batchEvent{Topic: e.Topic, Schema: e.Schema, Trace: e.Trace, Data: e.Data}
	}
	return json.Marshal(b)
}

func decodeBatch(body []byte) (list []*events.Event, missed bool, err error) {
	var b batch
	if err := json.Unmarshal(body, &b); err != nil {
		return nil, false, err
	}
	for _, i := range b.Events {
		list = append(list, &events.Event{Topic: i.Topic, Schema: i.Schema, Trace: i.Trace, Data: i.Data})
	}
	return list, b.Missed, nil
}

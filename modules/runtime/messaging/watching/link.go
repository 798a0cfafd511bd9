package watching

import (
	"context"
	"encoding/json"
	"time"

	"holon/transport/contract"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/peers/balance"
	"holon/transport/status"
)

const (
	// sendTimeout is how long this node waits for another node to accept a batch of events.
	sendTimeout = 5 * time.Second
	// These durations control the retries when a node is unreachable. A batch is retried every retryInterval, for up to retryWindow.
	// After that, the node's events are dropped. The node is still contacted every probeInterval, so that it learns of the lost events
	// when it is back.
	retryWindow   = 3 * time.Second
	retryInterval = 100 * time.Millisecond
	probeInterval = time.Second
)

// instanceSender sends one module's events to one instance of a receiving module on another node. It sends one batch at a time, so
// that the events keep their order.
type instanceSender struct {
	module   string
	instance balance.Instance
	queue    *eventQueue
	// closing is closed to request a graceful stop. The sender then stops when its queue is empty or a batch fails. cancel stops the
	// sender immediately.
	closing chan struct{}
	cancel  context.CancelFunc

	// failingSince is when the sending began to fail. It is zero if the last batch arrived. warned is true once the current outage has
	// been logged.
	failingSince time.Time
	warned       bool
}

// run sends the queued events to the other node until the sender is stopped. It then drops the remaining events.
func (l *instanceSender) run(ctx context.Context) {
	defer l.cancel()
	for closing := false; ; {
		list, missed := l.queue.takeBatch(maxQueueEvents)
		if len(list) > 0 || len(missed) > 0 {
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
	discarded, _ := l.queue.close()
	l.queue.countDropped(discarded, dropUnreachable)
}

// deliver sends a batch of events to the other node, and drops the batch if that fails. It retries only if the batch has certainly not
// arrived, so that no event is delivered twice.
func (l *instanceSender) deliver(ctx context.Context, list []*model.Event, missed loss) (arrived bool) {
	w := l.queue.watcher
	for {
		err := l.send(ctx, list, missed)
		if err == nil || status.CodeOf(err) == status.Unimplemented { // Unimplemented: the node runs a release without this watcher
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
		l.queue.reportLoss(missed)
		l.queue.recordDropped(list, dropUnreachable)
		return false
	}
}

func (l *instanceSender) send(ctx context.Context, list []*model.Event, missed loss) error {
	body, err := encodeBatch(list, missed)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	return l.queue.watcher.hub.Dispatcher.SendRawAt(ctx, l.instance.Node(), contract.Caller(l.module), l.queue.watcher.rpcMethodName(), body)
}

// sleep waits for the delay. It returns false if the sending is stopped first.
func (l *instanceSender) sleep(ctx context.Context, delay time.Duration) bool {
	select {
	case <-time.After(delay):
		return true
	case <-l.closing:
		return false
	case <-ctx.Done():
		return false
	}
}

// eventBatch is the JSON body in which events are sent to a module's instance on another node. The receiving node ignores unknown
// fields, so a later release can add fields.
type eventBatch struct {
	// Missed is true if the sender has dropped events before this batch.
	Missed bool `json:"missed,omitempty"`
	// MissedTenants narrows Missed to some tenants, each in the form of encoded context values. Release 0.6 neither writes nor reads it.
	MissedTenants []string     `json:"missed_tenants,omitempty"`
	Events        []batchEvent `json:"events,omitempty"`
}

// batchEvent is one event as it is sent to another node. It has only the fields of model.Event that the receiving code needs.
type batchEvent struct {
	Topic         string          `json:"topic"`
	Schema        int             `json:"schema"`
	Trace         string          `json:"trace,omitempty"`
	Cause         string          `json:"cause,omitempty"`
	Data          json.RawMessage `json:"data"`
	RemovedFields []string        `json:"removed_fields,omitempty"`
}

func encodeBatch(list []*model.Event, missed loss) ([]byte, error) {
	b := eventBatch{Missed: len(missed) > 0, Events: make([]batchEvent, len(list))}
	for t := range missed {
		if t != everyone {
			b.MissedTenants = append(b.MissedTenants, t.AddTo(""))
		}
	}
	for i, e := range list {
		b.Events[i] = batchEvent{Topic: e.Topic, Schema: e.Schema, Trace: e.Trace, Cause: e.Cause, Data: e.Data, RemovedFields: e.RemovedFields}
	}
	return json.Marshal(b)
}

func decodeBatch(body []byte, d Declaration) (list []*model.Event, missed loss, err error) {
	var b eventBatch
	if err := json.Unmarshal(body, &b); err != nil {
		return nil, nil, err
	}
	for _, i := range b.Events {
		list = append(list, &model.Event{Topic: i.Topic, Schema: i.Schema, Trace: i.Trace, Cause: i.Cause, Data: i.Data, RemovedFields: i.RemovedFields})
	}
	for _, values := range b.MissedTenants {
		missed.add(d.ownerIn(values))
	}
	if b.Missed && len(missed) == 0 {
		missed.add(everyone)
	}
	return list, missed, nil
}

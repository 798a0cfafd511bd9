package watching

import (
	"context"
	"encoding/json"
	"time"

	"holon/transport/contract"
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
	// confirmsStop is set before closing is closed. If it is true, a last batch tells the instance that the stop has lost nothing.
	confirmsStop bool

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
			l.confirmStop(ctx)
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
func (l *instanceSender) deliver(ctx context.Context, list []event, missed loss) (arrived bool) {
	w := l.queue.watcher
	for {
		err := l.send(ctx, newBatch(list, missed))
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
			w.hub.Log.Warn("cannot send events to a watcher on another node, which will be notified of the loss",
				"watcher", w.Name, "node", l.instance.Node(), "of", l.module, "err", err)
		}
		l.queue.reportLoss(missed)
		l.queue.recordDropped(list, dropUnreachable)
		return false
	}
}

// confirmStop sends the last batch of a graceful stop.
func (l *instanceSender) confirmStop(ctx context.Context) {
	if ctx.Err() == nil && l.confirmsStop {
		_ = l.send(ctx, eventBatch{Stopped: l.queue.watcher.hub.Remote.Self()}) // without the batch, the instance assumes a loss
	}
}

func (l *instanceSender) send(ctx context.Context, b eventBatch) error {
	body, err := json.Marshal(b)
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

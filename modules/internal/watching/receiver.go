package watching

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"holon/transport/events"
	"holon/transport/status"
	"holon/transport/wire"
)

// Receiver calls the watchers of one run of a module, in one goroutine.
type Receiver struct {
	of *watcher
	// byTopic has the watchers of events.Missed under the empty name.
	byTopic map[string][]events.Watcher
	queue   *queue
	// failures limits the log to one line a minute.
	failures rate.Sometimes

	// stop is nil while the goroutine does not run. stopped is closed when it has ended.
	stop    context.CancelFunc
	stopped chan struct{}
}

// NewReceiver checks the watchers against the declaration of that name. For errors, title names the part of the module that has
// them, and field is where a module declares their topics.
func (h *Hub) NewReceiver(name, title, field string, watchers []events.Watcher) (*Receiver, error) {
	r := &Receiver{of: h.watchers[name], byTopic: make(map[string][]events.Watcher), failures: rate.Sometimes{Interval: time.Minute}}
	if r.of == nil {
		return nil, fmt.Errorf("%s has watchers and declares no topics for them: list the topics in %s", title, field)
	}
	var errs []error
	for _, w := range watchers {
		topic := w.Topic()
		if topic.Name != "" && !r.of.has(topic) {
			errs = append(errs, fmt.Errorf("%s watches %s without declaring it: add the topic to %s", title, topic.Name, field))
		}
		r.byTopic[topic.Name] = append(r.byTopic[topic.Name], w)
	}
	for _, t := range r.of.Topics {
		if name := t.Info().Name; r.byTopic[name] == nil {
			errs = append(errs, fmt.Errorf("%s has no watcher for %s: add an events.Watch, or remove the topic from %s", title, name, field))
		}
	}
	return r, errors.Join(errs...)
}

// Name returns that of its declaration.
func (r *Receiver) Name() string { return r.of.Name }

// Host returns the module with which the receiver starts and stops.
func (r *Receiver) Host() string { return r.of.Host }

// Register takes batches from other nodes while the dispatcher serves the host.
func (r *Receiver) Register() error { return r.of.hub.Dispatcher.HandleRaw(r.of.method(), r.receive) }

// receive queues a batch of a node whose certificate names the module that has announced it.
func (r *Receiver) receive(_ context.Context, q *wire.Request, _ *bytes.Buffer) error {
	list, missed, err := decodeBatch(q.Body)
	if err != nil {
		return status.New(status.Malformed, "", "the events for watcher %s cannot be read", r.of.Name).WithCause(err)
	}
	allowed := q.Peer.Speaks(q.Caller)
	for _, e := range list {
		allowed = allowed && e.Module() == q.Caller
	}
	queue := r.of.local.Load()
	switch {
	case !allowed:
		return status.New(status.PermissionDenied, "caller_unproved",
			"a node may send watcher %s only the events of a module that its certificate names", r.of.Name)
	case queue == nil:
		return wire.NotBegun(status.New(status.Unavailable, "module_unavailable", "watcher %s does not run", r.of.Name))
	case missed && slices.ContainsFunc(r.of.hub.routes[q.Caller], func(from *route) bool { return from.to == r.of }):
		queue.drop(0, unreachable)
	}
	for _, e := range list {
		if e.Topic != "" && r.byTopic[e.Topic] != nil { // the sender's release may declare more topics
			queue.push(e)
		}
	}
	return nil
}

// Start begins to call the watchers, with the events from now on.
func (r *Receiver) Start() {
	queue, stopped := newQueue(r.of), make(chan struct{})
	ctx, stop := context.WithCancel(context.Background()) // not that of the start, which may have an operator's principal
	r.queue, r.stop, r.stopped = queue, stop, stopped
	r.of.local.Store(queue)
	go func() {
		defer close(stopped)
		r.run(ctx, queue)
	}()
}

// Stop discards the events that wait, ends the context of a watcher that is running, and waits for it until ctx ends.
func (r *Receiver) Stop(ctx context.Context) error {
	if r.stop == nil {
		return nil
	}
	r.of.local.Store(nil)
	r.stop()
	r.stop = nil
	n, _ := r.queue.close()
	r.queue.done(n)
	select {
	case <-r.stopped:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (r *Receiver) run(ctx context.Context, q *queue) {
	heard := r.of.hub.heard.WithLabelValues(r.of.Name)
	for ctx.Err() == nil {
		list, missed := q.take(1)
		if missed {
			r.call(ctx, "", nil)
		}
		switch {
		case len(list) == 0:
			select {
			case <-q.ready:
			case <-ctx.Done():
			}
		case r.call(ctx, list[0].Topic, list[0]):
			heard.Inc()
			q.done(1)
		default:
			r.call(ctx, "", nil)
			r.of.hub.dropped.WithLabelValues(r.of.Name, failed).Inc()
			q.done(1)
		}
	}
}

// call runs all watchers of a topic, and reports whether each could read the event and returned.
func (r *Receiver) call(ctx context.Context, topic string, e *events.Event) (ok bool) {
	ok = true
	for _, w := range r.byTopic[topic] {
		if err := hear(ctx, w, e); err != nil {
			ok = false
			r.failures.Do(func() {
				r.of.hub.Log.ErrorContext(ctx, "a watcher failed", "watcher", r.of.Name, "topic", topic, "err", err)
			})
		}
	}
	return ok
}

func hear(ctx context.Context, w events.Watcher, e *events.Event) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
	}()
	return w.Hear(ctx, e)
}

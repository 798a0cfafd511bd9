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
	watcher *watcher
	// watchersByTopic has the watchers of events.Missed under the empty name.
	watchersByTopic map[string][]events.Watcher
	queue           *queue
	// failureLog limits the log to one line a minute.
	failureLog rate.Sometimes

	// stop is nil while the goroutine does not run. stopped is closed when it has ended.
	stop    context.CancelFunc
	stopped chan struct{}
}

// NewReceiver checks the watchers against the declaration of that name. For errors, title names the part of the module that has
// them, and field is where a module declares their topics.
func (h *Hub) NewReceiver(name, title, field string, watchers []events.Watcher) (*Receiver, error) {
	r := &Receiver{watcher: h.watchers[name], watchersByTopic: make(map[string][]events.Watcher), failureLog: rate.Sometimes{Interval: time.Minute}}
	if r.watcher == nil {
		return nil, fmt.Errorf("%s has watchers and declares no topics for them: list the topics in %s", title, field)
	}
	var errs []error
	for _, w := range watchers {
		topic := w.Topic()
		if topic.Name != "" && !r.watcher.hasTopic(topic) {
			errs = append(errs, fmt.Errorf("%s watches %s without declaring it: add the topic to %s", title, topic.Name, field))
		}
		r.watchersByTopic[topic.Name] = append(r.watchersByTopic[topic.Name], w)
	}
	for _, t := range r.watcher.Topics {
		if name := t.Info().Name; r.watchersByTopic[name] == nil {
			errs = append(errs, fmt.Errorf("%s has no watcher for %s: add an events.Watch, or remove the topic from %s", title, name, field))
		}
	}
	return r, errors.Join(errs...)
}

// Name returns that of its declaration.
func (r *Receiver) Name() string { return r.watcher.Name }

// Host returns the module with which the receiver starts and stops.
func (r *Receiver) Host() string { return r.watcher.Host }

// Register takes batches from other nodes while the dispatcher serves the host.
func (r *Receiver) Register() error {
	return r.watcher.hub.Dispatcher.HandleRaw(r.watcher.methodName(), r.receive)
}

// receive queues a batch of a node whose certificate names the module that has announced it.
func (r *Receiver) receive(_ context.Context, req *wire.Request, _ *bytes.Buffer) error {
	list, missed, err := decodeBatch(req.Body)
	if err != nil {
		return status.New(status.Malformed, "", "the events for watcher %s cannot be read", r.watcher.Name).WithCause(err)
	}
	allowed := req.Peer.Speaks(req.Caller)
	for _, e := range list {
		allowed = allowed && e.Module() == req.Caller
	}
	queue := r.watcher.localQueue.Load()
	switch {
	case !allowed:
		return status.New(status.PermissionDenied, "caller_unproved",
			"a node may send watcher %s only the events of a module that its certificate names", r.watcher.Name)
	case queue == nil:
		return wire.NotBegun(status.New(status.Unavailable, "module_unavailable", "watcher %s is not running", r.watcher.Name))
	case missed && slices.ContainsFunc(r.watcher.hub.routes[req.Caller], func(module *route) bool { return module.watcher == r.watcher }):
		queue.drop(0, dropUnreachable)
	}
	for _, e := range list {
		if e.Topic != "" && r.watchersByTopic[e.Topic] != nil { // the sender's release may declare more topics
			queue.push(e)
		}
	}
	return nil
}

// Start begins to call the watchers, with the events from now on.
func (r *Receiver) Start() {
	queue, stopped := newQueue(r.watcher), make(chan struct{})
	ctx, stop := context.WithCancel(context.Background()) // not that of the start, which may have an operator's principal
	r.queue, r.stop, r.stopped = queue, stop, stopped
	r.watcher.localQueue.Store(queue)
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
	r.watcher.localQueue.Store(nil)
	r.stop()
	r.stop = nil
	n, _ := r.queue.close()
	r.queue.markFinished(n)
	select {
	case <-r.stopped:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (r *Receiver) run(ctx context.Context, q *queue) {
	handled := r.watcher.hub.handledEvents.WithLabelValues(r.watcher.Name)
	for ctx.Err() == nil {
		list, missed := q.take(1)
		if missed {
			r.callWatchers(ctx, "", nil)
		}
		switch {
		case len(list) == 0:
			select {
			case <-q.ready:
			case <-ctx.Done():
			}
		case r.callWatchers(ctx, list[0].Topic, list[0]):
			handled.Inc()
			q.markFinished(1)
		default:
			r.callWatchers(ctx, "", nil)
			r.watcher.hub.droppedEvents.WithLabelValues(r.watcher.Name, dropFailed).Inc()
			q.markFinished(1)
		}
	}
}

// callWatchers runs all watchers of a topic, and reports whether each could read the event and returned.
func (r *Receiver) callWatchers(ctx context.Context, topic string, e *events.Event) (ok bool) {
	ok = true
	for _, w := range r.watchersByTopic[topic] {
		if err := callWatcher(ctx, w, e); err != nil {
			ok = false
			r.failureLog.Do(func() {
				r.watcher.hub.Log.ErrorContext(ctx, "a watcher failed", "watcher", r.watcher.Name, "topic", topic, "err", err)
			})
		}
	}
	return ok
}

func callWatcher(ctx context.Context, w events.Watcher, e *events.Event) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
	}()
	return w.Hear(ctx, e)
}

package watching

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/peers/wire"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

// Receiver passes events to a module's watchers on this node. A watcher is a function that receives a topic's events on every instance
// of its module. One goroutine calls all watchers, so they never run concurrently. Each start of the module creates a new Receiver.
type Receiver struct {
	watcher *watchingModule
	// watchersByTopic holds the functions to call for each topic name. The functions under the empty name are called after events were
	// lost; delivery.Missed creates them.
	watchersByTopic map[string][]delivery.Watcher
	queue           *eventQueue
	// failureLog limits the log lines about event handlers that failed to one per minute.
	failureLog rate.Sometimes

	// stop cancels the goroutine, and is nil before Start and after Stop. stopped is closed when the goroutine has returned.
	stop    context.CancelFunc
	stopped chan struct{}
}

// NewReceiver returns a Receiver that passes events to the handler functions in watchers. name is the Name of the Declaration that
// lists the module's topics.
//
// ownerLabel describes the module or its HTTP routes in errors.
func (h *Hub) NewReceiver(name, ownerLabel string, watchers []delivery.Watcher) (*Receiver, error) {
	r := &Receiver{watcher: h.watchers[name], watchersByTopic: make(map[string][]delivery.Watcher), failureLog: rate.Sometimes{Interval: time.Minute}}
	if r.watcher == nil {
		return nil, fmt.Errorf("%s watches no topic: add modules.Watch, or remove modules.Missed", ownerLabel)
	}
	for _, w := range watchers {
		topic := w.Topic().Name
		r.watchersByTopic[topic] = append(r.watchersByTopic[topic], w)
	}
	return r, nil
}

// HostModule returns the module whose nodes run this Receiver. That is the gateway if the receiving code belongs to HTTP routes, and
// otherwise the receiving module itself.
func (r *Receiver) HostModule() string { return r.watcher.Host }

// RegisterRPCMethod adds the RPC method that receives batches of events from other nodes. The method is available only while this node
// serves the module that runs the Receiver.
func (r *Receiver) RegisterRPCMethod() error {
	return r.watcher.hub.Dispatcher.HandleRaw(r.watcher.rpcMethodName(), r.receive)
}

// receive queues the events of a batch from another node. It rejects the batch unless the sender's certificate names the module that
// published the events.
func (r *Receiver) receive(_ context.Context, req *wire.Request, _ *bytes.Buffer) error {
	var b eventBatch
	if err := json.Unmarshal(req.Body, &b); err != nil {
		return status.New(status.Malformed, "", "the events for watcher %s cannot be read", r.watcher.Name).WithCause(err)
	}
	list := b.events()
	allowed := req.Peer.MayCallAs(req.Caller)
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
	}
	fanout := r.watcher.hub.fanoutTo(r.watcher, req.Caller)
	if fanout == nil { // the sender's release may declare more topics
		return nil
	}
	queue.reportLoss(b.loss(r.watcher.Declaration))
	if b.Stopped != "" {
		fanout.departures.confirmStop(b.Stopped)
	}
	for _, e := range list {
		if r.watcher.hasTopic(e.Topic) && !r.watcher.repeats.isRepeat(e) {
			queue.push(e)
		}
	}
	return nil
}

// Start starts the goroutine that passes events to the module's handler functions. Only events that arrive from now on are delivered.
func (r *Receiver) Start() {
	queue, stopped := newQueue(r.watcher), make(chan struct{})
	ctx, stop := context.WithCancel(context.Background()) // the context of the module's start may carry an operator's principal
	r.queue, r.stop, r.stopped = queue, stop, stopped
	r.watcher.localQueue.Store(queue)
	go func() {
		defer close(stopped)
		var monitor sync.WaitGroup
		defer monitor.Wait()
		monitor.Go(func() { wake.Every(ctx, departureCheckInterval, func(context.Context) { r.checkDepartures(queue) }) })
		r.run(r.watcher.Tenant.Mark(callctx.InBackground(ctx)), queue)
	}()
}

// checkDepartures reports a loss to the queue if events may have been lost with an instance of their publisher.
func (r *Receiver) checkDepartures(q *eventQueue) {
	hub := r.watcher.hub
	for module := range hub.fanouts {
		if fanout := hub.fanoutTo(r.watcher, module); fanout != nil && fanout.departures.check(hub.sourcesOf(module)) {
			q.reportLoss(loss{everyone: {}})
		}
	}
}

// Stop discards the queued events. If a handler function is running, Stop cancels its context, and waits until it returns or ctx ends.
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

// run passes each queued event to the module's handler functions, until ctx ends. If a handler fails, the module is notified that it
// has missed an event.
func (r *Receiver) run(ctx context.Context, q *eventQueue) {
	handled := r.watcher.hub.handledEvents.WithLabelValues(r.watcher.Name)
	for ctx.Err() == nil {
		list, missed := q.takeBatch(1)
		for tenant := range missed {
			r.notifyOfLoss(ctx, tenant)
		}
		switch {
		case len(list) == 0:
			select {
			case <-q.ready:
			case <-ctx.Done():
			}
		case r.callWatchers(ctx, list[0].Topic, list[0].Event):
			handled.Inc()
			q.markFinished(1)
		default:
			r.notifyOfLoss(ctx, r.watcher.ownerOf(list[0].Event))
			q.countDropped(1, dropFailed)
		}
	}
}

// notifyOfLoss calls the functions from delivery.Missed. Their context has the tenant whose events were lost, or none for everyone.
func (r *Receiver) notifyOfLoss(ctx context.Context, tenant tenancy.Tenant) {
	r.callWatchers(tenant.With(ctx), "", nil)
}

// callWatchers passes an event to all handler functions of its topic. It returns false if a handler could not decode the event or
// panicked.
func (r *Receiver) callWatchers(ctx context.Context, topic string, e *model.Event) (allSucceeded bool) {
	if slices.Contains(r.watcher.SharedTopics, topic) {
		ctx = tenancy.MarkShared(ctx)
	}
	allSucceeded = true
	for _, w := range r.watchersByTopic[topic] {
		if err := r.callWatcher(ctx, w, e); err != nil {
			allSucceeded = false
			r.failureLog.Do(func() {
				r.watcher.hub.Log.ErrorContext(ctx, "a watcher failed", "watcher", r.watcher.Name, "topic", topic, "err", err)
			})
		}
	}
	return allSucceeded
}

// callWatcher passes an event to one handler function, and converts a panic to an error.
func (r *Receiver) callWatcher(ctx context.Context, w delivery.Watcher, e *model.Event) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
	}()
	named, err := r.watcher.withNamedTenant(ctx, e)
	if err != nil || r.isOfClosedTenant(named) {
		return err
	}
	return w.Call(ctx, named)
}

// isOfClosedTenant reports whether the watchers would get a closed tenant with an event, which may be nil. A shared module's event is for a
// tenant only if modules.TenantOf names one.
func (r *Receiver) isOfClosedTenant(e *model.Event) bool {
	w := r.watcher
	if e == nil || w.hub.closed.IsEmpty() {
		return false
	}
	if w.TenantReaders[e.Topic] != nil {
		return w.hub.closed.Has(w.ownerIn(model.EnvelopeOf(e).Values).ID)
	}
	return w.hub.closed.OwnsKey(e.Key)
}

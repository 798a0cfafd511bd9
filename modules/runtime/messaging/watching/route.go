package watching

import (
	"context"
	"maps"
	"sync"
	"time"

	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/tenancy"
)

// missedRetention is how long this node remembers that an instance has missed events, after the instance has disappeared. If the
// instance returns within this time, it is notified of the loss.
const missedRetention = time.Hour

// eventFanout broadcasts events from one publishing module on this node to all instances of one receiving module.
type eventFanout struct {
	module  string
	watcher *watchingModule
	// departures observes the publishing module on other nodes, for the receiving module's instance on this node.
	departures *departureMonitor

	mu sync.Mutex
	// senders holds one sender for each other node that runs the receiving module, keyed by node name. It is nil before open and after
	// close.
	senders map[string]*instanceSender
	// instancesChanged is closed when the receiving module may have started or stopped on some node. The senders are then updated
	// before the next event is sent.
	instancesChanged <-chan struct{}
	// missedSince records when this node stopped sending to an instance, for example in a network partition. It is keyed by instance
	// ID. When the sending resumes, the instance is notified that it may have missed events.
	missedSince map[string]time.Time
	running     sync.WaitGroup
}

// open starts sending events to the receiving module's instances on other nodes. It does nothing if the sending has already started,
// or if the node is not part of a cluster.
func (r *eventFanout) open() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.senders == nil && r.watcher.hub.Remote != nil {
		r.senders = make(map[string]*instanceSender)
		r.updateSenders()
	}
}

// publish queues an event for every instance of the receiving module, except those on the skipped nodes. It never waits for a receiver or
// for the network, because it runs right after a commit and would delay the database's next write.
func (r *eventFanout) publish(e event, skippedNodes map[string]bool) {
	if q := r.watcher.localQueue.Load(); q != nil && !r.watcher.repeats.isRepeat(e) {
		q.push(e)
	}
	r.forEachRemoteQueue(skippedNodes, func(q *eventQueue) { q.push(e) })
}

// reportLoss notifies the instances that publish would reach that they have missed unknown events.
func (r *eventFanout) reportLoss(skippedNodes map[string]bool) {
	r.reportLossOf(everyone, skippedNodes)
}

// reportLossOf is like reportLoss, for the events of one tenant.
func (r *eventFanout) reportLossOf(t tenancy.Tenant, skippedNodes map[string]bool) {
	report := func(q *eventQueue) { q.reportLoss(loss{t: {}}) }
	if q := r.watcher.localQueue.Load(); q != nil {
		report(q)
	}
	r.forEachRemoteQueue(skippedNodes, report)
}

func (r *eventFanout) forEachRemoteQueue(skippedNodes map[string]bool, do func(*eventQueue)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refreshSenders()
	for node, l := range r.senders {
		if !skippedNodes[node] {
			do(l.queue)
		}
	}
}

// refreshSenders calls updateSenders if the instances may have changed. The caller holds mu.
func (r *eventFanout) refreshSenders() {
	select {
	case <-r.instancesChanged:
		r.updateSenders()
	default:
	}
}

// updateSenders starts a sender for each new instance of the receiving module on another node. It stops the senders of the instances
// that are gone. The caller holds mu.
func (r *eventFanout) updateSenders() {
	var instances []balance.Instance
	instances, r.instancesChanged = r.watcher.hub.Remote.Instances(r.watcher.Host)
	old := r.senders
	r.senders = make(map[string]*instanceSender, len(instances))
	for _, instance := range instances {
		switch node := instance.Node(); {
		case r.senders[node] != nil: // a restarted node can be listed twice; one sender is enough, as batches go to the node's name
		case old[node] != nil && old[node].instance.ID == instance.ID:
			r.senders[node] = old[node]
			delete(old, node)
		default:
			r.senders[node] = r.startSender(instance)
		}
	}
	maps.DeleteFunc(r.missedSince, func(_ string, since time.Time) bool { return time.Since(since) > missedRetention })
	for _, l := range old {
		l.cancel()
		r.missedSince[l.instance.ID] = time.Now()
	}
}

// startSender starts the goroutine that sends events to one instance. If the instance has missed events, the first batch reports that.
// The caller holds mu.
func (r *eventFanout) startSender(instance balance.Instance) *instanceSender {
	ctx, cancel := context.WithCancel(context.Background())
	l := &instanceSender{module: r.module, instance: instance, queue: newQueue(r.watcher), cancel: cancel, closing: make(chan struct{})}
	if _, missed := r.missedSince[instance.ID]; missed {
		delete(r.missedSince, instance.ID)
		l.queue.reportLoss(loss{everyone: {}})
	}
	r.running.Go(func() { l.run(ctx) })
	return l
}

// close stops sending to other nodes, and waits for the sending goroutines. They may still send their queued events until ctx ends.
// If confirmsStop is false, the instances will assume a loss.
func (r *eventFanout) close(ctx context.Context, confirmsStop bool) {
	r.mu.Lock()
	r.refreshSenders()
	links := r.senders
	r.senders, r.instancesChanged = nil, nil
	r.mu.Unlock()
	for _, l := range links {
		l.confirmsStop = confirmsStop
		close(l.closing)
		defer context.AfterFunc(ctx, l.cancel)()
	}
	r.running.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, l := range links {
		if _, missed := l.queue.close(); missed {
			r.missedSince[l.instance.ID] = time.Now() // the module's next run notifies the instance
		}
	}
}

package check

import (
	"container/heap"
	"context"
	"crypto/x509"
	"math/rand/v2"
	"sync"
	"time"

	"holon/transport/runtime/wake"
)

// maxConcurrentProbes limits how many instances are probed at once.
const maxConcurrentProbes = 64

// Params configure a Checker.
type Params[K, V comparable] struct {
	// Mine reports whether this node is responsible for probing an instance. It is called before each probe. If it is nil, the node
	// probes all instances.
	Mine func(K) bool
	// Found is called when the health of an instance changes. version identifies the instance's registration, and is the value that
	// was passed to Watch.
	Found func(k K, version V, h Health)
	// Control can forbid a probe to connect to an address, like net.Dialer.Control. It may be nil.
	Control Control
	// Roots are the trusted certificate authorities. If it is nil, the system's are used.
	Roots *x509.CertPool
	// Probe replaces the real probe in tests. It may be nil.
	Probe func(context.Context, Target) error
}

// Checker probes instances periodically, and reports changes of their health. K identifies an instance, and V a version of its
// registration. A Checker is safe for concurrent use.
type Checker[K, V comparable] struct {
	params  Params[K, V]
	mu      sync.Mutex
	targets map[K]*watchedTarget[K, V]
	queue   probeQueue[K, V]
	wakeup  chan struct{}
	slots   chan struct{}
	group   sync.WaitGroup
	cancel  context.CancelFunc
}

// New returns a checker. It probes nothing until Start is called.
func New[K, V comparable](p Params[K, V]) *Checker[K, V] {
	if p.Probe == nil {
		p.Probe = newProber(p.Control, p.Roots).probe
	}
	return &Checker[K, V]{params: p, targets: make(map[K]*watchedTarget[K, V]), wakeup: make(chan struct{}, 1), slots: make(chan struct{}, maxConcurrentProbes)}
}

// Watch starts probing an instance, whose health is initially the given one. A repeated call with the same version and target only
// updates the health, for example with a result from another node.
func (c *Checker[K, V]) Watch(instance K, version V, target Target, health Health) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.targets[instance]
	if t != nil && t.version == version && t.Target == target {
		if t.health != health {
			t.health, t.successes, t.failures = health, 0, 0
		}
		return
	}
	c.forget(instance)
	t = &watchedTarget[K, V]{Target: target, key: instance, version: version, health: health}
	t.due = time.Now().Add(rand.N(min(t.Every, 2*time.Second))) // early, because the health may be unknown until the first probe
	c.targets[instance] = t
	heap.Push(&c.queue, t)
	wake.Notify(c.wakeup)
}

// Forget stops probing an instance.
func (c *Checker[K, V]) Forget(instance K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forget(instance)
}

func (c *Checker[K, V]) forget(instance K) {
	t := c.targets[instance]
	if t == nil {
		return
	}
	delete(c.targets, instance)
	if t.heapIndex >= 0 {
		heap.Remove(&c.queue, t.heapIndex)
	}
}

// Start starts probing in the background. Probing continues until Stop is called, even if ctx ends.
func (c *Checker[K, V]) Start(ctx context.Context) {
	ctx, c.cancel = context.WithCancel(context.WithoutCancel(ctx))
	c.group.Go(func() { c.run(ctx) })
}

// Stop cancels the running probes and waits for them.
func (c *Checker[K, V]) Stop() {
	if c.cancel != nil { // nil if Start was never called
		c.cancel()
	}
	c.group.Wait()
}

// run starts each probe when it is due, with at most maxConcurrentProbes at once.
func (c *Checker[K, V]) run(ctx context.Context) {
	for {
		t, delay := c.popDueTarget()
		if t == nil {
			select {
			case <-ctx.Done():
				return
			case <-c.wakeup:
			case <-time.After(delay):
			}
			continue
		}
		select {
		case <-ctx.Done():
			return
		case c.slots <- struct{}{}:
		}
		c.group.Go(func() {
			defer func() { <-c.slots }()
			c.probe(ctx, t)
		})
	}
}

// idleSleep is how long run sleeps if no target is queued. Watch wakes it earlier.
const idleSleep = time.Minute

// popDueTarget removes and returns the target that is due. If none is due, it returns nil and the time to wait.
func (c *Checker[K, V]) popDueTarget() (*watchedTarget[K, V], time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.queue) == 0 {
		return nil, idleSleep
	}
	if delay := time.Until(c.queue[0].due); delay > 0 {
		return nil, delay
	}
	return heap.Pop(&c.queue).(*watchedTarget[K, V]), 0
}

// probe probes a target if this node is responsible for it, and queues the target for its next probe.
func (c *Checker[K, V]) probe(ctx context.Context, t *watchedTarget[K, V]) {
	var err error
	mine := c.params.Mine == nil || c.params.Mine(t.key)
	if mine {
		err = c.params.Probe(ctx, t.Target)
	}
	c.mu.Lock()
	if c.targets[t.key] != t {
		c.mu.Unlock()
		return
	}
	changed := mine && ctx.Err() == nil && t.recordResult(err, time.Now())
	health := t.health
	t.due = time.Now().Add(t.Every*9/10 + rand.N(t.Every/5))
	heap.Push(&c.queue, t)
	c.mu.Unlock()
	wake.Notify(c.wakeup)
	if changed {
		c.params.Found(t.key, t.version, health)
	}
}

// watchedTarget is a target with its health and its place in the schedule.
type watchedTarget[K, V comparable] struct {
	Target
	key     K
	version V
	health  Health
	// successes and failures count consecutive results.
	successes, failures int
	// due is the time of the next probe. heapIndex is the position in the queue, or -1 while the target is being probed.
	due       time.Time
	heapIndex int
}

// recordResult applies the result of a probe, and reports whether the health has changed. An instance of unknown health passes after
// one success, so that a new instance is usable without waiting for several probes.
func (t *watchedTarget[K, V]) recordResult(err error, now time.Time) bool {
	previous := t.health
	if err == nil {
		t.successes, t.failures = t.successes+1, 0
		if t.health.Status == Unknown || t.successes >= t.Rise {
			t.health = Health{Status: Passing, Since: t.health.Since}
		}
	} else {
		t.successes, t.failures = 0, t.failures+1
		if t.health.Status == Failing || t.failures >= t.Fall {
			t.health = Health{Status: Failing, Reason: err.Error(), Since: t.health.Since}
		}
	}
	if t.health.Status != previous.Status {
		t.health.Since = now.UTC().Round(0)
	}
	return t.health != previous
}

// probeQueue is a heap of targets, with the one that is due first on top.
type probeQueue[K, V comparable] []*watchedTarget[K, V]

func (q probeQueue[K, V]) Len() int { return len(q) }

func (q probeQueue[K, V]) Less(i, j int) bool { return q[i].due.Before(q[j].due) }

func (q probeQueue[K, V]) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].heapIndex, q[j].heapIndex = i, j
}

// Push appends a target to the queue. Only package heap calls it.
func (q *probeQueue[K, V]) Push(x any) {
	t := x.(*watchedTarget[K, V])
	t.heapIndex = len(*q)
	*q = append(*q, t)
}

// Pop removes and returns the last target of the queue. Only package heap calls it.
func (q *probeQueue[K, V]) Pop() any {
	old := *q
	t := old[len(old)-1]
	old[len(old)-1] = nil
	*q = old[:len(old)-1]
	t.heapIndex = -1
	return t
}

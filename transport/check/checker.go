package check

import (
	"container/heap"
	"context"
	"crypto/x509"
	"math/rand/v2"
	"sync"
	"time"

	"holon/transport/wake"
)

// maxConcurrentProbes is how many instances are asked at the same time.
const maxConcurrentProbes = 64

// Params are what a checker needs.
type Params[K, V comparable] struct {
	// Mine reports whether an instance is this node's to ask. It is asked before each check; nil is always.
	Mine func(K) bool
	// Found is told when an instance's health is another one, and of which version of the instance that is.
	Found func(k K, version V, h Health)
	// Control may refuse addresses; it may be nil.
	Control Control
	// Roots are the authorities whose certificates are good; nil is those of the system.
	Roots *x509.CertPool
	// Probe is for tests; nil asks for real.
	Probe func(context.Context, Target) error
}

// Checker asks instances while it runs. K names an instance, V the version in which it is to be asked. It is safe for concurrent use.
type Checker[K, V comparable] struct {
	params  Params[K, V]
	mu      sync.Mutex
	targets map[K]*watchedTarget[K, V]
	queue   dueQueue[K, V]
	wakeup  chan struct{}
	slots   chan struct{}
	group   sync.WaitGroup
	cancel  context.CancelFunc
}

// New returns a checker that asks nobody until Start.
func New[K, V comparable](p Params[K, V]) *Checker[K, V] {
	if p.Probe == nil {
		p.Probe = newProber(p.Control, p.Roots).probe
	}
	if p.Mine == nil {
		p.Mine = func(K) bool { return true }
	}
	return &Checker[K, V]{params: p, targets: make(map[K]*watchedTarget[K, V]), wakeup: make(chan struct{}, 1), slots: make(chan struct{}, maxConcurrentProbes)}
}

// Watch has an instance asked, or says how it is now as others found where that version of it is asked already.
func (c *Checker[K, V]) Watch(k K, version V, target Target, h Health) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.targets[k]
	if t != nil && t.version == version && t.Target == target {
		if t.health != h {
			t.health, t.successes, t.failures = h, 0, 0
		}
		return
	}
	c.forget(k)
	t = &watchedTarget[K, V]{Target: target, key: k, version: version, health: h}
	t.due = time.Now().Add(rand.N(min(t.Every, 2*time.Second))) // soon: until then nobody knows
	c.targets[k] = t
	heap.Push(&c.queue, t)
	wake.Notify(c.wakeup)
}

// Forget ends that an instance is asked.
func (c *Checker[K, V]) Forget(k K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forget(k)
}

func (c *Checker[K, V]) forget(k K) {
	t := c.targets[k]
	if t == nil {
		return
	}
	delete(c.targets, k)
	if t.heapIndex >= 0 {
		heap.Remove(&c.queue, t.heapIndex)
	}
}

// Start begins to ask. Stop ends it.
func (c *Checker[K, V]) Start(ctx context.Context) {
	ctx, c.cancel = context.WithCancel(context.WithoutCancel(ctx))
	c.group.Go(func() { c.run(ctx) })
}

// Stop returns when nobody is being asked any more.
func (c *Checker[K, V]) Stop() {
	if c.cancel != nil { // else it was never started
		c.cancel()
	}
	c.group.Wait()
}

func (c *Checker[K, V]) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		t, delay := c.nextDue()
		if t == nil {
			timer.Reset(delay)
			select {
			case <-ctx.Done():
				return
			case <-c.wakeup:
			case <-timer.C:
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

// idleSleep is how long a checker without targets rests.
const idleSleep = time.Minute

// nextDue takes the target that is due, or says for how long there is none.
func (c *Checker[K, V]) nextDue() (*watchedTarget[K, V], time.Duration) {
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

// probe asks a target, where it is this node's part, and puts it back.
func (c *Checker[K, V]) probe(ctx context.Context, t *watchedTarget[K, V]) {
	var err error
	mine := c.params.Mine(t.key)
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

// watchedTarget is a target that is asked now and then.
type watchedTarget[K, V comparable] struct {
	Target
	key     K
	version V
	health  Health
	// successes and bad count answers in a row.
	successes, failures int
	// due is when it is asked next; at is its place in the queue, -1 while it is being asked.
	due       time.Time
	heapIndex int
}

// recordResult takes what a check found, and reports whether its health is another one now. The first good answer is enough for one
// that nobody had asked: it would get no requests until then, or get them in vain.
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

// dueQueue has targets in the order in which they are due, for container/heap.
type dueQueue[K, V comparable] []*watchedTarget[K, V]

func (q dueQueue[K, V]) Len() int { return len(q) }

func (q dueQueue[K, V]) Less(i, j int) bool { return q[i].due.Before(q[j].due) }

func (q dueQueue[K, V]) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].heapIndex, q[j].heapIndex = i, j
}

// Push is of heap.Interface.
func (q *dueQueue[K, V]) Push(x any) {
	t := x.(*watchedTarget[K, V])
	t.heapIndex = len(*q)
	*q = append(*q, t)
}

// Pop is of heap.Interface.
func (q *dueQueue[K, V]) Pop() any {
	old := *q
	t := old[len(old)-1]
	old[len(old)-1] = nil
	*q = old[:len(old)-1]
	t.heapIndex = -1
	return t
}

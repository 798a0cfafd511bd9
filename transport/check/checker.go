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

// atOnce is how many instances are asked at the same time.
const atOnce = 64

// Params are what a checker needs.
type Params[K, V comparable] struct {
	// Mine reports whether an instance is this node's to ask. It is asked before each check; nil is always.
	Mine func(K) bool
	// Found is told when an instance's health is another one, and of which version of the instance that is.
	Found func(k K, of V, h Health)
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
	targets map[K]*watched[K, V]
	queue   queue[K, V]
	woken   chan struct{}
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
	return &Checker[K, V]{params: p, targets: make(map[K]*watched[K, V]), woken: make(chan struct{}, 1), slots: make(chan struct{}, atOnce)}
}

// Watch has an instance asked, or says how it is now as others found where that version of it is asked already.
func (c *Checker[K, V]) Watch(k K, of V, target Target, h Health) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.targets[k]
	if t != nil && t.of == of && t.Target == target {
		if t.health != h {
			t.health, t.good, t.bad = h, 0, 0
		}
		return
	}
	c.forget(k)
	t = &watched[K, V]{Target: target, key: k, of: of, health: h}
	t.due = time.Now().Add(rand.N(min(t.Every, 2*time.Second))) // soon: until then nobody knows
	c.targets[k] = t
	heap.Push(&c.queue, t)
	wake.Notify(c.woken)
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
	if t.at >= 0 {
		heap.Remove(&c.queue, t.at)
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
		t, rest := c.next()
		if t == nil {
			timer.Reset(rest)
			select {
			case <-ctx.Done():
				return
			case <-c.woken:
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
			c.ask(ctx, t)
		})
	}
}

// idle is how long a checker without targets rests.
const idle = time.Minute

// next takes the target that is due, or says for how long there is none.
func (c *Checker[K, V]) next() (*watched[K, V], time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.queue) == 0 {
		return nil, idle
	}
	if rest := time.Until(c.queue[0].due); rest > 0 {
		return nil, rest
	}
	return heap.Pop(&c.queue).(*watched[K, V]), 0
}

// ask asks a target, where it is this node's part, and puts it back.
func (c *Checker[K, V]) ask(ctx context.Context, t *watched[K, V]) {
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
	changed := mine && ctx.Err() == nil && t.found(err, time.Now())
	health := t.health
	t.due = time.Now().Add(t.Every*9/10 + rand.N(t.Every/5))
	heap.Push(&c.queue, t)
	c.mu.Unlock()
	wake.Notify(c.woken)
	if changed {
		c.params.Found(t.key, t.of, health)
	}
}

// watched is a target that is asked now and then.
type watched[K, V comparable] struct {
	Target
	key    K
	of     V
	health Health
	// good and bad count answers in a row.
	good, bad int
	// due is when it is asked next; at is its place in the queue, -1 while it is being asked.
	due time.Time
	at  int
}

// found takes what a check found, and reports whether its health is another one now. The first good answer is enough for one
// that nobody had asked: it would get no requests until then, or get them in vain.
func (t *watched[K, V]) found(err error, now time.Time) bool {
	was := t.health
	if err == nil {
		t.good, t.bad = t.good+1, 0
		if t.health.Status == Unknown || t.good >= t.Rise {
			t.health = Health{Status: Passing, Since: t.health.Since}
		}
	} else {
		t.good, t.bad = 0, t.bad+1
		if t.health.Status == Failing || t.bad >= t.Fall {
			t.health = Health{Status: Failing, Reason: err.Error(), Since: t.health.Since}
		}
	}
	if t.health.Status != was.Status {
		t.health.Since = now.UTC().Round(0)
	}
	return t.health != was
}

// queue has targets in the order in which they are due, for container/heap.
type queue[K, V comparable] []*watched[K, V]

func (q queue[K, V]) Len() int { return len(q) }

func (q queue[K, V]) Less(i, j int) bool { return q[i].due.Before(q[j].due) }

func (q queue[K, V]) Swap(i, j int) { q[i], q[j] = q[j], q[i]; q[i].at, q[j].at = i, j }

// Push is of heap.Interface.
func (q *queue[K, V]) Push(x any) {
	t := x.(*watched[K, V])
	t.at = len(*q)
	*q = append(*q, t)
}

// Pop is of heap.Interface.
func (q *queue[K, V]) Pop() any {
	old := *q
	t := old[len(old)-1]
	old[len(old)-1] = nil
	*q = old[:len(old)-1]
	t.at = -1
	return t
}

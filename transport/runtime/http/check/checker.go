package check

import (
	"context"
	"crypto/x509"
	"math/rand/v2"
	"sync"
	"time"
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
	params Params[K, V]
	slots  chan struct{}
	probes sync.WaitGroup

	mu      sync.Mutex
	targets map[K]*watchedTarget[K, V]
	// ctx is nil before Start, and is cancelled by Stop.
	ctx    context.Context
	cancel context.CancelFunc
}

// New returns a checker. It probes nothing until Start is called.
func New[K, V comparable](p Params[K, V]) *Checker[K, V] {
	if p.Probe == nil {
		p.Probe = newProber(p.Control, p.Roots).probe
	}
	return &Checker[K, V]{params: p, targets: make(map[K]*watchedTarget[K, V]), slots: make(chan struct{}, maxConcurrentProbes)}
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
	c.targets[instance] = t
	if c.isRunning() {
		c.scheduleFirstProbe(t)
	}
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
	if t.timer != nil {
		t.timer.Stop()
	}
}

// Start starts probing in the background. Probing continues until Stop is called, even if ctx ends.
func (c *Checker[K, V]) Start(ctx context.Context) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ctx, c.cancel = context.WithCancel(context.WithoutCancel(ctx))
	for _, t := range c.targets {
		c.scheduleFirstProbe(t)
	}
}

// Stop cancels the running probes and waits for them.
func (c *Checker[K, V]) Stop() {
	c.mu.Lock()
	if c.isRunning() {
		c.cancel()
		for _, t := range c.targets {
			t.timer.Stop()
		}
	}
	c.mu.Unlock()
	c.probes.Wait()
}

// isRunning reports whether the checker is between Start and Stop. The caller holds c.mu.
func (c *Checker[K, V]) isRunning() bool { return c.ctx != nil && c.ctx.Err() == nil }

// scheduleFirstProbe starts a target's timer. The probe comes early, because the health may be unknown until then. The caller holds c.mu.
func (c *Checker[K, V]) scheduleFirstProbe(t *watchedTarget[K, V]) {
	ctx := c.ctx
	t.timer = time.AfterFunc(rand.N(min(t.Every, 2*time.Second)), func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if ctx.Err() == nil {
			c.probes.Go(func() { c.probe(ctx, t) })
		}
	})
}

// probe waits for a free slot, probes a target if this node is responsible for it, and schedules the target's next probe.
func (c *Checker[K, V]) probe(ctx context.Context, t *watchedTarget[K, V]) {
	select {
	case <-ctx.Done():
		return
	case c.slots <- struct{}{}:
	}
	defer func() { <-c.slots }()
	if !c.isWatched(t) {
		return
	}
	var err error
	mine := c.params.Mine == nil || c.params.Mine(t.key)
	if mine {
		err = c.params.Probe(ctx, t.Target)
	}
	c.mu.Lock()
	if c.targets[t.key] != t || ctx.Err() != nil {
		c.mu.Unlock()
		return
	}
	changed := mine && t.recordResult(err, time.Now())
	health := t.health
	t.timer.Reset(t.Every*9/10 + rand.N(t.Every/5))
	c.mu.Unlock()
	if changed {
		c.params.Found(t.key, t.version, health)
	}
}

// isWatched reports whether a target has been neither forgotten nor replaced.
func (c *Checker[K, V]) isWatched(t *watchedTarget[K, V]) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.targets[t.key] == t
}

// watchedTarget is a target with its health and its schedule.
type watchedTarget[K, V comparable] struct {
	Target
	key     K
	version V
	health  Health
	// successes and failures count consecutive results.
	successes, failures int
	// timer starts the next probe. It is nil until the checker runs.
	timer *time.Timer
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

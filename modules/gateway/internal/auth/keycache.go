package auth

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/status"
	"holon/transport/wake"
)

// unknownEvery is how often, at the most, an unknown key id makes a ring ask again: such ids are free to invent.
const unknownEvery = 30 * time.Second

// errStopped is what those get who wait for an answer of somebody who asks no more.
var errStopped = errors.New("nobody asks any more: the gateway is stopping")

// habits are in what rings differ.
type habits struct {
	ask     func(context.Context) (keyset, error)
	every   time.Duration // from one question to the next; asking sooner is up to jitter
	jitter  bool          // nodes that started together are not to ask together
	timeout time.Duration // of a question
	// again is when a question that failed is asked again.
	again wake.Backoff
	// eager lets whoever brings a token to an empty ring make it ask, however often.
	eager bool
	// keep is how long an answer is good while no other comes, 0 for ever.
	keep time.Duration
	// loud has failures logged for the operator.
	loud bool
	// empty is what those get whose token cannot be checked.
	empty *status.Error
}

// ring holds the public keys of an issuer. It asks for them at start and from time to time, and keeps the last answer on
// a shelf, so that tokens are still recognised while nobody answers.
//
// One goroutine asks, between Start and Stop; whoever needs an answer waits for it as long as the own request lasts.
type ring struct {
	habits
	shelf shelf
	log   *slog.Logger
	now   func() time.Time

	set atomic.Pointer[keyset]
	// answered is closed when the issuer has sent keys for the first time since the start.
	answered chan struct{}
	// fetchNow tells the goroutine that somebody waits.
	fetchNow chan struct{}
	// kept says that the shelf has the keys, and keptAt as of when; they belong to the goroutine.
	kept   bool
	keptAt time.Time

	// mu guards what follows up to the next comment.
	mu sync.Mutex
	// asked is true from the request for a fetch until the end of that fetch.
	asked bool
	// fetched wakes the waiting requests when a fetch has ended, and lastErr is that fetch's error.
	fetched     wake.Signal
	lastErr     error
	lastUnknown time.Time

	cancel context.CancelFunc
	done   chan struct{}
}

// newRing returns a ring that is empty until Start.
func newRing(h habits, s shelf, log *slog.Logger, now func() time.Time) *ring {
	return &ring{
		habits: h, shelf: s, log: log, now: now,
		answered: make(chan struct{}), fetchNow: make(chan struct{}, 1), done: make(chan struct{}),
	}
}

// start reads the keys of the last run and begins to ask for new ones in the background. A shelf that cannot be read is
// as good as an empty one.
func (r *ring) start(ctx context.Context) {
	if s, err := r.shelf.read(); err != nil {
		r.log.Warn("kept keys not read, asking for them anew", "err", err)
	} else if len(s.keys) > 0 {
		r.set.Store(&s)
		r.kept, r.keptAt = true, s.asked
	}
	ctx, r.cancel = context.WithCancel(context.WithoutCancel(ctx))
	go r.run(ctx)
}

// stop ends the asking, in the middle of a question too.
func (r *ring) stop() {
	r.cancel()
	<-r.done
}

// key returns the key of an id. Without any keys it answers Unavailable; an id that is unknown even after asking is
// Unauthenticated.
func (r *ring) key(ctx context.Context, id string) (*key, error) {
	if k, ok := r.held()[id]; ok {
		return k, nil
	}
	_, err := r.askForMore(ctx)
	held := r.held()
	if k, ok := held[id]; ok {
		return k, nil
	}
	if len(held) == 0 {
		return nil, r.empty.WithCause(err)
	}
	if err != nil {
		r.log.DebugContext(ctx, "keys not refreshed for an unknown key id", "err", err)
	}
	return nil, status.New(status.Unauthenticated, "invalid_token", "the token is signed by an unknown key").
		WithCause(fmt.Errorf("its kid is %.40q, and there are %.200q", id, slices.Sorted(maps.Keys(held))))
}

// only returns the id of the one key that fits an algorithm, for tokens that name none.
func (r *ring) only(ctx context.Context, alg string) (string, error) {
	var err error
	fitting := r.fitting(alg)
	if len(fitting) == 0 {
		_, err = r.askForMore(ctx)
		fitting = r.fitting(alg)
	}
	switch {
	case len(fitting) == 1:
		return fitting[0], nil
	case len(r.held()) == 0:
		return "", r.empty.WithCause(err)
	default:
		return "", invalid("the token names no key, and its issuer has %d that it may be signed by", len(fitting))
	}
}

func (r *ring) fitting(alg string) (ids []string) {
	for id, k := range r.held() {
		if k.fits(alg) {
			ids = append(ids, id)
		}
	}
	return ids
}

// renewed reports whether an issuer that does not name its keys has another one by now in the place of this.
func (r *ring) renewed(ctx context.Context, id string, k *key) bool {
	fetched, _ := r.askForMore(ctx)
	return fetched && !r.holds(id, k, r.now())
}

// holds reports whether this very key is good now under the id, without asking.
func (r *ring) holds(id string, k *key, now time.Time) bool {
	s := r.set.Load()
	return s != nil && s.keys[id] == k && !r.tooOld(s, now)
}

// held are the keys that are good now.
func (r *ring) held() map[string]*key {
	s := r.set.Load()
	if s == nil || r.tooOld(s, r.now()) {
		return nil
	}
	return s.keys
}

func (r *ring) tooOld(s *keyset, now time.Time) bool { return r.keep > 0 && now.Sub(s.asked) > r.keep }

// pause is how long the goroutine waits before it asks by itself.
func (r *ring) pause(failures int) time.Duration {
	d := r.every
	if failures > 0 {
		d = min(d, r.again.Delay(failures-1))
	}
	if r.jitter {
		d -= rand.N(d/10 + 1)
	}
	return d
}

// stampEvery is how far the time on a shelf may lag behind that of the last answer, where an answer's age matters.
const stampEvery = time.Minute

// run is the ring's goroutine.
func (r *ring) run(ctx context.Context) {
	defer close(r.done)
	for failures := 0; ; {
		r.begin()
		err := r.refresh(ctx)
		r.settle(err)
		failures = r.report(ctx, err, failures)
		select {
		case <-ctx.Done():
			return
		case <-r.fetchNow:
		case <-time.After(r.pause(failures)):
		}
	}
}

// report counts failures in a row. Only the first and the last are news.
func (r *ring) report(ctx context.Context, err error, failures int) int {
	switch {
	case ctx.Err() != nil:
	case err != nil && failures == 0 && r.loud:
		r.log.Warn("keys not refreshed", "err", err)
	case err != nil:
		r.log.Debug("keys not refreshed", "err", err)
	case failures > 0 && r.loud:
		r.log.Info("keys refreshed again")
	}
	if err != nil {
		return failures + 1
	}
	return 0
}

// askForMore waits for the running fetch, or starts one, because a token needs a key that is not cached. It reports whether a fetch
// has succeeded. Anybody can invent key IDs, so it starts at most one fetch per unknownEvery, and otherwise returns at once.
func (r *ring) askForMore(ctx context.Context) (fetched bool, err error) {
	unlimited := r.eager && len(r.held()) == 0
	r.mu.Lock()
	if !r.asked && !unlimited {
		now := r.now()
		if now.Sub(r.lastUnknown) < unknownEvery {
			r.mu.Unlock()
			return false, nil
		}
		r.lastUnknown = now
	}
	if !r.asked {
		r.asked = true
		wake.Notify(r.fetchNow)
	}
	ended := r.fetched.Next()
	r.mu.Unlock()
	select {
	case <-ended:
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.lastErr == nil, r.lastErr
	case <-r.done:
		return false, errStopped
	case <-ctx.Done():
		return false, ctx.Err()
	}
}

// begin makes the question that follows the one that everybody waits for.
func (r *ring) begin() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.asked = true
	select {
	case <-r.fetchNow:
	default:
	}
}

// settle hands the answer to those who wait and makes room for the next.
func (r *ring) settle(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.asked, r.lastErr = false, err
	r.fetched.Send()
}

// refresh asks for the keys. Who is asked is foreign to this package, and a panic there must not end the process.
func (r *ring) refresh(ctx context.Context) error {
	asked := r.now()
	s, err := callSafely(ctx, r.timeout, r.ask)
	if err != nil {
		return err
	}
	s.asked = asked
	r.take(s)
	return nil
}

// take puts new keys into use, then on the shelf. That they could not be kept is no reason not to use them; keeping them
// is tried again with the next answer.
func (r *ring) take(s keyset) {
	next, same := s.after(r.set.Load())
	if !same {
		r.kept = false
		if r.loud {
			r.log.Info("keys taken", "keys", len(next.keys), "skipped", next.skipped)
		}
	}
	if !closed(r.answered) {
		close(r.answered) // first: whoever finds a key of this answer sees that
	}
	r.set.Store(next)
	if r.kept && (r.keep == 0 || next.asked.Sub(r.keptAt) < stampEvery) {
		return
	}
	if err := r.shelf.write(*next); err != nil {
		r.log.Warn("could not save the keys", "err", err)
		return
	}
	r.kept, r.keptAt = true, next.asked
}

// keyset is an answer to the question for an issuer's keys.
type keyset struct {
	keys map[string]*key
	// asked is when the question was put: a key taken back since then may still be among them.
	asked time.Time
	// skipped is how many keys were of no use.
	skipped int
	// raw is the answer as it came, for a shelf that keeps that.
	raw []byte
}

// after returns the set as it follows another, and whether it has the same keys. A key that is in both stays the very
// same one, by which tokens that were checked know it again.
func (s keyset) after(old *keyset) (next *keyset, same bool) {
	if old == nil {
		return &s, false
	}
	keys := maps.Clone(s.keys)
	same = len(keys) == len(old.keys)
	for id, k := range keys {
		if before, ok := old.keys[id]; ok && before.equal(k) {
			keys[id] = before
		} else {
			same = false
		}
	}
	s.keys = keys
	return &s, same
}

// shelf is where a ring keeps its last good answer between starts.
type shelf interface {
	// read returns an empty set where nothing was kept.
	read() (keyset, error)
	// write replaces what was kept in one step.
	write(s keyset) error
}

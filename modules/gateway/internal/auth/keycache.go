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

// unknownKeyFetchInterval is how often, at the most, an unknown key id makes a ring ask again: such ids are free to invent.
const unknownKeyFetchInterval = 30 * time.Second

// errStopped is what those get who wait for an answer of somebody who asks no more.
var errStopped = errors.New("the gateway is stopping")

// maxSavedTimeLag is how far the time on a shelf may lag behind that of the last answer, where an answer's age matters.
const maxSavedTimeLag = time.Minute

// keySet is an answer to the question for an issuer's keys.
type keySet struct {
	keys map[string]*publicKey
	// fetchedAt is when the question was put: a key taken back since then may still be among them.
	fetchedAt time.Time
	// skipped is how many keys were of no use.
	skipped int
	// raw is the answer as it came, for a shelf that keeps that.
	raw []byte
}

// reuseKeysOf returns the set as it follows another, and whether it has the same keys. A key that is in both stays the very
// same one, by which tokens that were checked know it again.
func (s keySet) reuseKeysOf(old *keySet) (next *keySet, same bool) {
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

// keyStore is where a ring keeps its last good answer between starts.
type keyStore interface {
	// read returns an empty set where nothing was kept.
	read() (keySet, error)
	// write replaces what was kept in one step.
	write(s keySet) error
}

// fetchPolicy are in what rings differ.
type fetchPolicy struct {
	fetch    func(context.Context) (keySet, error)
	interval time.Duration // from one question to the next; asking sooner is up to jitter
	jitter   bool          // nodes that started together are not to ask together
	timeout  time.Duration // of a question
	// backoff is when a question that failed is asked again.
	backoff wake.Backoff
	// alwaysFetchWhenEmpty lets whoever brings a token to an empty ring make it ask, however often.
	alwaysFetchWhenEmpty bool
	// maxAge is how long an answer is good while no other comes, 0 for ever.
	maxAge time.Duration
	// verbose has failures logged for the operator.
	verbose bool
	// errNoKeys is what those get whose token cannot be checked.
	errNoKeys *status.Error
}

// keyCache holds the public keys of an issuer. It asks for them at start and from time to time, and keeps the last answer on
// a shelf, so that tokens are still recognised while nobody answers.
//
// One goroutine asks, between Start and Stop; whoever needs an answer waits for it as long as the own request lasts.
type keyCache struct {
	fetchPolicy
	store keyStore
	log   *slog.Logger
	now   func() time.Time

	set atomic.Pointer[keySet]
	// fetchedOnce is closed when the issuer has sent keys for the first time since the start.
	fetchedOnce chan struct{}
	// fetchNow tells the goroutine that somebody waits.
	fetchNow chan struct{}
	// saved says that the shelf has the keys, and savedAt as of when; they belong to the goroutine.
	saved   bool
	savedAt time.Time

	// mu guards what follows up to the next comment.
	mu sync.Mutex
	// fetching is true from the request for a fetch until the end of that fetch.
	fetching bool
	// fetched wakes the waiting requests when a fetch has ended, and lastErr is that fetch's error.
	fetched             wake.Signal
	lastErr             error
	lastUnknownKeyFetch time.Time

	cancel context.CancelFunc
	done   chan struct{}
}

// newKeyCache returns a ring that is empty until Start.
func newKeyCache(h fetchPolicy, s keyStore, log *slog.Logger, now func() time.Time) *keyCache {
	return &keyCache{
		fetchPolicy: h, store: s, log: log, now: now,
		fetchedOnce: make(chan struct{}), fetchNow: make(chan struct{}, 1), done: make(chan struct{}),
	}
}

// start reads the keys of the last run and begins to ask for new ones in the background. A shelf that cannot be read is
// as good as an empty one.
func (c *keyCache) start(ctx context.Context) {
	if s, err := c.store.read(); err != nil {
		c.log.Warn("could not read the saved keys, fetching them again", "err", err)
	} else if len(s.keys) > 0 {
		c.set.Store(&s)
		c.saved, c.savedAt = true, s.fetchedAt
	}
	ctx, c.cancel = context.WithCancel(context.WithoutCancel(ctx))
	go c.run(ctx)
}

// stop ends the asking, in the middle of a question too.
func (c *keyCache) stop() {
	c.cancel()
	<-c.done
}

// keyByID returns the key of an id. Without any keys it answers Unavailable; an id that is unknown even after asking is
// Unauthenticated.
func (c *keyCache) keyByID(ctx context.Context, id string) (*publicKey, error) {
	if k, ok := c.currentKeys()[id]; ok {
		return k, nil
	}
	_, err := c.fetchForMissingKey(ctx)
	keys := c.currentKeys()
	if k, ok := keys[id]; ok {
		return k, nil
	}
	if len(keys) == 0 {
		return nil, c.errNoKeys.WithCause(err)
	}
	if err != nil {
		c.log.DebugContext(ctx, "keys not refreshed for an unknown key id", "err", err)
	}
	return nil, status.New(status.Unauthenticated, "invalid_token", "the token is signed by an unknown key").
		WithCause(fmt.Errorf("its kid is %.40q, and the known keys are %.200q", id, slices.Sorted(maps.Keys(keys))))
}

// soleKeyID returns the id of the one key that fits an algorithm, for tokens that name none.
func (c *keyCache) soleKeyID(ctx context.Context, alg string) (string, error) {
	var err error
	ids := c.keyIDsFor(alg)
	if len(ids) == 0 {
		_, err = c.fetchForMissingKey(ctx)
		ids = c.keyIDsFor(alg)
	}
	switch {
	case len(ids) == 1:
		return ids[0], nil
	case len(c.currentKeys()) == 0:
		return "", c.errNoKeys.WithCause(err)
	default:
		return "", invalidToken("the token names no key, and its issuer has %d that it may be signed by", len(ids))
	}
}

func (c *keyCache) keyIDsFor(alg string) (ids []string) {
	for id, k := range c.currentKeys() {
		if k.allowsAlgorithm(alg) {
			ids = append(ids, id)
		}
	}
	return ids
}

// keyWasReplaced reports whether an issuer that does not name its keys has another one by now in the place of this.
func (c *keyCache) keyWasReplaced(ctx context.Context, id string, k *publicKey) bool {
	fetched, _ := c.fetchForMissingKey(ctx)
	return fetched && !c.hasKey(id, k, c.now())
}

// hasKey reports whether this very key is good now under the id, without asking.
func (c *keyCache) hasKey(id string, k *publicKey, now time.Time) bool {
	s := c.set.Load()
	return s != nil && s.keys[id] == k && !c.expired(s, now)
}

// currentKeys are the keys that are good now.
func (c *keyCache) currentKeys() map[string]*publicKey {
	s := c.set.Load()
	if s == nil || c.expired(s, c.now()) {
		return nil
	}
	return s.keys
}

func (c *keyCache) expired(s *keySet, now time.Time) bool {
	return c.maxAge > 0 && now.Sub(s.fetchedAt) > c.maxAge
}

// fetchForMissingKey waits for the running fetch, or starts one, because a token needs a key that is not cached. It reports whether a fetch
// has succeeded. Anybody can invent key IDs, so it starts at most one fetch per unknownKeyFetchInterval, and otherwise returns at once.
func (c *keyCache) fetchForMissingKey(ctx context.Context) (fetched bool, err error) {
	unlimited := c.alwaysFetchWhenEmpty && len(c.currentKeys()) == 0
	c.mu.Lock()
	if !c.fetching && !unlimited {
		now := c.now()
		if now.Sub(c.lastUnknownKeyFetch) < unknownKeyFetchInterval {
			c.mu.Unlock()
			return false, nil
		}
		c.lastUnknownKeyFetch = now
	}
	if !c.fetching {
		c.fetching = true
		wake.Notify(c.fetchNow)
	}
	ended := c.fetched.Next()
	c.mu.Unlock()
	select {
	case <-ended:
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.lastErr == nil, c.lastErr
	case <-c.done:
		return false, errStopped
	case <-ctx.Done():
		return false, ctx.Err()
	}
}

// run is the ring's goroutine.
func (c *keyCache) run(ctx context.Context) {
	defer close(c.done)
	for failures := 0; ; {
		c.beginFetch()
		err := c.refresh(ctx)
		c.endFetch(err)
		failures = c.logResult(ctx, err, failures)
		select {
		case <-ctx.Done():
			return
		case <-c.fetchNow:
		case <-time.After(c.nextFetchDelay(failures)):
		}
	}
}

// beginFetch makes the question that follows the one that everybody waits for.
func (c *keyCache) beginFetch() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fetching = true
	select {
	case <-c.fetchNow:
	default:
	}
}

// refresh asks for the keys. Who is asked is foreign to this package, and a panic there must not end the process.
func (c *keyCache) refresh(ctx context.Context) error {
	fetchedAt := c.now()
	s, err := callSafely(ctx, c.timeout, c.fetch)
	if err != nil {
		return err
	}
	s.fetchedAt = fetchedAt
	c.useAndSave(s)
	return nil
}

// useAndSave puts new keys into use, then on the shelf. That they could not be kept is no reason not to use them; keeping them
// is tried again with the next answer.
func (c *keyCache) useAndSave(s keySet) {
	next, same := s.reuseKeysOf(c.set.Load())
	if !same {
		c.saved = false
		if c.verbose {
			c.log.Info("new keys in use", "keys", len(next.keys), "skipped", next.skipped)
		}
	}
	if !isClosed(c.fetchedOnce) {
		close(c.fetchedOnce) // first: whoever finds a key of this answer sees that
	}
	c.set.Store(next)
	if c.saved && (c.maxAge == 0 || next.fetchedAt.Sub(c.savedAt) < maxSavedTimeLag) {
		return
	}
	if err := c.store.write(*next); err != nil {
		c.log.Warn("could not save the keys", "err", err)
		return
	}
	c.saved, c.savedAt = true, next.fetchedAt
}

// endFetch hands the answer to those who wait and makes room for the next.
func (c *keyCache) endFetch(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fetching, c.lastErr = false, err
	c.fetched.Send()
}

// logResult counts failures in a row. Only the first and the last are news.
func (c *keyCache) logResult(ctx context.Context, err error, failures int) int {
	switch {
	case ctx.Err() != nil:
	case err != nil && failures == 0 && c.verbose:
		c.log.Warn("keys not refreshed", "err", err)
	case err != nil:
		c.log.Debug("keys not refreshed", "err", err)
	case failures > 0 && c.verbose:
		c.log.Info("keys refreshed again")
	}
	if err != nil {
		return failures + 1
	}
	return 0
}

// nextFetchDelay is how long the goroutine waits before it asks by itself.
func (c *keyCache) nextFetchDelay(failures int) time.Duration {
	d := c.interval
	if failures > 0 {
		d = min(d, c.backoff.Delay(failures-1))
	}
	if c.jitter {
		d -= rand.N(d/10 + 1)
	}
	return d
}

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

	"holon/transport/runtime/wake"
	"holon/transport/status"
)

// unknownKeyFetchInterval is the minimum time between two fetches that are caused by unknown key IDs, which any client can invent.
const unknownKeyFetchInterval = 30 * time.Second

// errStopped is returned to requests that wait for a background goroutine which has been stopped.
var errStopped = errors.New("the gateway is stopping")

// errKeysNotRefreshed is returned for a token whose key is not cached and cannot be fetched. The issuer may have added the key, so the
// token may be valid.
var errKeysNotRefreshed = status.New(status.Unavailable, "no_keys", "the token cannot be checked: its issuer's keys could not be fetched")

// maxSavedTimeLag limits how stale the download time in the key file may get. Unchanged keys are saved again once the saved time lags
// by this much. The time matters only for keys that expire.
const maxSavedTimeLag = time.Minute

// keySet is the result of one fetch of an issuer's keys.
type keySet struct {
	keys map[string]*publicKey
	// fetchedAt is when the download of these public keys began. The issuer may have withdrawn some of the keys since then.
	fetchedAt time.Time
	// skipped counts the unusable keys in the response.
	skipped int
	// raw is the key set (JWKS) exactly as an external token issuer sent it. The gateway saves these bytes to disk.
	raw []byte
}

// reuseUnchangedKeys returns a copy of s that reuses the pointers in old for all keys that have not changed. Cached tokens refer to
// their signing key by pointer, so reusing the pointers keeps those tokens valid. same is true if no key has changed.
func (s keySet) reuseUnchangedKeys(old *keySet) (next *keySet, same bool) {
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

// keyStore saves the last fetched keys of a keyCache between starts.
type keyStore interface {
	// read returns the saved keys, or an empty set if nothing was saved.
	read() (keySet, error)
	// write replaces the saved keys atomically.
	write(s keySet) error
}

// fetchPolicy configures how a keyCache fetches its keys and how long they stay valid. The user module and external issuers have
// different policies.
type fetchPolicy struct {
	fetch    func(context.Context) (keySet, error)
	interval time.Duration // between two successful fetches
	jitter   bool          // shortens each delay by up to a tenth, so that nodes do not fetch together
	timeout  time.Duration // for one fetch
	// backoff gives the delay after failed fetches, which never exceeds interval.
	backoff wake.Backoff
	// alwaysFetchWhenEmpty lets any request start a fetch while the cache has no keys. Otherwise requests start at most one fetch per
	// unknownKeyFetchInterval.
	alwaysFetchWhenEmpty bool
	// maxAge is how long keys stay valid without a successful fetch. Zero means forever.
	maxAge time.Duration
	// verbose turns on log messages about changed keys, and makes an outage of the token issuer a warning.
	verbose bool
	// errNoKeys is returned for a token while the cache has no keys.
	errNoKeys *status.Error
}

// keyCache holds the public keys of one issuer. It fetches them at the start and then periodically. It also saves them to disk, so
// that the gateway can verify tokens while the issuer is down.
//
// One goroutine does all fetches, between Start and Stop. A request that needs a missing key waits for that goroutine until its own
// context ends. The cache does not use singleflight, because it must decide under one lock whether a request joins a fetch or is
// rate-limited.
type keyCache struct {
	fetchPolicy
	store keyStore
	log   *slog.Logger
	now   func() time.Time

	set atomic.Pointer[keySet]
	// fetchedOnce is closed after the first successful fetch since the start.
	fetchedOnce chan struct{}
	// fetchNow wakes the background goroutine that downloads the keys. A request signals it when it needs a key that is not cached.
	fetchNow chan struct{}
	// saved is true if the current keys are on disk, and savedAt is the fetch time that was saved with them. Only the fetching
	// goroutine uses these fields.
	saved   bool
	savedAt time.Time

	// mu guards fetching, lastErr and lastUnknownKeyFetch.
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

// newKeyCache returns a cache that is empty until Start is called.
func newKeyCache(policy fetchPolicy, s keyStore, log *slog.Logger, now func() time.Time) *keyCache {
	return &keyCache{
		fetchPolicy: policy, store: s, log: log, now: now,
		fetchedOnce: make(chan struct{}), fetchNow: make(chan struct{}, 1), done: make(chan struct{}),
	}
}

// Start loads the saved keys and begins to refresh them in the background. An unreadable store counts as empty, so Start never fails.
func (c *keyCache) Start(ctx context.Context) error {
	if s, err := c.store.read(); err != nil {
		c.log.Warn("could not read the saved keys, fetching them again", "err", err)
	} else if len(s.keys) > 0 {
		c.set.Store(&s)
		c.saved, c.savedAt = true, s.fetchedAt
	}
	ctx, c.cancel = context.WithCancel(context.WithoutCancel(ctx))
	go c.run(ctx)
	return nil
}

// Stop cancels a running fetch and waits until the goroutine has ended.
func (c *keyCache) Stop() {
	c.cancel()
	<-c.done
}

// keyByID returns the key with this ID, and may fetch the keys to find it. The error is Unavailable if the cache has no keys at all,
// or if the ID is unknown and the last fetch has failed. It is Unauthenticated if the last fetch has not brought the key.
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
		return nil, errKeysNotRefreshed.WithCause(err)
	}
	return nil, status.New(status.Unauthenticated, "invalid_token", "the token is signed by an unknown key").
		WithCause(fmt.Errorf("its kid is %.40q, and the known keys are %.200q", id, slices.Sorted(maps.Keys(keys))))
}

// soleKeyID returns the ID of the only key that allows an algorithm. It is used for tokens without a kid header.
func (c *keyCache) soleKeyID(ctx context.Context, alg string) (string, error) {
	var err error
	ids := c.keyIDsForAlgorithm(alg)
	if len(ids) == 0 {
		_, err = c.fetchForMissingKey(ctx)
		ids = c.keyIDsForAlgorithm(alg)
	}
	switch {
	case len(ids) == 1:
		return ids[0], nil
	case len(c.currentKeys()) == 0:
		return "", c.errNoKeys.WithCause(err)
	case err != nil:
		return "", errKeysNotRefreshed.WithCause(err)
	default:
		return "", invalidTokenError("the token names no key, and its issuer has %d that it may be signed by", len(ids))
	}
}

func (c *keyCache) keyIDsForAlgorithm(alg string) (ids []string) {
	for id, k := range c.currentKeys() {
		if k.allowsAlgorithm(alg) {
			ids = append(ids, id)
		}
	}
	return ids
}

// keyWasReplaced reports whether the issuer has withdrawn the signing key k. It fetches the keys again to find out, and returns false
// if fetches are rate-limited. The error is Unavailable if the last fetch has failed. It is needed for tokens without a kid header, where
// a wrong signature is the only sign of a key rotation.
func (c *keyCache) keyWasReplaced(ctx context.Context, id string, k *publicKey) (bool, error) {
	fetched, err := c.fetchForMissingKey(ctx)
	if err != nil {
		return false, errKeysNotRefreshed.WithCause(err)
	}
	return fetched && !c.hasKey(id, k, c.now()), nil
}

// hasKey reports whether k is still the valid key with this ID. It never fetches.
func (c *keyCache) hasKey(id string, k *publicKey, now time.Time) bool {
	s := c.set.Load()
	return s != nil && s.keys[id] == k && !c.expired(s, now)
}

// currentKeys returns the keys by ID, or nil if they have expired.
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

// fetchForMissingKey waits for the running fetch, or starts one, because a token needs a key that is not cached. It reports whether a
// fetch has succeeded. Anybody can invent key IDs, so it starts at most one fetch per unknownKeyFetchInterval, and otherwise returns
// at once, with the error of the last fetch.
func (c *keyCache) fetchForMissingKey(ctx context.Context) (fetched bool, err error) {
	unlimited := c.alwaysFetchWhenEmpty && len(c.currentKeys()) == 0
	c.mu.Lock()
	if !c.fetching && !unlimited {
		now := c.now()
		if now.Sub(c.lastUnknownKeyFetch) < unknownKeyFetchInterval {
			defer c.mu.Unlock()
			return false, c.lastErr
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

// run fetches the keys periodically, and whenever a request needs them, until ctx ends.
func (c *keyCache) run(ctx context.Context) {
	defer close(c.done)
	for failures := 0; ; {
		c.beginFetch()
		err := c.refresh(ctx)
		c.endFetch(err)
		failures = c.logFetchResult(ctx, err, failures)
		select {
		case <-ctx.Done():
			return
		case <-c.fetchNow:
		case <-time.After(c.nextFetchDelay(failures)):
		}
	}
}

// beginFetch records that a download of the keys has started. It also clears any pending signal in fetchNow, so that the waiting
// requests do not cause a second download.
func (c *keyCache) beginFetch() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fetching = true
	select {
	case <-c.fetchNow:
	default:
	}
}

// refresh fetches the keys once and puts them into use.
func (c *keyCache) refresh(ctx context.Context) error {
	fetchedAt := c.now()
	s, err := callWithTimeoutAndRecover(ctx, c.timeout, c.fetch)
	if err != nil {
		return err
	}
	s.fetchedAt = fetchedAt
	c.installAndSaveKeys(s)
	return nil
}

// installAndSaveKeys puts fetched keys into use and then saves them. If saving fails, the keys stay in use, and the next fetch saves
// them again.
func (c *keyCache) installAndSaveKeys(s keySet) {
	next, same := s.reuseUnchangedKeys(c.set.Load())
	if !same {
		c.saved = false
		if c.verbose {
			c.log.Info("new keys in use", "keys", len(next.keys), "skipped", next.skipped)
		}
	}
	if !isClosed(c.fetchedOnce) {
		close(c.fetchedOnce) // before the keys are published, so that a request which uses them also sees this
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

// endFetch passes the result of a fetch to the waiting requests.
func (c *keyCache) endFetch(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fetching, c.lastErr = false, err
	c.fetched.Send()
}

// logFetchResult logs the result of a fetch and returns the new number of consecutive failures. Only the start and the end of an
// outage are logged above the debug level.
func (c *keyCache) logFetchResult(ctx context.Context, err error, failures int) int {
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

// nextFetchDelay returns the time until the next periodic fetch or retry.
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

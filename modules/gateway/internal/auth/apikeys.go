package auth

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/status"
)

// The user module's reply about an API key is trusted for replyTTL, counted from the start of the call. A revocation therefore takes
// effect on all gateways within that time.
const (
	replyTTL        = 5 * time.Second
	renewAfter      = replyTTL / 2           // a key in use is checked again before any request has to wait
	renewRetryDelay = 250 * time.Millisecond // after a renewal that has failed
)

// rejectedKeyCacheSize is the size of the cache of rejected keys. That cache is separate, so that invented keys cannot evict valid
// ones.
const rejectedKeyCacheSize = 4096

// APIKeyChecker is the part of the user module that APIKeys calls.
type APIKeyChecker interface {
	CheckAPIKey(ctx context.Context, r user.CheckAPIKeyRequest) (user.CheckAPIKeyReply, error)
}

// APIKeysParams configures NewAPIKeys.
type APIKeysParams struct {
	Users APIKeyChecker
	// CacheSize is the number of valid keys to cache. The cache may hold up to twice as many.
	CacheSize int
	// MaxChecks limits the concurrent calls that verify API keys with the user module. A value below 2 counts as 2. A quarter of the
	// calls (at least one) are reserved for rechecking keys that were valid before.
	MaxChecks int
	Log       *slog.Logger
	Now       func() time.Time
}

// APIKeys authenticates API keys. It checks each key with the user module and caches the reply for replyTTL. Concurrent requests with
// the same key share one call, and each request waits only until its own context ends.
//
// A fixed number of workers make the calls, between Start and Stop. APIKeys does not use singleflight, which would start a goroutine
// for every invented key, and could not skip a renewal when all workers are busy.
type APIKeys struct {
	users APIKeyChecker
	log   *slog.Logger
	now   func() time.Time

	validKeys    *cache[*validAPIKey]
	rejectedKeys *cache[rejectedAPIKey]

	// knownKeys and newKeys pass API keys to the workers that check them, without buffering. knownKeys is for keys that were valid
	// before. Some workers serve only knownKeys, so a flood of invented keys cannot delay real clients.
	knownKeys, newKeys chan *apiKeyVerification
	workers            int

	// mu guards pending, which has the checks that run or wait for a worker.
	mu      sync.Mutex
	pending map[digest]*apiKeyVerification

	cancel context.CancelFunc
	// stopped is closed when all workers have ended.
	stopped chan struct{}
}

// validAPIKey is the cache entry of a key that the user module accepted.
type validAPIKey struct {
	principal contract.Principal
	expiresAt time.Time // zero if the key never expires
	checkedAt time.Time
	// renewAtAge is the age, as a time.Duration, at which this cache entry is due for a refresh. The next request after that age
	// starts a background check of the API key.
	renewAtAge atomic.Int64
}

// rejectedAPIKey is the cache entry of a key that the user module rejected.
type rejectedAPIKey struct {
	err       error
	checkedAt time.Time
}

// NewAPIKeys returns an APIKeys with empty caches. Call Start before you use it.
func NewAPIKeys(p APIKeysParams) *APIKeys {
	return &APIKeys{
		users: p.Users, log: p.Log, now: p.Now,
		validKeys: newCache[*validAPIKey](p.CacheSize), rejectedKeys: newCache[rejectedAPIKey](rejectedKeyCacheSize),
		knownKeys: make(chan *apiKeyVerification), newKeys: make(chan *apiKeyVerification), workers: max(p.MaxChecks, 2),
		pending: make(map[digest]*apiKeyVerification), stopped: make(chan struct{}),
	}
}

// Start starts the goroutines that verify API keys with the user module. Requests that need a verification wait until then.
func (a *APIKeys) Start(ctx context.Context) error {
	ctx, a.cancel = context.WithCancel(context.WithoutCancel(ctx))
	var workers sync.WaitGroup
	for i := range a.workers {
		newKeys := a.newKeys
		if i < max(a.workers/4, 1) {
			newKeys = nil // this worker is reserved for known keys
		}
		workers.Go(func() { a.runWorker(ctx, newKeys) })
	}
	go func() {
		workers.Wait()
		close(a.stopped)
	}()
	return nil
}

// Stop cancels the running verifications of API keys, and waits until they have ended.
func (a *APIKeys) Stop() {
	a.cancel()
	<-a.stopped
}

// Authenticate returns the principal of an API key. A bad key gets Unauthenticated, with the reason "invalid_api_key" or
// "api_key_expired". If the user module cannot be reached, the error is Unavailable with "api_keys_unchecked".
func (a *APIKeys) Authenticate(ctx context.Context, apiKey string) (contract.Principal, error) {
	keyDigest := tokenDigest(apiKey) // the same digest as user.ParseAPIKey returns, so a cached key needs no parsing
	now := a.now()
	k, wasValid := a.validKeys.get(keyDigest)
	if wasValid && now.Sub(k.checkedAt) < replyTTL {
		if now.Sub(k.checkedAt) >= time.Duration(k.renewAtAge.Load()) {
			a.recheckInBackground(k.principal.Key, keyDigest)
		}
		return k.principalAt(now)
	}
	if r, ok := a.rejectedKeys.get(keyDigest); ok && !wasValid && now.Sub(r.checkedAt) < replyTTL {
		return contract.Principal{}, r.err
	}
	id, sum, ok := user.ParseAPIKey(apiKey)
	if !ok {
		return contract.Principal{}, errInvalidAPIKey
	}
	k, err := a.awaitKeyVerification(ctx, id, digest(sum), wasValid)
	if err != nil {
		return contract.Principal{}, err
	}
	return k.principalAt(a.now())
}

// principalAt returns the key's principal, or an error if the key has expired. An expiry takes effect at once, even for a fresh cache
// entry.
func (k *validAPIKey) principalAt(now time.Time) (contract.Principal, error) {
	if !k.expiresAt.IsZero() && !now.Before(k.expiresAt) {
		return contract.Principal{}, errAPIKeyExpired
	}
	return k.principal, nil
}

// These errors reject an invalid or expired API key. They match the errors that the user module returns.
var (
	errInvalidAPIKey = status.New(status.Unauthenticated, "invalid_api_key", "the API key is not valid").
				With(status.DetailHint, "it was revoked or is incomplete; ask the operator for a new key")
	errAPIKeyExpired = status.New(status.Unauthenticated, "api_key_expired", "the API key has expired").
				With(status.DetailHint, "ask the operator for a new key")
)

// apiKeysUnavailableError returns the error for a key that could not be checked. It is not Unauthenticated, because clients would then
// discard valid keys.
func apiKeysUnavailableError(cause error) error {
	return status.New(status.Unavailable, "api_keys_unchecked", "API keys cannot be checked: module user does not answer").
		With(status.DetailRetryAfter, "1").WithCause(cause)
}

// apiKeyVerification is one call to the user module to verify an API key. All concurrent requests with that key wait for the same call.
type apiKeyVerification struct {
	id     string
	digest digest
	// done is closed when the verification of the API key has ended. The fields below do not change afterwards. If key and err are
	// both nil, the verification was abandoned before it started.
	done chan struct{}
	key  *validAPIKey
	err  error
	// calls holds the timing of the call to the user module. Several HTTP requests may wait for that one call, and each copies the
	// timing into its own metrics.
	calls callctx.Tree
}

// recheckInBackground checks a cached API key again in the background before its entry expires, so that no request has to wait. It
// does nothing if all workers are busy, because a queued renewal would delay real requests. The next request with the key then tries
// again.
func (a *APIKeys) recheckInBackground(id string, keyDigest digest) {
	if c, isNew := a.getOrCreateKeyVerification(id, keyDigest); isNew {
		select {
		case a.knownKeys <- c:
		default:
			a.finishKeyVerification(c)
		}
	}
}

// awaitKeyVerification waits until the user module has verified an API key, or until ctx ends. It starts the verification, unless another
// request has already started it.
func (a *APIKeys) awaitKeyVerification(ctx context.Context, id string, keyDigest digest, wasValid bool) (*validAPIKey, error) {
	began, queue := time.Now(), a.newKeys
	if wasValid {
		queue = a.knownKeys
	}
	for {
		c, isNew := a.getOrCreateKeyVerification(id, keyDigest)
		if isNew {
			select {
			case queue <- c:
			case <-a.stopped:
				a.finishKeyVerification(c)
			case <-ctx.Done():
				a.finishKeyVerification(c)
			}
		}
		select {
		case <-a.stopped:
			return nil, apiKeysUnavailableError(errStopped)
		case <-ctx.Done():
			return nil, apiKeysUnavailableError(ctx.Err())
		case <-c.done:
			if c.key != nil || c.err != nil { // otherwise the check was abandoned, and the loop starts a new one
				c.addToRequestMetrics(ctx, began)
				return c.key, c.err
			}
		}
	}
}

// getOrCreateKeyVerification returns the verification that is in progress for an API key, or creates it. If isNew is true, the caller
// must send it to a worker or call finishKeyVerification.
func (a *APIKeys) getOrCreateKeyVerification(id string, keyDigest digest) (c *apiKeyVerification, isNew bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if isNew = a.pending[keyDigest] == nil; isNew {
		a.pending[keyDigest] = &apiKeyVerification{id: id, digest: keyDigest, done: make(chan struct{})}
	}
	return a.pending[keyDigest], isNew
}

// finishKeyVerification marks the verification of an API key as finished, and wakes the requests that wait for it.
func (a *APIKeys) finishKeyVerification(c *apiKeyVerification) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.pending, c.digest)
	close(c.done)
}

// runWorker verifies queued API keys with the user module until ctx ends. The calls use ctx instead of a request's context, because
// many requests may share one call.
func (a *APIKeys) runWorker(ctx context.Context, newKeys <-chan *apiKeyVerification) {
	for {
		var c *apiKeyVerification
		select {
		case <-ctx.Done():
			return
		case c = <-a.knownKeys:
		case c = <-newKeys:
		}
		checkedAt := a.now()
		measured, journal := callctx.WithJournal(ctx, time.Now())
		journal.Measure()
		reply, err := callWithTimeoutAndRecover(measured, userCallTimeout, func(ctx context.Context) (user.CheckAPIKeyReply, error) {
			return a.users.CheckAPIKey(ctx, user.CheckAPIKeyRequest{ID: c.id, Digest: c.digest[:]})
		})
		c.calls = journal.End()
		c.key, c.err = a.cacheReply(c.id, c.digest, checkedAt, reply, err)
		a.finishKeyVerification(c)
	}
}

// addToRequestMetrics adds the verification of an API key to the metrics of one HTTP request that waited for it. The metrics then
// show that the request needed the user module. began is when the request started to wait.
func (c *apiKeyVerification) addToRequestMetrics(ctx context.Context, began time.Time) {
	now := time.Now()
	for _, call := range c.calls.Calls {
		call.Took = min(call.Took, now.Sub(began)) // the request may have joined a call that was already running
		call.Served, call.Goroutine = min(call.Served, call.Took), 0
		callctx.JournalOf(ctx).Add(now.Add(-call.Took), call)
	}
}

// cacheReply caches the user module's reply and returns the result for the waiting requests. A reply that is already older than
// replyTTL counts as a failed call.
func (a *APIKeys) cacheReply(id string, keyDigest digest, checkedAt time.Time, reply user.CheckAPIKeyReply, err error) (*validAPIKey, error) {
	late := a.now().Sub(checkedAt) >= replyTTL
	switch {
	case status.CodeOf(err) == status.Unauthenticated:
		a.validKeys.remove(keyDigest)
		a.rejectedKeys.put(keyDigest, rejectedAPIKey{err, checkedAt})
		return nil, err
	case err != nil || late || reply.Subject == "" || reply.Key != id:
		err = cmp.Or(err, errors.New("the user module's reply came too late, or is for another key"))
		a.log.Debug("API key not checked", "key", id, "err", err)
		if k, ok := a.validKeys.get(keyDigest); ok {
			k.renewAtAge.Store(int64(a.now().Sub(k.checkedAt) + renewRetryDelay))
		}
		return nil, apiKeysUnavailableError(err)
	}
	k := &validAPIKey{
		principal: contract.Principal{Subject: reply.Subject, Scopes: slices.Clone(reply.Scopes), Key: reply.Key},
		expiresAt: reply.ExpiresAt, checkedAt: checkedAt,
	}
	k.renewAtAge.Store(int64(renewAfter))
	if _, wasCached := a.validKeys.get(keyDigest); !wasCached {
		a.log.Info("API key in use", "audit", "api_key", "key", reply.Key, "owner", reply.Subject, "scopes", reply.Scopes)
	}
	a.validKeys.put(keyDigest, k)
	return k, nil
}

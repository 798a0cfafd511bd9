package auth

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/wake"
)

// The user module's reply about an API key is trusted for replyTTL, counted from the start of the call. A revocation therefore takes
// effect on all gateways within that time.
const (
	replyTTL        = 5 * time.Second
	renewAfter      = replyTTL / 2           // a key in use is checked again before any request has to wait
	renewRetryDelay = 250 * time.Millisecond // the minimum time between two attempts to renew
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
	// MaxChecks limits the concurrent calls to the user module, and is raised to at least 2. A quarter of the calls, and at least one,
	// are reserved for keys that were valid before.
	MaxChecks int
	Log       *slog.Logger
	Now       func() time.Time
}

// APIKeys authenticates API keys. It checks each key with the user module and caches the reply for replyTTL. Concurrent requests with
// the same key share one call, and each request waits only until its own context ends.
type APIKeys struct {
	users APIKeyChecker
	log   *slog.Logger
	now   func() time.Time

	validKeys    *cache[*validKey]
	rejectedKeys *cache[rejectedKey]

	// checks merges concurrent checks of one key, by its digest.
	checks singleflight.Group
	// A check holds a token from one of these channels while it calls the user module. Only keys that were valid before may
	// take a token from reservedSlots, so a flood of invented keys cannot delay them. Start fills both channels.
	reservedSlots, sharedSlots chan struct{}
	// running counts the checks that wait for a slot or hold one.
	running wake.InFlight

	// ctx lasts from Start to Stop. The calls use it instead of a request's context, because many requests may share one call.
	ctx    context.Context
	cancel context.CancelFunc
}

// validKey is the cache entry of a key that the user module accepted.
type validKey struct {
	principal contract.Principal
	expiresAt time.Time // zero if the key never expires
	checkedAt time.Time
	// renewAtAge is the age of the entry, as a time.Duration, from which the next request starts a renewal.
	renewAtAge atomic.Int64
}

// rejectedKey is the cache entry of a key that the user module rejected.
type rejectedKey struct {
	err       error
	checkedAt time.Time
}

// NewAPIKeys returns an APIKeys with empty caches. Call Start before you use it.
func NewAPIKeys(p APIKeysParams) *APIKeys {
	slots := max(p.MaxChecks, 2)
	reserved := max(slots/4, 1)
	return &APIKeys{
		users: p.Users, log: p.Log, now: p.Now,
		validKeys: newCache[*validKey](p.CacheSize), rejectedKeys: newCache[rejectedKey](rejectedKeyCacheSize),
		reservedSlots: make(chan struct{}, reserved), sharedSlots: make(chan struct{}, slots-reserved),
	}
}

// Start allows calls to the user module. Until then, checks wait.
func (a *APIKeys) Start(ctx context.Context) error {
	a.ctx, a.cancel = context.WithCancel(context.WithoutCancel(ctx))
	for _, slots := range []chan struct{}{a.reservedSlots, a.sharedSlots} {
		for range cap(slots) {
			slots <- struct{}{}
		}
	}
	return nil
}

// Stop cancels the running checks and waits until they have ended.
func (a *APIKeys) Stop() {
	a.running.Close()
	a.cancel()
	<-a.running.Idle()
}

// Authenticate returns the principal of an API key. A bad key gets Unauthenticated, with the reason "invalid_api_key" or
// "api_key_expired". If the user module cannot be reached, the error is Unavailable with "api_keys_unchecked".
func (a *APIKeys) Authenticate(ctx context.Context, text string) (contract.Principal, error) {
	d := tokenDigest(text) // the same digest as user.ParseAPIKey returns, so a cached key needs no parsing
	now := a.now()
	k, wasValid := a.validKeys.get(d)
	if wasValid && now.Sub(k.checkedAt) < replyTTL {
		// The swap lets only one request per renewRetryDelay start a renewal.
		if age, due := now.Sub(k.checkedAt), k.renewAtAge.Load(); int64(age) >= due && k.renewAtAge.CompareAndSwap(due, int64(age+renewRetryDelay)) {
			go a.renew(k.principal.Key, d)
		}
		return k.principalAt(now)
	}
	if r, ok := a.rejectedKeys.get(d); ok && !wasValid && now.Sub(r.checkedAt) < replyTTL {
		return contract.Principal{}, r.err
	}
	id, sum, ok := user.ParseAPIKey(text)
	if !ok {
		return contract.Principal{}, errInvalidAPIKey
	}
	k, err := a.awaitCheck(ctx, id, digest(sum), wasValid)
	if err != nil {
		return contract.Principal{}, err
	}
	return k.principalAt(a.now())
}

// principalAt returns the key's principal, or an error if the key has expired. An expiry takes effect at once, even for a fresh cache
// entry.
func (k *validKey) principalAt(now time.Time) (contract.Principal, error) {
	if !k.expiresAt.IsZero() && !now.Before(k.expiresAt) {
		return contract.Principal{}, errAPIKeyExpired
	}
	return k.principal, nil
}

// These errors match those that the user module returns for such keys.
var (
	errInvalidAPIKey = status.New(status.Unauthenticated, "invalid_api_key", "the API key is not valid").
				With(status.DetailHint, "it was revoked or is incomplete; the operator can create another: holon apikey create")
	errAPIKeyExpired = status.New(status.Unauthenticated, "api_key_expired", "the API key has expired").
				With(status.DetailHint, "the operator can create another: holon apikey create")
)

// apiKeysUnavailable returns the error for a key that could not be checked. It is not Unauthenticated, because clients would then
// discard valid keys.
func apiKeysUnavailable(cause error) error {
	return status.New(status.Unavailable, "api_keys_unchecked", "API keys cannot be checked: module user does not answer").
		With(status.DetailRetryAfter, "1").WithCause(cause)
}

// checkResult is the outcome of one call to the user module. All requests that waited for the call share it.
type checkResult struct {
	key *validKey
	err error
	// calls is the call's entry for the journals of those requests.
	calls contract.Tree
}

// renew checks a cached key again before its entry expires, so that no request has to wait. If no slot becomes free in time, a
// later request tries again.
func (a *APIKeys) renew(id string, d digest) {
	ctx, cancel := context.WithTimeout(context.Background(), renewRetryDelay)
	defer cancel()
	_, _ = a.awaitCheck(ctx, id, d, true) // the result goes into the cache
}

// awaitCheck joins the running check of a key, or starts one, and waits for the result until ctx ends.
func (a *APIKeys) awaitCheck(ctx context.Context, id string, d digest, wasValid bool) (*validKey, error) {
	for began := time.Now(); ctx.Err() == nil; {
		select {
		case <-ctx.Done():
		case shared := <-a.checks.DoChan(string(d[:]), func() (any, error) { return a.check(ctx, id, d, wasValid) }):
			// An error means that the request which started the check ended before it got a slot. The loop then starts a new check.
			if shared.Err == nil {
				result := shared.Val.(checkResult)
				result.addToJournal(ctx, began)
				return result.key, result.err
			}
		}
	}
	return nil, apiKeysUnavailable(ctx.Err())
}

// check waits for a slot and calls the user module. ctx limits only the wait, and the only error is that of ctx.
func (a *APIKeys) check(ctx context.Context, id string, d digest, wasValid bool) (checkResult, error) {
	if !a.running.Begin() {
		return checkResult{err: apiKeysUnavailable(errStopped)}, nil
	}
	defer a.running.End()
	var reserved chan struct{}
	if wasValid {
		reserved = a.reservedSlots
	}
	select {
	case slot := <-reserved:
		defer func() { reserved <- slot }()
	case slot := <-a.sharedSlots:
		defer func() { a.sharedSlots <- slot }()
	case <-ctx.Done():
		return checkResult{}, ctx.Err()
	}
	if a.running.Closed() {
		return checkResult{err: apiKeysUnavailable(errStopped)}, nil
	}
	checkedAt := a.now()
	measured, journal := contract.WithJournal(a.ctx, time.Now())
	journal.Measure()
	reply, err := callSafely(measured, userCallTimeout, func(ctx context.Context) (user.CheckAPIKeyReply, error) {
		return a.users.CheckAPIKey(ctx, user.CheckAPIKeyRequest{ID: id, Digest: d[:]})
	})
	result := checkResult{calls: journal.End()}
	result.key, result.err = a.cacheReply(id, d, checkedAt, reply, err)
	return result, nil
}

// addToJournal adds the call to the journal of a request that has waited for it since began. The meter then shows that the request
// needed the user module.
func (r checkResult) addToJournal(ctx context.Context, began time.Time) {
	now := time.Now()
	for _, call := range r.calls.Calls {
		call.Took = min(call.Took, now.Sub(began)) // the request may have joined a call that was already running
		call.Served, call.Goroutine = min(call.Served, call.Took), 0
		contract.JournalOf(ctx).Add(now.Add(-call.Took), call)
	}
}

// cacheReply caches the user module's reply and returns the result for the waiting requests. A reply that is already older than
// replyTTL counts as a failed call.
func (a *APIKeys) cacheReply(id string, d digest, checkedAt time.Time, reply user.CheckAPIKeyReply, err error) (*validKey, error) {
	late := a.now().Sub(checkedAt) >= replyTTL
	switch {
	case status.CodeOf(err) == status.Unauthenticated:
		a.validKeys.remove(d)
		a.rejectedKeys.put(d, rejectedKey{err, checkedAt})
		return nil, err
	case err != nil || late || reply.Subject == "" || reply.Key != id:
		err = cmp.Or(err, errors.New("the user module's reply came too late, or is for another key"))
		a.log.Debug("API key not checked", "key", id, "err", err)
		if k, ok := a.validKeys.get(d); ok {
			k.renewAtAge.Store(int64(a.now().Sub(k.checkedAt) + renewRetryDelay))
		}
		return nil, apiKeysUnavailable(err)
	}
	k := &validKey{
		principal: contract.Principal{Subject: reply.Subject, Scopes: slices.Clone(reply.Scopes), Key: reply.Key},
		expiresAt: reply.ExpiresAt, checkedAt: checkedAt,
	}
	k.renewAtAge.Store(int64(renewAfter))
	if _, wasCached := a.validKeys.get(d); !wasCached {
		a.log.Info("API key in use", "audit", "api_key", "key", reply.Key, "owner", reply.Subject, "scopes", reply.Scopes)
	}
	a.validKeys.put(d, k)
	return k, nil
}

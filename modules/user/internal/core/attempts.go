package core

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"net/netip"
	"strconv"
	"time"

	"holon/transport/status"
)

const (
	// attemptRefillInterval is the time after which an account allows one more wrong password.
	attemptRefillInterval = time.Minute
	// clientLimitFactor derives the default limit on wrong passwords per IP address from the limit per account. An IP address is allowed
	// this many times as many wrong passwords as an account. Both limits refill completely in the same time.
	clientLimitFactor = 20
	// knownClientTTL is how long the module remembers that an IP address has signed in to an account. During that time, wrong
	// passwords from other IP addresses cannot lock this one out. Signing in again restarts the period, at most once per
	// knownClientRenewal.
	knownClientTTL, knownClientRenewal = 90 * 24 * time.Hour, 24 * time.Hour
	// attemptWriteTimeout is the timeout for the database write that records the result of a password check.
	attemptWriteTimeout = 5 * time.Second
)

// familiarity says what shows that a client has signed in to an account before.
type familiarity int

const (
	stranger familiarity = iota
	// knownAddress means that the client's IP address has signed in. Behind a proxy, strangers have that address too.
	knownAddress
	// knownDevice means that the client has a device token.
	knownDevice
)

// wrongPasswordLimiter rate limits wrong passwords, to prevent guessing. A client with a device token has one limit, which is its own. For
// other clients there are three limits, which apply whether or not the account exists:
//   - Each account allows maxPerAccount wrong passwords from all clients together, and then one per minute.
//   - An IP address that has signed in to the account before has a separate limit instead.
//   - Each client also has a larger limit across all accounts.
//
// An attempt is counted after its password is hashed and before its result is revealed. Correct passwords therefore never use up a
// limit, however many arrive at once. Concurrent guesses beyond the limit reveal nothing.
//
// Replicas also need not reserve an attempt before they hash. The cost is that all concurrent guesses are hashed, even those beyond the
// limit.
type wrongPasswordLimiter struct {
	now func() time.Time
	// maxPerAccount is how many wrong passwords an account allows at once. 0 turns all limits off.
	maxPerAccount int
	perClient     TokenBucket
	expiries      *wrongPasswordStateStore
}

func newWrongPasswordLimiter(store Store[AttemptRows], s Settings, now func() time.Time) *wrongPasswordLimiter {
	expiries := &wrongPasswordStateStore{now: now, local: ExpiryTimes{}}
	if s.HasReplicas {
		expiries.shared = store
	}
	maxPerClient := cmp.Or(s.MaxWrongAttemptsPerIP, s.MaxWrongAttempts*clientLimitFactor, 1) // 1 avoids a division by zero if limits are off
	perClient := TokenBucket{maxPerClient, attemptRefillInterval * time.Duration(s.MaxWrongAttempts) / time.Duration(maxPerClient)}
	return &wrongPasswordLimiter{now: now, maxPerAccount: s.MaxWrongAttempts, perClient: perClient, expiries: expiries}
}

// beginAttemptOfDevice is beginAttempt for a client whose device has a name, or "" if it is a stranger. A device that has used up its own
// limit counts as a stranger. A thief with a copy of its token thus cannot make it worse off than a client without one.
func (l *wrongPasswordLimiter) beginAttemptOfDevice(ctx context.Context, account, client, device string) (passwordAttempt, error) {
	if l.maxPerAccount == 0 || device == "" {
		return l.beginAttempt(ctx, account, client)
	}
	own := wrongPasswordLimit{hashedLimitKey("device", "", device), TokenBucket{l.maxPerAccount, attemptRefillInterval}}
	expiries, err := l.expiries.readExpiries(ctx, []string{own.key})
	if err != nil {
		return passwordAttempt{}, err
	}
	if own.TimeUntilAllowed(expiries[own.key], l.now()) > 0 {
		return l.beginAttempt(ctx, account, client)
	}
	a := passwordAttempt{wrongPasswordLimiter: l, limits: []wrongPasswordLimit{own}, familiarity: knownDevice}
	if client != "" {
		a.knownKey, _, _ = wrongPasswordLimitKeys(account, client)
	}
	return a, nil
}

// beginAttempt starts a password check. It fails with Exhausted if the account or the client has had too many wrong passwords. account
// is an email address, and client is an IP address. Either may be "".
func (l *wrongPasswordLimiter) beginAttempt(ctx context.Context, account, client string) (passwordAttempt, error) {
	a, network := passwordAttempt{wrongPasswordLimiter: l}, ClientNetwork(client)
	if l.maxPerAccount == 0 || account == "" && network == "" {
		return a, nil
	}
	knownKey, pairKey, accountKey := wrongPasswordLimitKeys(account, client)
	clientKey := hashedLimitKey("client", "", network)
	expiries, err := l.expiries.readExpiries(ctx, []string{knownKey, pairKey, accountKey, clientKey})
	if err != nil {
		return a, err
	}
	if account != "" && client != "" {
		a.knownKey = knownKey
	}
	switch {
	case expiries[a.knownKey].After(l.now()):
		a.familiarity = knownAddress
		a.limits = append(a.limits, wrongPasswordLimit{pairKey, TokenBucket{l.maxPerAccount, attemptRefillInterval}})
	case account != "":
		a.limits = append(a.limits, wrongPasswordLimit{accountKey, TokenBucket{l.maxPerAccount, attemptRefillInterval}})
	}
	if network != "" {
		a.limits = append(a.limits, wrongPasswordLimit{clientKey, l.perClient})
	}
	return a, a.checkLimits(expiries, l.now())
}

// unlockAccount unlocks an account after too many wrong passwords. Call it after a new password was set without the old password.
//
// If client is not "", unlockAccount also gives that IP address a separate limit. A stranger who keeps guessing then cannot lock the
// user out again.
func (l *wrongPasswordLimiter) unlockAccount(ctx context.Context, account, client string) {
	if l.maxPerAccount == 0 {
		return
	}
	knownKey, pairKey, accountKey := wrongPasswordLimitKeys(account, client)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), attemptWriteTimeout)
	defer cancel()
	_ = l.expiries.updateExpiries(ctx, nil, func(ExpiryTimes) (ExpiryTimes, error) { // updateExpiries returns only this function's error
		updates := ExpiryTimes{accountKey: l.now()}
		if client != "" {
			updates[pairKey], updates[knownKey] = l.now(), l.now().Add(knownClientTTL)
		}
		return updates, nil
	})
}

// wrongPasswordLimit is one rate limit on wrong passwords. wrongPasswordStateStore keeps the limit's state under key.
type wrongPasswordLimit struct {
	key string
	TokenBucket
}

// passwordAttempt is one check of a password, with the rate limits that apply to it. wrongPasswordLimiter.beginAttempt creates it, and
// recordResult records its result.
type passwordAttempt struct {
	*wrongPasswordLimiter
	limits []wrongPasswordLimit
	// knownKey is the key under which wrongPasswordStateStore remembers that this client has signed in to this account. It is "" if the
	// attempt lacks an account or a client.
	knownKey    string
	familiarity familiarity
}

// addLimitForPasswordHash adds a rate limit on wrong guesses of one password, identified by its hash. This limit survives a change of
// the email address, which the account's other limits are keyed by. Without it, a thief with a stolen token could get new guesses by
// changing the address. A client that has signed in to the account before is exempt.
//
// wrongPasswordLimiter.beginAttempt cannot add this limit, because it would have to read the account. The duration of a rejection
// would then reveal whether the account exists.
func (a *passwordAttempt) addLimitForPasswordHash(passwordHash string) {
	if a.maxPerAccount > 0 && a.familiarity == stranger && passwordHash != "" {
		a.limits = append(a.limits, wrongPasswordLimit{hashedLimitKey("password", passwordHash, ""), TokenBucket{a.maxPerAccount, attemptRefillInterval}})
	}
}

// recordResult records the result of a password check. A wrong password counts against the limits. After a correct password, the
// client is remembered as having signed in to the account.
//
// recordResult fails with Exhausted if other attempts have used up a limit since beginAttempt. The caller must then not reveal whether
// the password was correct.
func (a passwordAttempt) recordResult(ctx context.Context, succeeded bool) error {
	if len(a.limits) == 0 {
		return nil
	}
	keys := []string{a.knownKey}
	for _, l := range a.limits {
		keys = append(keys, l.key)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), attemptWriteTimeout) // count a client that disconnects too
	defer cancel()
	return a.expiries.updateExpiries(ctx, keys, func(expiries ExpiryTimes) (ExpiryTimes, error) {
		now, updates := a.now(), ExpiryTimes{}
		if err := a.checkLimits(expiries, now); err != nil {
			return nil, err
		}
		if !succeeded {
			for _, l := range a.limits {
				updates[l.key] = l.Take(expiries[l.key], now)
			}
		} else if a.knownKey != "" && expiries[a.knownKey].Sub(now) < knownClientTTL-knownClientRenewal {
			updates[a.knownKey] = now.Add(knownClientTTL)
		}
		return updates, nil
	})
}

// checkLimits fails with Exhausted if one of the attempt's limits is used up.
func (a passwordAttempt) checkLimits(expiries ExpiryTimes, now time.Time) error {
	for _, l := range a.limits {
		if wait := l.TimeUntilAllowed(expiries[l.key], now); wait > 0 {
			return status.New(status.Exhausted, "too_many_attempts", "there were too many wrong attempts").
				With(status.DetailRetryAfter, strconv.Itoa(int(wait.Round(time.Millisecond)/time.Second)+1))
		}
	}
	return nil
}

// wrongPasswordLimitKeys returns the storage keys for the wrong-password limits of an account and a client:
//   - knownKey records that this client has signed in to the account before.
//   - pairKey holds the separate limit that such a client has at this account.
//   - accountKey holds the limit that all other clients share at this account.
//
// Only accountKey is the same for all spellings of the address. Two spellings may belong to two older accounts, and a sign-in to one of
// them must give no further guesses at the other.
func wrongPasswordLimitKeys(account, client string) (knownKey, pairKey, accountKey string) {
	from, spelling := cmp.Or(ClientNetwork(client), client), CaseFoldEmail(account)
	return hashedLimitKey("known", spelling, from), hashedLimitKey("pair", spelling, from), hashedLimitKey("account", CanonicalEmail(account), "")
}

// hashedLimitKey returns the key under which the state of a limit is stored. The key is a hash, because a user may have typed a
// password in place of the email address.
func hashedLimitKey(kind, account, client string) string {
	sum := sha256.Sum256([]byte(kind + " " + client + " " + account))
	return base64.RawURLEncoding.EncodeToString(sum[:18])
}

// ClientNetwork returns the part of an IP address that identifies one client: an IPv4 address, or the /64 prefix of an IPv6 address. It
// returns "" for loopback and private addresses, which often belong to a proxy with many clients, and for invalid ones.
func ClientNetwork(client string) string {
	a, err := netip.ParseAddr(client)
	if a = a.Unmap(); err != nil || a.IsLoopback() || a.IsPrivate() {
		return ""
	}
	if a.Is6() {
		p, _ := a.WithZone("").Prefix(64)
		return p.String()
	}
	return a.String()
}

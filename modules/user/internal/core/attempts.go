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

// attemptLimiter limits wrong passwords. An account takes a number of them, and then one a minute, whoever sends them. A client that has signed in
// to the account before has a limit of its own, so that a stranger cannot lock it out. A client may be wrong more often about all accounts
// together. The limits are the same whether the account exists or not.
//
// A guess is counted after its password is hashed and before its result is revealed. So right passwords never use up a limit, however many
// come at once, and concurrent wrong ones beyond the limit learn nothing.
type attemptLimiter struct {
	now func() time.Time
	// maxPerAccount is how many wrong passwords an account takes; 0 sets no limit.
	maxPerAccount int
	expiries      *expiryStore
}

const (
	// attemptRefillInterval is when one more wrong password may come for an account.
	attemptRefillInterval = time.Minute
	// A client may be wrong so many times as often as one account takes it, and again after a fraction of the time.
	clientLimitFactor = 20
	// knownClientTTL is how long a client stays known after it has signed in. The mark is renewed after a day at the earliest.
	knownClientTTL, knownClientRenewal = 90 * 24 * time.Hour, 24 * time.Hour
	// attemptWriteTimeout is how long the database has to count a guess.
	attemptWriteTimeout = 5 * time.Second
)

// attemptLimit is an allowance of wrong guesses, with the name of the mark that holds its state.
type attemptLimit struct {
	key string
	Allowance
}

// passwordAttempt is one guess.
type passwordAttempt struct {
	*attemptLimiter
	limits []attemptLimit
	// knownKey is the mark of this client at this account, "" where one of them is not known.
	knownKey string
	// isKnownClient says that the client has signed in to the account before.
	isKnownClient bool
}

// begin starts a guess about an account, "" for none in particular, from a client's address, which may be unknown. It answers Exhausted
// when a limit is used up.
func (l *attemptLimiter) begin(ctx context.Context, account, client string) (passwordAttempt, error) {
	a, network := passwordAttempt{attemptLimiter: l}, ClientKey(client)
	if l.maxPerAccount == 0 || account == "" && network == "" {
		return a, nil
	}
	knownKey, pairKey, accountKey := attemptKeys(account, client)
	clientKey := attemptKey("client", "", network)
	expiries, err := l.expiries.read(ctx, []string{knownKey, pairKey, accountKey, clientKey})
	if err != nil {
		return a, err
	}
	if account != "" && client != "" {
		a.knownKey, a.isKnownClient = knownKey, expiries[knownKey].After(l.now())
	}
	switch {
	case a.isKnownClient:
		a.limits = append(a.limits, attemptLimit{pairKey, Allowance{l.maxPerAccount, attemptRefillInterval}})
	case account != "":
		a.limits = append(a.limits, attemptLimit{accountKey, Allowance{l.maxPerAccount, attemptRefillInterval}})
	}
	if network != "" {
		a.limits = append(a.limits, attemptLimit{clientKey, Allowance{l.maxPerAccount * clientLimitFactor, attemptRefillInterval / clientLimitFactor}})
	}
	return a, a.checkLimits(expiries, l.now())
}

// addPasswordLimit also counts the guess against the password itself, named by its hash. Otherwise whoever has stolen a token would get new
// guesses with each change of the address. begin cannot do this: its refusal must not take longer for an address that has an account.
func (a *passwordAttempt) addPasswordLimit(password string) {
	if a.maxPerAccount > 0 && !a.isKnownClient && password != "" {
		a.limits = append(a.limits, attemptLimit{attemptKey("password", password, ""), Allowance{a.maxPerAccount, attemptRefillInterval}})
	}
}

// finish counts a wrong guess, or remembers the client of a right one. It answers Exhausted when others have used up a limit meanwhile:
// the caller must then not reveal whether the guess was right.
func (a passwordAttempt) finish(ctx context.Context, succeeded bool) error {
	if len(a.limits) == 0 {
		return nil
	}
	keys := []string{a.knownKey}
	for _, l := range a.limits {
		keys = append(keys, l.key)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), attemptWriteTimeout) // a client that hangs up is counted too
	defer cancel()
	return a.expiries.update(ctx, keys, func(expiries Expiries) (Expiries, error) {
		now, updates := a.now(), Expiries{}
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

func (a passwordAttempt) checkLimits(expiries Expiries, now time.Time) error {
	for _, l := range a.limits {
		if wait := l.Wait(expiries[l.key], now); wait > 0 {
			return status.New(status.Exhausted, "too_many_attempts", "there were too many wrong attempts").
				With(status.DetailRetryAfter, strconv.Itoa(int(wait.Round(time.Millisecond)/time.Second)+1))
		}
	}
	return nil
}

// reset lets the owner of an account in, after a new password was set without the old one. The client, if it is not "", becomes known,
// so that a stranger who goes on guessing cannot lock it out again.
func (l *attemptLimiter) reset(ctx context.Context, account, client string) {
	if l.maxPerAccount == 0 {
		return
	}
	knownKey, pairKey, accountKey := attemptKeys(account, client)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), attemptWriteTimeout)
	defer cancel()
	_ = l.expiries.update(ctx, nil, func(Expiries) (Expiries, error) { // the error would be this function's
		updates := Expiries{accountKey: l.now()}
		if client != "" {
			updates[pairKey], updates[knownKey] = l.now(), l.now().Add(knownClientTTL)
		}
		return updates, nil
	})
}

// attemptKeys names the mark that makes a client known at an account, the limit of that pair, and the limit of all other clients.
func attemptKeys(account, client string) (knownKey, pairKey, accountKey string) {
	from := cmp.Or(ClientKey(client), client)
	return attemptKey("known", account, from), attemptKey("pair", account, from), attemptKey("account", account, "")
}

// attemptKey names a mark by a hash, because what somebody typed as an address may be a password.
func attemptKey(kind, account, client string) string {
	sum := sha256.Sum256([]byte(kind + " " + client + " " + account))
	return base64.RawURLEncoding.EncodeToString(sum[:18])
}

// ClientKey is the part of an address that is one client's, "" for one that many may have: an address of this machine or of a private
// network is often a proxy's.
func ClientKey(client string) string {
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

func newAttemptLimiter(store Store[AttemptRows], s Settings, now func() time.Time) *attemptLimiter {
	m := &expiryStore{now: now, local: Expiries{}}
	if s.HasReplicas {
		m.shared = store
	}
	return &attemptLimiter{now: now, maxPerAccount: s.MaxWrongAttempts, expiries: m}
}

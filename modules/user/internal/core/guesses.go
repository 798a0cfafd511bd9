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

// guesses limits wrong passwords. An account takes a number of them, and then one a minute, whoever sends them. A client that has signed in
// to the account before has a limit of its own, so that a stranger cannot lock it out. A client may be wrong more often about all accounts
// together. The limits are the same whether the account exists or not.
//
// A guess is counted after its password is hashed and before its result is revealed. So right passwords never use up a limit, however many
// come at once, and concurrent wrong ones beyond the limit learn nothing.
type guesses struct {
	now func() time.Time
	// perAccount is how many wrong passwords an account takes; 0 sets no limit.
	perAccount int
	marks      *marks
}

const (
	// guessAgain is when one more wrong password may come for an account.
	guessAgain = time.Minute
	// A client may be wrong so many times as often as one account takes it, and again after a fraction of the time.
	addressFactor = 20
	// knownFor is how long a client stays known after it has signed in. The mark is renewed after a day at the earliest.
	knownFor, renewKnown = 90 * 24 * time.Hour, 24 * time.Hour
	// countTimeout is how long the database has to count a guess.
	countTimeout = 5 * time.Second
)

// limit allows most wrong guesses, and gives one back every so often. Its mark is the time at which it has all of them back.
type limit struct {
	mark  string
	most  int
	every time.Duration
}

// owed returns how long it takes until the limit has all guesses back. A mark that only a wrong clock can have set counts for nothing.
func (l limit) owed(at Marks, now time.Time) time.Duration {
	if owed := at[l.mark].Sub(now); owed > 0 && owed <= time.Duration(l.most)*l.every+guessAgain {
		return owed
	}
	return 0
}

// attempt is one guess.
type attempt struct {
	*guesses
	limits []limit
	// pair is the mark of this client at this account, "" where one of them is not known.
	pair string
	// known says that the client has signed in to the account before.
	known bool
}

// begin starts a guess about an account, "" for none in particular, from a client's address, which may be unknown. It answers Exhausted
// when a limit is used up.
func (g *guesses) begin(ctx context.Context, account, client string) (attempt, error) {
	a, network := attempt{guesses: g}, countable(client)
	if g.perAccount == 0 || account == "" && network == "" {
		return a, nil
	}
	from := cmp.Or(network, client)
	pair, ofPair, ofAccount, ofClient := markOf("known", account, from), markOf("pair", account, from), markOf("account", account, ""), markOf("client", "", from)
	at, err := g.marks.read(ctx, []string{pair, ofPair, ofAccount, ofClient})
	if err != nil {
		return a, err
	}
	if account != "" && client != "" {
		a.pair, a.known = pair, at[pair].After(g.now())
	}
	switch {
	case a.known:
		a.limits = append(a.limits, limit{ofPair, g.perAccount, guessAgain})
	case account != "":
		a.limits = append(a.limits, limit{ofAccount, g.perAccount, guessAgain})
	}
	if network != "" {
		a.limits = append(a.limits, limit{ofClient, g.perAccount * addressFactor, guessAgain / addressFactor})
	}
	return a, a.refusal(at, g.now())
}

// end counts a wrong guess, or remembers the client of a right one. It answers Exhausted when others have used up a limit meanwhile:
// the caller must then not reveal whether the guess was right.
func (a attempt) end(ctx context.Context, right bool) error {
	if len(a.limits) == 0 {
		return nil
	}
	names := []string{a.pair}
	for _, l := range a.limits {
		names = append(names, l.mark)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), countTimeout) // a client that hangs up is counted too
	defer cancel()
	return a.marks.change(ctx, names, func(at Marks) (Marks, error) {
		now, set := a.now(), Marks{}
		if err := a.refusal(at, now); err != nil {
			return nil, err
		}
		if !right {
			for _, l := range a.limits {
				set[l.mark] = now.Add(l.owed(at, now) + l.every)
			}
		} else if a.pair != "" && at[a.pair].Sub(now) < knownFor-renewKnown {
			set[a.pair] = now.Add(knownFor)
		}
		return set, nil
	})
}

func (a attempt) refusal(at Marks, now time.Time) error {
	for _, l := range a.limits {
		if wait := l.owed(at, now) - time.Duration(l.most-1)*l.every; wait > 0 {
			return status.New(status.Exhausted, "too_many_attempts", "there were too many wrong attempts").
				With(status.DetailRetryAfter, strconv.Itoa(int(wait.Round(time.Millisecond)/time.Second)+1))
		}
	}
	return nil
}

// markOf names a mark by a hash, because what somebody typed as an address may be a password.
func markOf(kind, account, client string) string {
	sum := sha256.Sum256([]byte(kind + " " + client + " " + account))
	return base64.RawURLEncoding.EncodeToString(sum[:18])
}

// countable is the part of an address that is one client's, "" for one that many may have: an address of this machine or of a private
// network is often a proxy's.
func countable(client string) string {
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

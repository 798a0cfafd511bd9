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

// limit is an allowance of wrong guesses, with the name of the mark that holds its state.
type limit struct {
	mark string
	Allowance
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
	a, network := attempt{guesses: g}, ClientKey(client)
	if g.perAccount == 0 || account == "" && network == "" {
		return a, nil
	}
	pair, ofPair, ofAccount := marksOf(account, client)
	ofClient := markOf("client", "", network)
	at, err := g.marks.read(ctx, []string{pair, ofPair, ofAccount, ofClient})
	if err != nil {
		return a, err
	}
	if account != "" && client != "" {
		a.pair, a.known = pair, at[pair].After(g.now())
	}
	switch {
	case a.known:
		a.limits = append(a.limits, limit{ofPair, Allowance{g.perAccount, guessAgain}})
	case account != "":
		a.limits = append(a.limits, limit{ofAccount, Allowance{g.perAccount, guessAgain}})
	}
	if network != "" {
		a.limits = append(a.limits, limit{ofClient, Allowance{g.perAccount * addressFactor, guessAgain / addressFactor}})
	}
	return a, a.refusal(at, g.now())
}

// against also counts the guess against the password itself, named by its hash. Otherwise whoever has stolen a token would get new
// guesses with each change of the address. begin cannot do this: its refusal must not take longer for an address that has an account.
func (a *attempt) against(password string) {
	if a.perAccount > 0 && !a.known && password != "" {
		a.limits = append(a.limits, limit{markOf("password", password, ""), Allowance{a.perAccount, guessAgain}})
	}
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
				set[l.mark] = l.Take(at[l.mark], now)
			}
		} else if a.pair != "" && at[a.pair].Sub(now) < knownFor-renewKnown {
			set[a.pair] = now.Add(knownFor)
		}
		return set, nil
	})
}

func (a attempt) refusal(at Marks, now time.Time) error {
	for _, l := range a.limits {
		if wait := l.Wait(at[l.mark], now); wait > 0 {
			return status.New(status.Exhausted, "too_many_attempts", "there were too many wrong attempts").
				With(status.DetailRetryAfter, strconv.Itoa(int(wait.Round(time.Millisecond)/time.Second)+1))
		}
	}
	return nil
}

// forgive lets the owner of an account in, after a new password was set without the old one. The client, if it is not "", becomes known,
// so that a stranger who goes on guessing cannot lock it out again.
func (g *guesses) forgive(ctx context.Context, account, client string) {
	if g.perAccount == 0 {
		return
	}
	pair, ofPair, ofAccount := marksOf(account, client)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), countTimeout)
	defer cancel()
	_ = g.marks.change(ctx, nil, func(Marks) (Marks, error) { // the error would be this function's
		set := Marks{ofAccount: g.now()}
		if client != "" {
			set[ofPair], set[pair] = g.now(), g.now().Add(knownFor)
		}
		return set, nil
	})
}

// marksOf names the mark that makes a client known at an account, the limit of that pair, and the limit of all other clients.
func marksOf(account, client string) (pair, ofPair, ofAccount string) {
	from := cmp.Or(ClientKey(client), client)
	return markOf("known", account, from), markOf("pair", account, from), markOf("account", account, "")
}

// markOf names a mark by a hash, because what somebody typed as an address may be a password.
func markOf(kind, account, client string) string {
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

func newGuesses(store Store[GuessRows], s Settings, now func() time.Time) *guesses {
	m := &marks{now: now, local: Marks{}}
	if s.Replicas {
		m.shared = store
	}
	return &guesses{now: now, perAccount: s.Guesses, marks: m}
}

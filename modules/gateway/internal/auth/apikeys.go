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

// How long what was said of an API key is believed, from when it was asked: a revocation holds everywhere by then.
const (
	answerLife = 5 * time.Second
	renewAfter = answerLife / 2         // so that a key in use is asked for again before anybody waits
	renewAgain = 250 * time.Millisecond // when that could not be told
)

// refusedKeys is how many refused keys are remembered, to the nearest doubling, apart from good ones: anybody can make
// up as many as they like.
const refusedKeys = 4096

// KeyChecker is what Programs asks of the user module.
type KeyChecker interface {
	CheckAPIKey(ctx context.Context, r user.CheckAPIKeyRequest) (user.CheckAPIKeyReply, error)
}

// ProgramsParams are what NewPrograms needs.
type ProgramsParams struct {
	Users KeyChecker
	// Remembered is how many good keys are remembered, to the nearest doubling.
	Remembered int
	// Questions is how many keys are asked for at once, at least 2. A quarter of that, at least one, is kept for keys
	// that have been good before.
	Questions int
	Log       *slog.Logger
	Now       func() time.Time
}

// Programs tells whom API keys stand for. It asks the user module and remembers the answer for moments.
//
// Its goroutines ask, between Start and Stop; whoever needs an answer waits for it as long as the own request lasts.
type Programs struct {
	users KeyChecker
	log   *slog.Logger
	now   func() time.Time

	good    *cache[*program]
	refused *cache[refused]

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

// program is a key that was good when it was asked for.
type program struct {
	principal contract.Principal
	expires   time.Time // zero for never
	asked     time.Time
	// renewAt is at which age the next use has it asked for again.
	renewAt atomic.Int64
}

// refused is a key that was not good when it was asked for.
type refused struct {
	err   error
	asked time.Time
}

// NewPrograms returns programs that nobody asks for until Start.
func NewPrograms(p ProgramsParams) *Programs {
	slots := max(p.Questions, 2)
	reserved := max(slots/4, 1)
	return &Programs{
		users: p.Users, log: p.Log, now: p.Now,
		good: newCache[*program](p.Remembered), refused: newCache[refused](refusedKeys),
		reservedSlots: make(chan struct{}, reserved), sharedSlots: make(chan struct{}, slots-reserved),
	}
}

// Start allows calls to the user module. Until then, checks wait.
func (p *Programs) Start(ctx context.Context) error {
	p.ctx, p.cancel = context.WithCancel(context.WithoutCancel(ctx))
	for _, slots := range []chan struct{}{p.reservedSlots, p.sharedSlots} {
		for range cap(slots) {
			slots <- struct{}{}
		}
	}
	return nil
}

// Stop cancels the running checks and waits until they have ended.
func (p *Programs) Stop() {
	p.running.Close()
	p.cancel()
	<-p.running.Idle()
}

// Authenticate answers Unauthenticated "invalid_api_key" or "api_key_expired" for a key that is not good, and
// Unavailable "api_keys_unchecked" while nobody can tell.
func (p *Programs) Authenticate(ctx context.Context, text string) (contract.Principal, error) {
	d := digestOf(text) // as the user module does it, so that what is remembered need not be taken apart
	now := p.now()
	k, known := p.good.get(d)
	if known && now.Sub(k.asked) < answerLife {
		// The swap lets only one request per renewAgain start a renewal.
		if age, due := now.Sub(k.asked), k.renewAt.Load(); int64(age) >= due && k.renewAt.CompareAndSwap(due, int64(age+renewAgain)) {
			go p.renew(k.principal.Key, d)
		}
		return k.at(now)
	}
	if r, ok := p.refused.get(d); ok && !known && now.Sub(r.asked) < answerLife {
		return contract.Principal{}, r.err
	}
	id, sum, ok := user.ParseAPIKey(text)
	if !ok {
		return contract.Principal{}, errNoKey
	}
	k, err := p.ask(ctx, id, digest(sum), known)
	if err != nil {
		return contract.Principal{}, err
	}
	return k.at(p.now())
}

// at returns the principal at a time: an expiry holds at once, however young the answer is.
func (k *program) at(now time.Time) (contract.Principal, error) {
	if !k.expires.IsZero() && !now.Before(k.expires) {
		return contract.Principal{}, errKeyExpired
	}
	return k.principal, nil
}

// What the user module would say of such keys.
var (
	errNoKey = status.New(status.Unauthenticated, "invalid_api_key", "the API key is not valid").
			With(status.DetailHint, "it was revoked or is incomplete; the operator can create another: holon apikey create")
	errKeyExpired = status.New(status.Unauthenticated, "api_key_expired", "the API key has expired").
			With(status.DetailHint, "the operator can create another: holon apikey create")
)

// unchecked is what those get whose key nobody can tell about. It is never Unauthenticated, which has clients throw good
// keys away.
func unchecked(why error) error {
	return status.New(status.Unavailable, "api_keys_unchecked", "API keys cannot be checked: module user does not answer").
		With(status.DetailRetryAfter, "1").WithCause(why)
}

// checkResult is the outcome of one call to the user module. All requests that waited for the call share it.
type checkResult struct {
	key *program
	err error
	// calls is the call's entry for the journals of those requests.
	calls contract.Tree
}

// renew checks a cached key again before its entry expires, so that no request has to wait. If no slot becomes free in time, a
// later request tries again.
func (p *Programs) renew(id string, d digest) {
	ctx, cancel := context.WithTimeout(context.Background(), renewAgain)
	defer cancel()
	_, _ = p.ask(ctx, id, d, true) // the result goes into the cache
}

// ask joins the running check of a key, or starts one, and waits for the result until ctx ends.
func (p *Programs) ask(ctx context.Context, id string, d digest, known bool) (*program, error) {
	for began := time.Now(); ctx.Err() == nil; {
		select {
		case <-ctx.Done():
		case shared := <-p.checks.DoChan(string(d[:]), func() (any, error) { return p.check(ctx, id, d, known) }):
			// An error means that the request which started the check ended before it got a slot. The loop then starts a new check.
			if shared.Err == nil {
				result := shared.Val.(checkResult)
				result.addToJournal(ctx, began)
				return result.key, result.err
			}
		}
	}
	return nil, unchecked(ctx.Err())
}

// check waits for a slot and calls the user module. ctx limits only the wait, and the only error is that of ctx.
func (p *Programs) check(ctx context.Context, id string, d digest, known bool) (checkResult, error) {
	if !p.running.Begin() {
		return checkResult{err: unchecked(errStopped)}, nil
	}
	defer p.running.End()
	var reserved chan struct{}
	if known {
		reserved = p.reservedSlots
	}
	select {
	case slot := <-reserved:
		defer func() { reserved <- slot }()
	case slot := <-p.sharedSlots:
		defer func() { p.sharedSlots <- slot }()
	case <-ctx.Done():
		return checkResult{}, ctx.Err()
	}
	if p.running.Closed() {
		return checkResult{err: unchecked(errStopped)}, nil
	}
	asked := p.now()
	measured, journal := contract.WithJournal(p.ctx, time.Now())
	journal.Measure()
	reply, err := callSafely(measured, askTimeout, func(ctx context.Context) (user.CheckAPIKeyReply, error) {
		return p.users.CheckAPIKey(ctx, user.CheckAPIKeyRequest{ID: id, Digest: d[:]})
	})
	result := checkResult{calls: journal.End()}
	result.key, result.err = p.settle(id, d, asked, reply, err)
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

// settle remembers an answer and hands it to those who wait. An answer that comes too late to be believed is none.
func (p *Programs) settle(id string, d digest, asked time.Time, reply user.CheckAPIKeyReply, err error) (*program, error) {
	late := p.now().Sub(asked) >= answerLife
	switch {
	case status.CodeOf(err) == status.Unauthenticated:
		p.good.drop(d)
		p.refused.put(d, refused{err, asked})
		return nil, err
	case err != nil || late || reply.Subject == "" || reply.Key != id:
		err = cmp.Or(err, errors.New("the answer came too late, or is about another key"))
		p.log.Debug("API key not checked", "key", id, "err", err)
		if k, ok := p.good.get(d); ok {
			k.renewAt.Store(int64(p.now().Sub(k.asked) + renewAgain))
		}
		return nil, unchecked(err)
	}
	k := &program{
		principal: contract.Principal{Subject: reply.Subject, Scopes: slices.Clone(reply.Scopes), Key: reply.Key},
		expires:   reply.ExpiresAt, asked: asked,
	}
	k.renewAt.Store(int64(renewAfter))
	if _, before := p.good.get(d); !before {
		p.log.Info("API key in use", "audit", "api_key", "key", reply.Key, "owner", reply.Subject, "scopes", reply.Scopes)
	}
	p.good.put(d, k)
	return k, nil
}

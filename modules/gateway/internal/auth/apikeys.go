package auth

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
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
	users     KeyChecker
	questions int
	log       *slog.Logger
	now       func() time.Time

	good    *cache[*program]
	refused *cache[refused]

	// known and strange are the lines of questions, of keys that have been good before and of others.
	known, strange chan *question
	// mu guards pending, in which there is no more than one question for a key. Nothing is locked or waited for under it.
	mu      sync.Mutex
	pending map[digest]*question

	cancel context.CancelFunc
	done   chan struct{}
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
	return &Programs{
		users: p.Users, questions: max(p.Questions, 2), log: p.Log, now: p.Now,
		good: newCache[*program](p.Remembered), refused: newCache[refused](refusedKeys),
		known: make(chan *question), strange: make(chan *question), pending: make(map[digest]*question),
		done: make(chan struct{}),
	}
}

// Authenticate answers Unauthenticated "invalid_api_key" or "api_key_expired" for a key that is not good, and
// Unavailable "api_keys_unchecked" while nobody can tell.
func (p *Programs) Authenticate(ctx context.Context, text string) (contract.Principal, error) {
	d := digestOf(text) // as the user module does it, so that what is remembered need not be taken apart
	now := p.now()
	k, known := p.good.get(d)
	if known && now.Sub(k.asked) < answerLife {
		if now.Sub(k.asked) >= time.Duration(k.renewAt.Load()) {
			p.renew(k.principal.Key, d)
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

// question is one about an API key, for all who wait for its answer.
type question struct {
	id     string
	digest digest
	came   chan struct{} // closed when what follows is settled
	key    *program
	err    error
	// calls has the call of the user module.
	calls contract.Tree
	// dropped says that nobody was asked, because who stood in line with it has gone.
	dropped bool
}

// ask waits for the answer to the question that is pending for a key, or else stands in line with a new one.
func (p *Programs) ask(ctx context.Context, id string, d digest, known bool) (*program, error) {
	began, line := time.Now(), p.strange
	if known {
		line = p.known
	}
	for {
		q, own := p.join(id, d)
		if own {
			if err := p.queue(ctx, line, q); err != nil {
				p.drop(q)
				return nil, unchecked(err)
			}
		}
		select {
		case <-p.done:
			return nil, unchecked(errStopped)
		case <-ctx.Done():
			return nil, unchecked(ctx.Err())
		case <-q.came:
			if !q.dropped {
				q.note(ctx, began)
				return q.key, q.err
			}
		}
	}
}

// note adds the call of the user module to the journal of a request that has waited for it since began. So the meter shows that the request
// needed that module.
func (q *question) note(ctx context.Context, began time.Time) {
	now := time.Now()
	for _, b := range q.calls.Calls {
		b.Took = min(b.Took, now.Sub(began)) // the request may have joined a call that was under way
		b.Served, b.Goroutine = min(b.Served, b.Took), 0
		contract.JournalOf(ctx).Add(now.Add(-b.Took), b)
	}
}

// queue waits until somebody takes the question.
func (p *Programs) queue(ctx context.Context, line chan<- *question, q *question) error {
	select {
	case line <- q:
		return nil
	case <-p.done:
		return errStopped
	case <-ctx.Done():
		return ctx.Err()
	}
}

// renew asks for a key in the background, if anybody is free to.
func (p *Programs) renew(id string, d digest) {
	q, own := p.join(id, d)
	if !own {
		return
	}
	select {
	case p.known <- q:
	default:
		p.drop(q) // the next use tries again
	}
}

// join returns the question that is pending for a key, or a new one that is the caller's own to put or to drop.
func (p *Programs) join(id string, d digest) (q *question, own bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if q, ok := p.pending[d]; ok {
		return q, false
	}
	q = &question{id: id, digest: d, came: make(chan struct{})}
	p.pending[d] = q
	return q, true
}

func (p *Programs) drop(q *question) {
	q.dropped = true
	p.finish(q)
}

// finish hands the answer to those who wait and makes room for the next question.
func (p *Programs) finish(q *question) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.pending, q.digest)
	close(q.came)
}

// Start begins to ask.
func (p *Programs) Start(ctx context.Context) error {
	ctx, p.cancel = context.WithCancel(context.WithoutCancel(ctx))
	var all sync.WaitGroup
	reserved := max(p.questions/4, 1)
	for i := range p.questions {
		strange := p.strange
		if i < reserved {
			strange = nil // who floods us with made-up keys does not keep good ones waiting
		}
		all.Go(func() { p.work(ctx, strange) })
	}
	go func() {
		all.Wait()
		close(p.done)
	}()
	return nil
}

// Stop ends the asking, in the middle of questions too.
func (p *Programs) Stop() {
	p.cancel()
	<-p.done
}

// work puts one question after the other.
func (p *Programs) work(ctx context.Context, strange chan *question) {
	for {
		var q *question
		select {
		case <-ctx.Done():
			return
		case q = <-p.known:
		case q = <-strange:
		}
		asked := p.now()
		measured, journal := contract.WithJournal(ctx, time.Now())
		journal.Measure()
		reply, err := p.put(measured, q)
		q.calls = journal.End()
		p.settle(q, asked, reply, err)
	}
}

// put asks the user module. What is called is foreign to this package, and a panic there must not end the process.
func (p *Programs) put(ctx context.Context, q *question) (reply user.CheckAPIKeyReply, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("panic: %v", v)
		}
	}()
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return p.users.CheckAPIKey(ctx, user.CheckAPIKeyRequest{ID: q.id, Digest: q.digest[:]})
}

// settle remembers an answer and hands it to those who wait. An answer that comes too late to be believed is none.
func (p *Programs) settle(q *question, asked time.Time, reply user.CheckAPIKeyReply, err error) {
	late := p.now().Sub(asked) >= answerLife
	switch {
	case err == nil && !late && reply.Subject != "" && reply.Key == q.id:
		q.key = &program{
			principal: contract.Principal{Subject: reply.Subject, Scopes: slices.Clone(reply.Scopes), Key: reply.Key},
			expires:   reply.ExpiresAt, asked: asked,
		}
		q.key.renewAt.Store(int64(renewAfter))
		if _, before := p.good.get(q.digest); !before {
			p.log.Info("API key in use", "audit", "api_key", "key", reply.Key, "owner", reply.Subject, "scopes", reply.Scopes)
		}
		p.good.put(q.digest, q.key)
	case status.CodeOf(err) == status.Unauthenticated:
		q.err = err
		p.good.drop(q.digest)
		p.refused.put(q.digest, refused{err, asked})
	default:
		if err == nil {
			err = errors.New("the answer came too late, or is about another key")
		}
		q.err = unchecked(err)
		p.log.Debug("API key not checked", "key", q.id, "err", err)
		if k, ok := p.good.get(q.digest); ok {
			k.renewAt.Store(int64(p.now().Sub(k.asked) + renewAgain))
		}
	}
	p.finish(q)
}

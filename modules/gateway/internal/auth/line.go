package auth

import (
	"context"
	"time"

	"holon/transport/contract"
)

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

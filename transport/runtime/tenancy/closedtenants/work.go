package closedtenants

import (
	"context"
	"strings"
	"sync/atomic"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/tenancy"
)

// Work is a running transaction, handler, job or step. Its tenant is decoded only by [Set.AwaitIdle]. A nil Work is not tracked.
//
// Work is registered before it checks whether its tenant is closed. So either it sees the closed tenant, or AwaitIdle sees it.
type Work struct {
	set         *Set
	key, values string
	// transactionCtx is the context that has begun a transaction, and nil for other work.
	transactionCtx context.Context
	// isMixed is true once a statement of the transaction has had other context values than its beginning.
	isMixed atomic.Bool
	// ended is nil until somebody waits.
	ended chan struct{}
}

// Track registers a handler, job or step until [Work.End]. key is its stored key, and ctx has its context values.
func (s *Set) Track(ctx context.Context, key string) *Work {
	if s == nil || s.name == "" && !strings.Contains(key, tenancy.Separator) {
		return nil
	}
	return s.add(&Work{set: s, key: key, values: callctx.EncodedValuesOf(ctx)})
}

// BeginTransaction registers a transaction until [Work.End]. It fails like [Set.Check].
func (s *Set) BeginTransaction(ctx context.Context) (*Work, error) {
	if s == nil || s.name == "" {
		return nil, nil
	}
	w := s.add(&Work{set: s, values: callctx.EncodedValuesOf(ctx), transactionCtx: ctx})
	if err := s.Check(ctx); err != nil {
		w.End()
		return nil, err
	}
	return w, nil
}

func (s *Set) add(w *Work) *Work {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running[w] = struct{}{}
	return w
}

// Check is [Set.Check] for a statement of a transaction. The statement also passes if the transaction has begun with [Exempt].
func (w *Work) Check(ctx context.Context) error {
	if w == nil {
		return nil
	}
	if callctx.EncodedValuesOf(ctx) != w.values {
		w.isMixed.Store(true)
	}
	if err := w.set.Check(ctx); err != nil && !isExempt(w.transactionCtx) {
		return err
	}
	return nil
}

// End removes the work from its Set.
func (w *Work) End() {
	if w == nil {
		return
	}
	w.set.mu.Lock()
	defer w.set.mu.Unlock()
	delete(w.set.running, w)
	if w.ended != nil {
		close(w.ended)
	}
}

func (w *Work) owner() string { return w.set.OwnerOf(w.key, w.values) }

// mayWriteForAnyTenant reports whether w is a transaction that is not limited to one tenant.
func (w *Work) mayWriteForAnyTenant() bool {
	return w.transactionCtx != nil && (w.isMixed.Load() || w.owner() == "")
}

// AwaitIdle waits until no work of a closed tenant runs. It also waits for the running transactions that are not limited to one tenant,
// because they may have written for this one. It does not wait for later ones, so they cannot hold it up.
func (s *Set) AwaitIdle(ctx context.Context, id string) error {
	isOfTenant := func(w *Work) bool { return w.owner() == id }
	awaited := s.endsOf(func(w *Work) bool { return isOfTenant(w) || w.mayWriteForAnyTenant() })
	for ; len(awaited) > 0; awaited = s.endsOf(isOfTenant) { // a job may have started a step that outlives it
		for _, ended := range awaited {
			select {
			case <-ended:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return nil
}

// endsOf returns a channel for each selected piece of running work, which is closed at its end.
func (s *Set) endsOf(isSelected func(*Work) bool) (ends []chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for w := range s.running {
		if !isSelected(w) {
			continue
		}
		if w.ended == nil {
			w.ended = make(chan struct{})
		}
		ends = append(ends, w.ended)
	}
	return ends
}

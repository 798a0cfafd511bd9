package sqldriver

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"holon/transport/contract"
)

var (
	errRolledBack  = errors.New("the transaction was rolled back")
	errEndedWithin = errors.New("the transaction was rolled back: commit it after storage.InTx has returned, not inside of its function")
)

// held is a transaction that Begin has started outside of any write function. A goroutine holds it open until it is told how it ends.
type held struct {
	handle *Handle
	run    *Run
	// member is what marks a context as part of it, nil for a read-only one.
	member any

	mu sync.Mutex
	// users is how many statements and functions use it now, and used when the last one returned.
	users int
	used  time.Time
	// verdict is nil for a commit. It is set once, together with ending. free is closed when it has no users after that.
	ending  bool
	verdict error
	free    chan struct{}

	// outcome is set before done is closed.
	outcome error
	done    chan struct{}
}

// begin begins a transaction outside of any write function.
func (h *Handle) begin(ctx context.Context, readOnly bool) (transaction, error) {
	begin := func() (*held, error) { return h.hold(ctx, readOnly) }
	t, err := begin()
	if h.postgres {
		return &replaying{held: t, begin: begin, ctx: ctx}, err
	}
	return t, err
}

func (h *Handle) hold(ctx context.Context, readOnly bool) (*held, error) {
	t := &held{handle: h, free: make(chan struct{}), done: make(chan struct{})}
	begun := make(chan struct{})
	keep := func(run *Run) error {
		t.run, t.used = run, time.Now()
		close(begun)
		return t.wait(ctx)
	}
	work := func() error {
		return h.write(ctx, true, func(ctx context.Context, _ Conn) error {
			run, err := h.store.Join(ctx)
			if t.member = contract.TransactionOf(ctx); err != nil {
				return err
			}
			return keep(run)
		})
	}
	if readOnly {
		work = func() error { return h.snapshot(ctx, keep) }
	}
	if !h.busy.Begin() {
		return nil, h.store.NotOpen()
	}
	go func() {
		defer h.busy.End()
		t.outcome = work()
		close(t.done)
	}()
	select {
	case <-begun:
		return t, nil
	case <-t.done:
		return nil, t.outcome
	}
}

// wait returns the verdict. It gives one itself when the transaction is left idle or the module stops.
func (t *held) wait(ctx context.Context) error {
	h := t.handle
	timer := time.NewTimer(h.Limits.Idle)
	defer timer.Stop()
	for {
		select {
		case <-t.free:
			return t.verdict
		case <-h.stopping.Done():
			t.decide(h.store.NotOpen())
			<-t.free
		case <-timer.C:
			left := h.Limits.Idle - t.idle()
			if timer.Reset(left); left <= 0 {
				t.decide(h.leftIdle(ctx))
				<-t.free
			}
		}
	}
}

func (t *held) idle() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.users > 0 {
		return 0
	}
	return time.Since(t.used)
}

// decide says how the transaction ends, unless that was said before. It reports whether the transaction is still in use.
func (t *held) decide(verdict error) (inUse bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.ending {
		if t.ending, t.verdict = true, verdict; t.users == 0 {
			close(t.free)
		} else {
			t.verdict = cmp.Or(verdict, errEndedWithin)
		}
	}
	return t.users > 0
}

// use runs work, and keeps the transaction open meanwhile.
func (t *held) use(work func() error) error {
	t.mu.Lock()
	if t.ending {
		defer t.mu.Unlock()
		return cmp.Or(t.verdict, ErrEnded)
	}
	t.users++
	t.mu.Unlock()
	defer func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.users, t.used = t.users-1, time.Now(); t.users == 0 && t.ending {
			close(t.free)
		}
	}()
	return t.handle.store.Explain(work())
}

func (t *held) do(ctx context.Context, c *call) error {
	return t.use(func() error { return t.run.do(ctx, c) })
}

func (t *held) share() (member any, use func(func() error) error) { return t.member, t.use }

func (t *held) Commit() error {
	if inUse := t.decide(nil); inUse {
		return t.verdict
	}
	<-t.done
	return t.outcome
}

// Rollback cannot fail: a transaction that is not committed is gone with its connection.
func (t *held) Rollback() error {
	t.abort(errRolledBack)
	return nil
}

// abort rolls back. Further uses get the error why.
func (t *held) abort(why error) {
	if inUse := t.decide(why); !inUse { // else the caller may be the user, and would wait for itself
		<-t.done
	}
}

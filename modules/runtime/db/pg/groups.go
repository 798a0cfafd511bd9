package pg

import (
	"context"
	"errors"
	"slices"
	"time"

	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/write"
)

const (
	// groupLockTimeout limits the wait for a lock in a transaction that combines many writes. The limit is short, because the wait
	// delays all of those writes. It also resolves deadlocks between such transactions.
	groupLockTimeout = 100 * time.Millisecond
	// maxGroupAttempts is how many times a transaction that combines many writes is tried. After that, each write runs in its own
	// transaction.
	maxGroupAttempts = 4
	// groupTimeout limits the time for the statements of a group, because one slow statement delays all writes behind it. After that
	// time, the writes of the group are sent alone.
	groupTimeout = 250 * time.Millisecond
)

var (
	// errSendAlone means that a write's statements must be sent again, in a transaction of their own.
	errSendAlone = errors.New("the write has left its group")
	// errGroupNotCommitted means that the write function must run again, because its commit statements must not be sent twice.
	errGroupNotCommitted = errors.New("the server has refused the commit of a group")
)

// groupCommitter commits many writes in one PostgreSQL transaction, with only two round trips. It serves modules that share commits,
// and the records of flows.
//
// The write functions have already returned, but the driver has delayed their statements. groupCommitter sends the statements write by
// write, and commits only if none has failed.
type groupCommitter struct {
	module    string
	pools     *modulePools
	committer *committer
	// timeout is groupTimeout, except in tests.
	timeout time.Duration

	// waiting passes a write to the caller that commits the next group. That caller has an element in sending, which guards maxGroupSize.
	waiting chan *pendingWrite
	sending chan struct{}
	// maxGroupSize is the current limit of writes in one transaction. A conflict or a lock timeout halves the limit. Any other outcome
	// adds 1, up to write.MaxBatchSize.
	maxGroupSize int
}

// pendingWrite is a write that waits to be committed in one transaction with other writes. Its function has returned, and its SQL
// statements are buffered but not yet sent.
type pendingWrite struct {
	statements       pgdriver.DelayedStatements
	commitStatements []pgdriver.CommitStatement
	done             chan error
}

// commit waits until the buffered statements of one write are committed together with other writes. All callers must pass the same
// options. If ctx ends while the write still waits for a group, the write is withdrawn.
func (g *groupCommitter) commit(ctx context.Context, o pgdriver.TxOptions, buffered pgdriver.DelayedStatements, commitStatements []pgdriver.CommitStatement) error {
	w := &pendingWrite{statements: buffered, commitStatements: commitStatements, done: make(chan error, 1)}
	select {
	case g.waiting <- w:
	case g.sending <- struct{}{}:
		defer func() { <-g.sending }()
		g.send(ctx, o, w)
	case <-time.After(retryTimeout):
		return pgdriver.ErrNoFreeConn
	case <-ctx.Done():
		return write.NotBegunError(g.module, ctx.Err())
	}
	return <-w.done
}

// send commits the writes of group together with those that are waiting, and passes each its result.
//
//nolint:contextcheck // the group belongs to no single caller
func (g *groupCommitter) send(callerCtx context.Context, o pgdriver.TxOptions, group ...*pendingWrite) {
	ctx, cancel := context.WithCancel(context.Background()) // the values of a job would limit the group to the connections for jobs
	defer cancel()
	defer context.AfterFunc(callerCtx, cancel)()
	err := withSession(context.WithoutCancel(ctx), g.pools.grouping, func(session *pgdriver.Session) error {
		session.Begin(o)
		err := session.AcquireConn(ctx) // more writes can arrive while this waits for a connection
		if ctx.Err() != nil {
			return write.NotBegunError(g.module, callerCtx.Err())
		}
		for more := true; more && len(group) < g.maxGroupSize; {
			select {
			case w := <-g.waiting:
				group = append(group, w)
			default:
				more = false
			}
		}
		if err == nil {
			group, err = g.commitGroup(context.WithoutCancel(ctx), session, o, group)
		}
		return err
	})
	for _, w := range group {
		w.done <- err
	}
}

// commitGroup sends the buffered statements of several writes, and commits them in one transaction. It returns the writes whose
// callers are still waiting, and the result to give them.
//
// A write whose statement fails leaves the group, because the failure may depend on writes that are not committed. The statements of
// the other writes are then sent again, but their functions do not run again.
func (g *groupCommitter) commitGroup(ctx context.Context, session *pgdriver.Session, o pgdriver.TxOptions, group []*pendingWrite) ([]*pendingWrite, error) {
	for try := 0; try < maxGroupAttempts && len(group) > 0; try++ {
		session.Begin(o)
		var commitStatements []pgdriver.CommitStatement
		for _, w := range group {
			session.AttachDelayedStatements(w.statements)
			commitStatements = append(commitStatements, w.commitStatements...)
		}
		limited, cancel := context.WithTimeout(ctx, g.timeout)
		err := session.Flush(limited)
		flushed := err == nil
		timedOut := limited.Err() != nil
		cancel()
		if flushed {
			err = g.committer.commit(ctx, session, commitStatements, len(group))
		}
		kind := postgres.KindOf(err)
		if kind == postgres.Conflict || kind == postgres.Busy {
			g.maxGroupSize = max(g.maxGroupSize/2, 1)
		} else {
			g.maxGroupSize = min(g.maxGroupSize+1, write.MaxBatchSize)
		}
		if _, unknown := errors.AsType[*unconfirmedCommitError](err); err == nil || unknown {
			return group, err
		}
		rollbackErr := session.Rollback(ctx)
		switch {
		case kind == postgres.Unavailable:
			return group, err
		case flushed:
			return group, errGroupNotCommitted
		case rollbackErr != nil || timedOut:
			return group, errSendAlone
		}
		if kind != postgres.Conflict {
			group = slices.DeleteFunc(group, func(w *pendingWrite) bool {
				failed := session.HasFailed(w.statements)
				if failed {
					w.done <- errSendAlone
				}
				return failed
			})
		}
	}
	return group, errSendAlone
}

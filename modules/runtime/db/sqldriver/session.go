package sqldriver

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"strings"
	"sync"

	"holon/modules/runtime/db/pg/pgdriver"
)

var (
	errNeedsSession = errors.New("this statement changes its session, which the next statement would not get: " +
		"run both in one transaction, or on PostgreSQL on one db.Conn")
	errConnInTransaction = errors.New("a Conn with its own settings, locks or temporary tables cannot join the transaction of this context: " +
		"give the statement another context, or run it on the *sql.DB")
)

// session makes a sql.Conn one session of PostgreSQL, from its first statement until it is closed.
type session struct {
	// pin is nil before the first statement. close releases it.
	pin   *pgdriver.Pin
	close func()
	// rows is the last result, which may still occupy the connection.
	rows *rows
	// joinedTx is nil unless a statement has changed the session of its context's transaction, as ent's WithVar does. Only that
	// transaction has the change, so all further statements go there.
	joinedTx any
}

// isCalledBy reports whether a function with this prefix is among the nearest callers. database/sql does not tell its driver whether a
// connection is for a sql.Conn or for a single statement, so only the call stack shows that.
func isCalledBy(prefix string, depth int) bool {
	var callers [11]uintptr
	return slices.ContainsFunc(callers[:runtime.Callers(3, callers[:depth])], func(pc uintptr) bool {
		return strings.HasPrefix(runtime.FuncForPC(pc-1).Name(), prefix)
	})
}

// attach returns a context whose statements run in the session. The session ends at the latest when h stops.
func (s *session) attach(ctx context.Context, h *Handle) (context.Context, error) {
	if s.rows.isStreaming() {
		s.rows.err = s.rows.bufferRows(noByteLimit)
	}
	if s.pin == nil {
		if err := s.pinConnection(ctx, h); err != nil {
			return nil, err
		}
	}
	return pgdriver.WithPin(ctx, s.pin), nil
}

// pinConnection sets pin and close.
func (s *session) pinConnection(ctx context.Context, h *Handle) error {
	if !h.inFlight.Begin() {
		return h.store.NotOpenError()
	}
	err := h.store.ReadOnce(ctx, func(pool Pool) (err error) {
		s.pin, err = pgdriver.NewPin(ctx, pool.(postgresPool).db)
		return err
	})
	if err != nil {
		h.inFlight.End()
		return err
	}
	release := sync.OnceFunc(func() {
		s.pin.Close()
		h.inFlight.End()
	})
	cancel := context.AfterFunc(h.stopCtx, release)
	s.close = func() {
		cancel()
		release()
	}
	return nil
}

package pgdriver

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"sync"

	"holon/modules/runtime/db/connpool"
)

// SessionPool lends sessions without database/sql, to a caller that is itself a driver of database/sql. It needs no Close, because an
// idle session has no connection.
type SessionPool struct{ sessions *connpool.Pool[sqlConn] }

// NewSessionPool returns a pool whose sessions are like those of db, and as many. db must come from [Pool.Open] of a pool that is not
// Dedicated, and must stay open while sessions are borrowed.
func NewSessionPool(db *sql.DB) *SessionPool {
	from := db.Driver().(*connector)
	return &SessionPool{connpool.New(db.Stats().MaxOpenConnections, from.connect)}
}

// Borrow waits for a session, or until ctx ends. The caller must call Return or Discard on the result, once.
func (p *SessionPool) Borrow(ctx context.Context) (*BorrowedSession, error) {
	conn, err := p.sessions.Borrow(ctx)
	if err != nil {
		return nil, err
	}
	return &BorrowedSession{pool: p, conn: conn}, nil
}

// BorrowedSession is a [Session] from a [SessionPool]. It is safe for concurrent use.
type BorrowedSession struct {
	pool *SessionPool
	conn sqlConn

	mu       sync.Mutex
	hasEnded bool
}

// Use calls work with exclusive use of the session. It returns sql.ErrConnDone after Return or Discard.
func (b *BorrowedSession) Use(work func(*Session) error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.hasEnded {
		return sql.ErrConnDone
	}
	return work(b.conn.session)
}

// BeginTx begins a transaction. The methods of the result must be called through Use.
func (b *BorrowedSession) BeginTx(ctx context.Context, o driver.TxOptions) (tx driver.Tx, err error) {
	err = b.Use(func(*Session) error {
		tx, err = b.conn.BeginTx(ctx, o)
		return err
	})
	return tx, err
}

// Return gives the session back to its pool.
func (b *BorrowedSession) Return() {
	b.end()
	b.pool.sessions.Return(b.conn)
}

// Discard closes the session.
func (b *BorrowedSession) Discard() {
	b.end()
	b.pool.sessions.Discard(b.conn)
}

func (b *BorrowedSession) end() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.hasEnded = true
}

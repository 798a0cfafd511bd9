package sqldriver

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"holon/transport/status"
	"holon/transport/wake"
)

// Conn is one of the module's own connections, or a pool of them.
type Conn interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
	QueryContext(context.Context, string, ...any) (*sql.Rows, error)
	PrepareContext(context.Context, string) (*sql.Stmt, error)
}

// Store is a module's database. Its writes and reads refuse a store that is not open.
type Store interface {
	// Join returns the run of the write function that ctx belongs to, and nil for a context without a transaction.
	Join(ctx context.Context) (*Run, error)
	// Write runs fn as a write function. Unless once is set, it runs again after a conflict and in strict mode.
	Write(ctx context.Context, once bool, fn func(context.Context, Conn) error) error
	// Read runs fn with the readers, and again after a conflict.
	Read(ctx context.Context, fn func(context.Context, Conn) error) error
	// ReadOnce runs fn once, with the pool of the readers.
	ReadOnce(ctx context.Context, fn func(*sql.DB) error) error
	// Stream reports whether a result may keep its reader until done is called. On PostgreSQL the modules of a node share connections.
	Stream() (done func(), ok bool)
	// Again runs work, and again after a pause as long as it fails with a conflict. Only PostgreSQL has it.
	Again(ctx context.Context, work func() error) error
	// Explain gives an error of the database its meaning for callers.
	Explain(error) error
	// Opened reports whether the store has ever been open, and NotOpen is the error of using it while it is not.
	Opened() bool
	NotOpen() error
}

// Limits keep a mistake of the caller from blocking the module for ever.
type Limits struct {
	// Turn is how long a write waits for the writer. Idle is how long a transaction of Begin may go without a statement. It is the
	// longer one, so that a statement that waits for its own goroutine's transaction gets the error that says so.
	Turn, Idle time.Duration
}

// maxStreams is how many large results keep a reader at once; further ones are read whole. It is half the readers of a file, so that
// queries inside of loops over rows always find one.
const maxStreams = 4

// Handle is the driver and the connector of one store.
type Handle struct {
	DB     *sql.DB
	Limits Limits

	store  Store
	module string
	// isPostgres tells the engines apart.
	isPostgres bool
	log        *slog.Logger

	streamSlots chan struct{}
	stopCtx     context.Context
	stop        context.CancelFunc
	// inFlight counts held transactions and streams.
	inFlight wake.InFlight
}

// New returns the handle of a store. Shutdown must follow.
func New(store Store, module string, isPostgres bool, log *slog.Logger) *Handle {
	h := &Handle{
		Limits: Limits{Turn: 5 * time.Second, Idle: 10 * time.Second},
		store:  store, module: module, isPostgres: isPostgres, log: log, streamSlots: make(chan struct{}, maxStreams),
	}
	h.stopCtx, h.stop = context.WithCancel(context.Background())
	h.DB = sql.OpenDB(h)
	h.DB.SetMaxIdleConns(64) // they are a few bytes each
	return h
}

// Connect returns a connection, which holds nothing until it begins a transaction.
func (h *Handle) Connect(context.Context) (driver.Conn, error) { return &conn{handle: h}, nil }

// Driver returns the handle itself, so that it can be found from its sql.DB.
func (h *Handle) Driver() driver.Driver { return h }

// Open refuses: a handle has no address.
func (*Handle) Open(string) (driver.Conn, error) { return nil, errors.ErrUnsupported }

// Stop rolls back the transactions of Begin and ends streams, so that the store does not wait for them.
func (h *Handle) Stop() {
	h.inFlight.Close()
	h.stop()
}

// Shutdown closes the sql.DB, after the store's work has ended.
func (h *Handle) Shutdown() {
	h.Stop()
	<-h.inFlight.Idle()
	_ = h.DB.Close() // its connections hold nothing
}

// Transact runs fn in a transaction: a new one, or a nested one if ctx has one already.
func (h *Handle) Transact(ctx context.Context, fn func(context.Context) error) error {
	run, err := h.store.Join(ctx)
	if err != nil {
		return err
	}
	if run == nil {
		return h.write(ctx, false, func(ctx context.Context, _ Conn) error { return fn(ctx) })
	}
	tx, err := run.beginNested(context.WithoutCancel(ctx))
	if err != nil {
		return err
	}
	if err := fn(ctx); err != nil { // after a panic the savepoint stays open, which fails the outer function
		_ = tx.Rollback() // so does a rollback that fails
		return err
	}
	return tx.Commit()
}

// execute runs a statement that is not part of a sql.Tx.
func (h *Handle) execute(ctx context.Context, c *call) error {
	switch run, err := h.store.Join(ctx); {
	case err != nil:
		return err
	case run != nil:
		return run.execute(ctx, c)
	case c.kind == kindRead:
		if err := h.read(ctx, c); !errors.Is(err, errReadOnly) {
			return err
		}
	case c.kind != kindWrite:
		return errTransactionControl
	}
	return h.write(ctx, false, func(ctx context.Context, conn Conn) error { return c.runOn(ctx, conn, noByteLimit) })
}

// read runs a query on a reader. It returns errReadOnly if PostgreSQL finds that it writes, as SELECT nextval('s') does.
func (h *Handle) read(ctx context.Context, c *call) error {
	wantsWrite := false
	err := h.store.Read(ctx, func(ctx context.Context, conn Conn) error {
		err := c.runOn(ctx, conn, readAheadBytes)
		if wantsWrite = isReadOnlyError(err); wantsWrite {
			return nil
		}
		if err != nil || c.rows == nil || c.rows.source == nil || h.tryStream(c.rows) {
			return err
		}
		return c.rows.fill(noByteLimit)
	})
	if err != nil && c.rows != nil {
		_ = c.rows.Close() // err says more
	}
	if wantsWrite {
		return cmp.Or(err, errReadOnly)
	}
	return err
}

func isReadOnlyError(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && e.Code == "25006"
}

// tryStream lets the rest of a result be read later, until the handle stops. It reports whether there was room for that.
func (h *Handle) tryStream(r *rows) bool {
	select {
	case h.streamSlots <- struct{}{}:
	default:
		return false
	}
	done, ok := h.store.Stream()
	if ok && !h.inFlight.Begin() {
		done()
		ok = false
	}
	if !ok {
		<-h.streamSlots
		return false
	}
	source := r.source
	end := func() {
		_ = source.Close() // the reader of the rows gets the error
		done()
		<-h.streamSlots
		h.inFlight.End()
	}
	cancel := context.AfterFunc(h.stopCtx, end)
	r.translateError = h.store.Explain
	r.endStream = func() error {
		if !cancel() {
			return h.store.NotOpen()
		}
		end()
		return nil
	}
	return true
}

var errWaitTimeout = errors.New("timed out waiting for other transactions")

// withWaitTimeout runs work with a context that ends if work has not called begun within the limit.
func (h *Handle) withWaitTimeout(ctx context.Context, work func(ctx context.Context, started func() bool) error) error {
	limited, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(h.Limits.Turn, func() { cancel(errWaitTimeout) })
	defer timer.Stop()
	err := work(limited, timer.Stop)
	if !errors.Is(err, context.Canceled) || !errors.Is(context.Cause(limited), errWaitTimeout) {
		return err
	}
	const hint = "inside a transaction, give each statement the transaction's context or its Tx: otherwise the statement waits for that transaction"
	h.log.WarnContext(ctx, "a statement has waited too long for other transactions", "waited", h.Limits.Turn.String(), "hint", hint)
	return status.New(status.Unavailable, "storage_busy", "the storage of module %s has been busy with other transactions for %s", h.module, h.Limits.Turn).
		With(status.DetailRetryAfter, "1").WithCause(errors.New(hint))
}

func (h *Handle) write(ctx context.Context, once bool, fn func(context.Context, Conn) error) error {
	return h.withWaitTimeout(ctx, func(ctx context.Context, started func() bool) error {
		return h.store.Write(ctx, once, func(ctx context.Context, conn Conn) error {
			started()
			return fn(ctx, conn)
		})
	})
}

// withReadOnlyTx runs fn with a read-only transaction on a reader.
func (h *Handle) withReadOnlyTx(ctx context.Context, fn func(*Run) error) error {
	return h.withWaitTimeout(ctx, func(ctx context.Context, started func() bool) error {
		return h.store.ReadOnce(ctx, func(pool *sql.DB) error {
			conn, err := pool.Conn(ctx)
			if started(); err != nil {
				return err
			}
			defer func() { _ = conn.Close() }() // which only puts it back
			tx, err := conn.BeginTx(context.WithoutCancel(ctx), nil)
			if err != nil {
				return err
			}
			if err := fn(&Run{Conn: tx, Mark: func() func() { return func() {} }, Interruptible: true}); err != nil {
				_ = tx.Rollback() // nothing was written
				return err
			}
			return tx.Commit()
		})
	})
}

// reportIdleTimeout logs that a transaction is rolled back for its caller, and returns the error for the caller's next use of it.
func (h *Handle) reportIdleTimeout(ctx context.Context) error {
	const hint = "add `defer tx.Rollback()` after BeginTx, and wait for nothing else inside a transaction"
	h.log.ErrorContext(ctx, "rolled back a transaction that was left open without a statement", "after", h.Limits.Idle.String(), "hint", hint)
	return fmt.Errorf("a transaction of module %s was rolled back after %s without a statement: %s", h.module, h.Limits.Idle, hint)
}

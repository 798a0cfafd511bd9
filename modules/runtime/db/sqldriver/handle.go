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

	"golang.org/x/time/rate"

	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/sqlscan"
	"holon/modules/runtime/db/writeflag"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/tenancy/closedtenants"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

// Store is a module's database, as this driver needs it. Its reads and writes fail while it is not open.
type Store interface {
	// Join returns the write transaction that ctx carries, or nil if ctx carries none.
	Join(ctx context.Context) (*StoreTx, error)
	// Write runs fn in a write transaction. Unless the write is FromBeginTx, fn may run again, as after a serialization conflict.
	Write(ctx context.Context, o WriteOptions, fn func(context.Context) error) error
	// ExecWithoutTransaction runs a statement such as VACUUM. It may be called only on PostgreSQL.
	ExecWithoutTransaction(ctx context.Context, text string) error
	// Read calls fn with the pool of read-only connections, and calls it again after a serialization conflict.
	Read(ctx context.Context, fn func(context.Context, Pool) error) error
	// ReadOnce calls fn with the pool of read-only connections, and never retries it.
	ReadOnce(ctx context.Context, fn func(Pool) error) error
	// RetryConflicts calls work, and retries it after a pause while it fails with a conflict. It may be called only on PostgreSQL.
	RetryConflicts(ctx context.Context, work func() error) error
	// DefaultLevel returns the isolation level of the transactions that request none.
	DefaultLevel() sql.IsolationLevel
	// ClosedTenants returns the tenants whose statements are refused.
	ClosedTenants() *closedtenants.Set
	// TranslateError converts a database error to the error that callers should see.
	TranslateError(error) error
	// WasOpened reports whether the database has ever been open. NotOpenError returns the error for a call that is made while the
	// database is not open.
	WasOpened() bool
	NotOpenError() error
}

// WriteOptions describe a write through the sql.DB.
type WriteOptions struct {
	Origin Origin
	// Level is the isolation level that the caller has requested.
	Level sql.IsolationLevel
	// Statement is the SQL of a single statement outside a transaction, and is otherwise empty.
	Statement string
}

// Origin is the call that has begun a write. The zero value stands for a write that does not come through the sql.DB.
type Origin int

// FromStatement and FromExecOne are for a single statement outside a transaction.
const (
	FromTransact Origin = iota + 1
	FromBeginTx
	FromStatement
	FromExecOne
)

// Timeouts limit how long statements wait and how long transactions stay idle. They keep a caller's mistake, such as a forgotten
// Rollback, from blocking the module forever.
type Timeouts struct {
	// Wait is how long a statement waits for other transactions. Idle is how long a transaction from BeginTx may stay open without a
	// statement.
	//
	// Idle must be longer than Wait. A goroutine that blocks on its own open transaction then gets the timeout error of Wait, which
	// explains that mistake.
	Wait, Idle time.Duration
}

// maxStreams is how many large results may each keep a read connection while their callers read the rows. Further results are read
// into memory completely. The limit is half of SQLite's read connections, so that a query inside a loop over rows always finds a free
// connection.
const maxStreams = 4

// Handle provides the sql.DB for one module's database. It routes each statement to a read connection, to the writer, or to the
// caller's open transaction. It implements driver.Connector and driver.Driver.
type Handle struct {
	DB       *sql.DB
	Timeouts Timeouts

	store      Store
	module     string
	isPostgres bool
	log        *slog.Logger
	// conflictWarning limits how often the remedy for conflicts is logged.
	conflictWarning rate.Sometimes

	parsed      parseCache
	streamSlots chan struct{}
	stopCtx     context.Context
	stop        context.CancelFunc
	// inFlight counts the open transactions from BeginTx, the sessions, and the large results that callers are still reading. All end
	// when stopCtx ends.
	inFlight wake.InFlight
}

// New returns a [Handle], which provides a sql.DB for a module's database. The caller must call Shutdown.
func New(store Store, module string, isPostgres bool, log *slog.Logger) *Handle {
	h := &Handle{
		Timeouts: Timeouts{Wait: 5 * time.Second, Idle: 10 * time.Second},
		store:    store, module: module, isPostgres: isPostgres, log: log, streamSlots: make(chan struct{}, maxStreams),
	}
	h.conflictWarning.Interval = time.Minute
	h.stopCtx, h.stop = context.WithCancel(context.Background())
	h.DB = sql.OpenDB(h)
	h.DB.SetMaxIdleConns(64) // a connection takes only a few bytes
	return h
}

// Connect returns a connection, which holds no resources yet.
func (h *Handle) Connect(ctx context.Context) (driver.Conn, error) {
	c := &conn{handle: h}
	return c, c.ResetSession(ctx)
}

// Driver returns the handle itself, so that callers can get the handle from its sql.DB.
func (h *Handle) Driver() driver.Driver { return h }

// Open always fails, because a handle has no data source name.
func (*Handle) Open(string) (driver.Conn, error) { return nil, errors.ErrUnsupported }

// Stop rolls back the open transactions from BeginTx, and ends the large results that callers are still reading. The database can then
// close without waiting for those callers.
func (h *Handle) Stop() {
	h.inFlight.Close()
	h.stop()
}

// Shutdown calls Stop, waits until all open transactions and results have ended, and closes the sql.DB. Call it after the module's
// database has finished its work.
func (h *Handle) Shutdown() {
	h.Stop()
	<-h.inFlight.Idle()
	_ = h.DB.Close() // the connections hold no resources
}

// supportedLevel fails for an isolation level that the database lacks. SQLite runs one write at a time, which satisfies every level.
func (h *Handle) supportedLevel(level sql.IsolationLevel) (sql.IsolationLevel, error) {
	if !h.isPostgres {
		level = min(level, sql.LevelSerializable)
	}
	return pgdriver.SupportedLevel(level)
}

// Transact runs fn in a transaction: a new one, or a nested one if ctx has one already.
func (h *Handle) Transact(ctx context.Context, level sql.IsolationLevel, fn func(context.Context) error) error {
	level, levelErr := h.supportedLevel(level)
	storeTx, err := h.store.Join(ctx)
	if err := cmp.Or(levelErr, err); err != nil {
		return err
	}
	if storeTx == nil {
		return h.write(ctx, WriteOptions{Origin: FromTransact, Level: level}, func(ctx context.Context, _ *StoreTx) error { return fn(ctx) })
	}
	tx, err := storeTx.beginNested(context.WithoutCancel(ctx), level)
	if err != nil {
		return err
	}
	if err := cmp.Or(fn(ctx), ctx.Err()); err != nil { // after a panic, the savepoint stays open, which fails the outer function
		_ = tx.Rollback() // a failed rollback also fails the outer function
		return cmp.Or(tx.failure, err)
	}
	return tx.Commit()
}

// ExecOne runs a statement that must change exactly one row, in the transaction of ctx or in a new one.
func (h *Handle) ExecOne(ctx context.Context, errNotOneRow error, text string, args []any) error {
	exec := func(ctx context.Context, tx *StoreTx) error {
		c := h.newStatementCall(text, args)
		c.errNotOneRow = errNotOneRow
		return tx.execOne(ctx, c)
	}
	switch storeTx, err := h.store.Join(ctx); {
	case err != nil:
		return err
	case storeTx != nil:
		return exec(ctx, storeTx)
	}
	return h.write(ctx, WriteOptions{Origin: FromExecOne, Statement: text}, exec)
}

func (h *Handle) newStatementCall(text string, args []any) *statementCall {
	c := &statementCall{statement: h.parsed.get(text), args: args}
	if h.isPostgres && len(args) > 0 {
		c.text = sqlscan.ToDollarParameters(text)
	}
	return c
}

// execute runs a statement that is not part of a sql.Tx.
func (h *Handle) execute(ctx context.Context, c *statementCall) error {
	switch storeTx, err := h.store.Join(ctx); {
	case err != nil:
		return err
	case storeTx != nil:
		return storeTx.execute(ctx, c)
	case c.kind == kindRead && c.takesLock: // a second attempt would take the lock twice
	case c.kind == kindRead:
		if err := h.read(ctx, c); !errors.Is(err, errReadOnly) {
			return err
		}
	case c.kind != kindWrite && c.kind != kindCopy:
		return errTransactionControl
	}
	err := h.write(ctx, WriteOptions{Origin: FromStatement, Statement: c.text}, func(ctx context.Context, tx *StoreTx) error { return tx.execute(ctx, c) })
	if pgdriver.NeedsNoTransaction(err) && len(c.args) == 0 && !c.wantsRows {
		return h.store.ExecWithoutTransaction(ctx, c.text)
	}
	return err
}

// read runs a query on a read-only connection. It returns errReadOnly if the query may write on PostgreSQL, for example SELECT
// nextval('s').
func (h *Handle) read(ctx context.Context, c *statementCall) error {
	if h.isPostgres {
		ctx = writeflag.MayBecomeWrite.Set(ctx)
	}
	wantsWrite := false
	err := h.store.Read(ctx, func(ctx context.Context, pool Pool) error {
		err := runOnPool(ctx, pool, c)
		wantsWrite = pgdriver.IsReadOnlyError(err)
		if wantsWrite {
			return nil
		}
		if !c.rows.isStreaming() || h.tryStartStreaming(pool, c.rows) {
			return err
		}
		return c.rows.bufferRows(noByteLimit)
	})
	if err != nil && c.rows != nil {
		_ = c.rows.Close() // err is more useful
	}
	if wantsWrite {
		return cmp.Or(err, errReadOnly)
	}
	return err
}

// tryStartStreaming makes a large result fetch its remaining rows on demand, instead of reading them all into memory. It returns false
// if too many results already do so, or if [Handle.Stop] was called. A later Stop ends the result early.
func (h *Handle) tryStartStreaming(pool Pool, r *rows) bool {
	select {
	case h.streamSlots <- struct{}{}:
	default:
		return false
	}
	done, ok := pool.reserveStream()
	if ok && !h.inFlight.Begin() {
		done()
		ok = false
	}
	if !ok {
		<-h.streamSlots
		return false
	}
	source := &lockedSource{source: r.source}
	r.source = source
	end := func() {
		_ = source.Close() // rows.bufferRows or rows.Close reports the error
		done()
		<-h.streamSlots
		h.inFlight.End()
	}
	cancel := context.AfterFunc(h.stopCtx, end)
	r.translateError = h.store.TranslateError
	r.endStream = func() error {
		if !cancel() {
			return h.store.NotOpenError()
		}
		end()
		return nil
	}
	return true
}

var errWaitTimeout = errors.New("timed out waiting for other transactions")

// withWaitTimeout calls work, and cancels its context if it waits longer than Timeouts.Wait for other transactions. Once work has its
// own transaction, it must call the function started, which stops the timer.
func (h *Handle) withWaitTimeout(ctx context.Context, work func(ctx context.Context, started func() bool) error) error {
	limited, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(h.Timeouts.Wait, func() { cancel(errWaitTimeout) })
	defer timer.Stop()
	err := work(limited, timer.Stop)
	if !errors.Is(err, context.Canceled) || !errors.Is(context.Cause(limited), errWaitTimeout) {
		return err
	}
	const hint = "inside a transaction, give each statement the transaction's context or its Tx: otherwise the statement waits for that transaction"
	h.log.WarnContext(ctx, "a statement has waited too long for other transactions", "waited", h.Timeouts.Wait.String(), "hint", hint)
	return status.New(status.Unavailable, "storage_busy", "the storage of module %s has been busy with other transactions for %s", h.module, h.Timeouts.Wait).
		With(status.DetailRetryAfter, "1").WithCause(errors.New(hint))
}

// write runs fn in a write transaction, which is rolled back if callerCtx ends before fn returns. It fails if other transactions keep fn
// from starting within Timeouts.Wait.
func (h *Handle) write(callerCtx context.Context, o WriteOptions, fn func(context.Context, *StoreTx) error) error {
	return h.withWaitTimeout(callerCtx, func(ctx context.Context, started func() bool) error {
		return h.store.Write(ctx, o, func(ctx context.Context) error {
			started()
			tx, err := h.store.Join(ctx)
			if err != nil {
				return err
			}
			tx.callerCtx = callerCtx
			if tx.Interruptible {
				ctx = callctx.WithinTransaction(callerCtx, callctx.TransactionOf(ctx))
			}
			return cmp.Or(fn(ctx, tx), callerCtx.Err())
		})
	})
}

// withReadOnlyTx runs fn in a transaction on one of the read-only connections.
func (h *Handle) withReadOnlyTx(ctx context.Context, level sql.IsolationLevel, fn func(*StoreTx) error) error {
	work, err := h.store.ClosedTenants().BeginTransaction(ctx)
	if err != nil {
		return err
	}
	defer work.End()
	return h.withWaitTimeout(ctx, func(ctx context.Context, started func() bool) error {
		return h.store.ReadOnce(ctx, func(pool Pool) error {
			conn, err := pool.borrow(ctx)
			started()
			if err != nil {
				return err
			}
			defer conn.giveBack()
			tx := &StoreTx{Conn: conn, OnSavepoint: func() func() { return func() {} }, Work: work, Interruptible: true}
			return conn.withTx(context.WithoutCancel(ctx), level, func() error { return fn(tx) })
		})
	})
}

// reportIdleTimeout logs that an idle transaction is being rolled back. It returns the error that later uses of the transaction get.
func (h *Handle) reportIdleTimeout(ctx context.Context) error {
	const hint = "add `defer tx.Rollback()` after BeginTx, and wait for nothing else inside a transaction"
	h.log.ErrorContext(ctx, "rolled back a transaction that was left open without a statement", "after", h.Timeouts.Idle.String(), "hint", hint)
	return fmt.Errorf("a transaction of module %s was rolled back after %s without a statement: %s", h.module, h.Timeouts.Idle, hint)
}

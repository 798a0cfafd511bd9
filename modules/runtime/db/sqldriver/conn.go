package sqldriver

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"

	sqlite "modernc.org/sqlite/lib"

	"holon/modules/runtime/db/pg/pgdriver"
	"holon/transport/runtime/calls/callctx"
)

// transaction is the implementation behind a sql.Tx. There are three kinds:
//   - nestedTx is a savepoint in an outer transaction.
//   - topLevelTx is a top-level transaction.
//   - postgresTx is a top-level transaction on PostgreSQL, which can lose a conflict.
type transaction interface {
	driver.Tx
	execute(context.Context, *statementCall) error
	// shareThroughContext lets a function run statements in this transaction through its context, without access to the sql.Tx. The caller
	// puts contextValue into the function's context, and calls the function through runInTx.
	shareThroughContext() (contextValue any, runInTx func(work func() error) error)
}

// conn implements driver.Conn, and driver.Tx for its current transaction. It holds no database connection, except through
// session.
type conn struct {
	handle *Handle
	// tx is nil outside of a sql.Tx.
	tx       transaction
	readOnly bool
	// txValues are the context values of BeginTx. They apply to the statements without any, such as those of Tx.Exec.
	txValues string
	// session is nil unless the connection is behind a sql.Conn on PostgreSQL.
	session *session
	// retired keeps database/sql from reusing the connection after an Exec or a Prepare inside a write function. database/sql locks the
	// connection again for Result.RowsAffected and Stmt.Close. If another goroutine had it by then, the two could wait for each other.
	retired bool
}

func (c *conn) BeginTx(ctx context.Context, o driver.TxOptions) (driver.Tx, error) {
	level, err := c.handle.supportedLevel(sql.IsolationLevel(o.Isolation))
	if err != nil {
		return nil, err
	}
	if ctx, err = c.withSession(ctx, statement{}); err != nil {
		return nil, err
	}
	tx, err := c.beginTransaction(ctx, sql.TxOptions{Isolation: level, ReadOnly: o.ReadOnly})
	if err != nil {
		return nil, err
	}
	c.tx = tx
	c.readOnly = o.ReadOnly
	c.txValues = callctx.EncodedValuesOf(ctx)
	return c, nil
}

// beginTransaction sets a savepoint in the transaction of ctx, or begins a top-level transaction if ctx has none.
func (c *conn) beginTransaction(ctx context.Context, o sql.TxOptions) (transaction, error) {
	storeTx, err := c.handle.store.Join(ctx)
	if err != nil {
		return nil, err
	}
	if storeTx == nil {
		return c.handle.begin(ctx, o)
	}
	tx, err := storeTx.beginNested(ctx, o.Isolation)
	if err != nil {
		return nil, err
	}
	if o.ReadOnly && c.handle.isPostgres {
		err = tx.execute(ctx, c.handle.newStatementCall("SET TRANSACTION READ ONLY", nil)) // it ends with the savepoint
	}
	return tx, err
}

// withSession returns the context with which a statement of a sql.Conn reaches its session, or the transaction of ctx.
func (c *conn) withSession(ctx context.Context, st statement) (context.Context, error) {
	switch s := c.session; {
	case s == nil:
		return ctx, nil
	case c.tx != nil:
		return pgdriver.WithPin(ctx, s.pin), nil
	case s.joinedTx != nil && !callctx.InTransaction(ctx):
		return callctx.WithinTransaction(ctx, s.joinedTx), nil
	case !callctx.InTransaction(ctx):
		return s.attach(ctx, c.handle)
	case s.pin != nil && s.pin.HasState(), st.changesSession && st.takesLock: // such a lock must outlast the transaction
		return nil, errConnInTransaction
	case st.changesSession:
		s.joinedTx = callctx.TransactionOf(ctx)
	case s.joinedTx != nil && s.joinedTx != callctx.TransactionOf(ctx):
		return nil, errConnInTransaction
	}
	return ctx, nil
}

func (c *conn) Commit() error   { return c.detachTx().Commit() }
func (c *conn) Rollback() error { return c.detachTx().Rollback() }

// detachTx removes the current transaction from the connection and returns it.
func (c *conn) detachTx() transaction {
	tx := c.tx
	c.tx = nil
	c.readOnly = false
	return tx
}

func (c *conn) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	if len(args) == 1 {
		if p, ok := args[0].Value.(*txExtractor); ok {
			return execResult{}, p.extractFrom(c)
		}
	}
	c.retireIfInWriteFunction(ctx)
	call := c.newStatementCall(text, args)
	err := c.execute(ctx, call)
	return call.result, err
}

// retireIfInWriteFunction sets retired for a statement that joins the transaction of its context.
func (c *conn) retireIfInWriteFunction(ctx context.Context) {
	if c.tx == nil && callctx.InTransaction(ctx) {
		c.retired = true
	}
}

// isInTransaction reports whether a statement runs in a sql.Tx, or in the transaction of ctx.
func (c *conn) isInTransaction(ctx context.Context) bool {
	return c.tx != nil || callctx.InTransaction(ctx)
}

func (c *conn) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	if h := c.handle; !h.isPostgres && !h.store.WasOpened() && strings.EqualFold(text, "select sqlite_version()") {
		return newSingleValueRows(sqlite.SQLITE_VERSION), nil // gorm.Open sends this from a constructor, before the store is open
	}
	call := c.newStatementCall(text, args)
	call.wantsRows = true
	call.mayStream = c.handle.isPostgres && c.isInTransaction(ctx)
	if err := c.execute(ctx, call); err != nil {
		return nil, err
	}
	if call.rows == nil { // the statement was a savepoint command
		return &rows{}, nil
	}
	if c.session != nil && !call.mayStream {
		c.session.rows = call.rows
	}
	if c.handle.isPostgres {
		return pgdriver.WithPgxScanning(call.rows, len(call.rows.names)), nil
	}
	return call.rows, nil
}

func (c *conn) newStatementCall(text string, named []driver.NamedValue) *statementCall {
	call := c.handle.newStatementCall(text, make([]any, len(named)))
	for i, a := range named {
		call.args[i] = a.Value
		if a.Name != "" && !c.handle.isPostgres {
			call.args[i] = sql.Named(a.Name, a.Value)
		}
	}
	return call
}

func (c *conn) execute(ctx context.Context, call *statementCall) error {
	ctx, err := c.withSession(ctx, call.statement)
	switch {
	case err != nil:
		return err
	case c.losesSessionChange(ctx, call.statement):
		return errNeedsSession
	case c.tx == nil:
		return c.handle.execute(ctx, call)
	case c.readOnly && call.kind == kindWrite && !c.handle.isPostgres:
		return errReadOnly
	}
	if callctx.EncodedValuesOf(ctx) == "" {
		ctx = callctx.WithEncodedValues(ctx, c.txValues)
	}
	return c.tx.execute(ctx, call)
}

// losesSessionChange reports whether a statement changes its session for later statements, which would get another session.
func (c *conn) losesSessionChange(ctx context.Context, st statement) bool {
	if !st.changesSession || c.session != nil || c.isInTransaction(ctx) {
		return false
	}
	return st.endsWithChange || isCalledBy("database/sql.(*Conn).", 11)
}

// CheckNamedValue accepts every argument, and leaves its conversion to the underlying driver.
func (c *conn) CheckNamedValue(*driver.NamedValue) error { return nil }

// Ping checks the database. Before the module has first opened its database, Ping always succeeds, because some libraries ping in
// their constructors.
func (c *conn) Ping(ctx context.Context) error {
	if !c.handle.store.WasOpened() {
		return nil
	}
	return c.execute(ctx, c.newStatementCall("SELECT 1", nil))
}

// PrepareContext only stores the SQL text, so it works even before the module has opened its database.
func (c *conn) PrepareContext(ctx context.Context, text string) (driver.Stmt, error) {
	c.retireIfInWriteFunction(ctx)
	return stmt{c, text}, nil
}

// ResetSession is called before database/sql hands out the connection.
func (c *conn) ResetSession(context.Context) error {
	if c.handle.isPostgres && isCalledBy("database/sql.(*DB).Conn", 6) {
		c.session = &session{close: func() {}}
	}
	return nil
}

// IsValid is called when the connection goes back to database/sql.
func (c *conn) IsValid() bool { return c.Close() == nil && !c.retired }

// Close ends the session, if there is one.
func (c *conn) Close() error {
	if c.session != nil {
		c.session.close()
		c.session = nil
	}
	return nil
}

// stmt implements driver.Stmt by running its text on the connection each time.
type stmt struct {
	conn *conn
	text string
}

func (s stmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	return s.conn.ExecContext(ctx, s.text, args)
}

func (s stmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return s.conn.QueryContext(ctx, s.text, args)
}

func (stmt) NumInput() int { return -1 }
func (stmt) Close() error  { return nil }

// database/sql never calls these four methods, because their variants with a context exist.
func (*conn) Prepare(string) (driver.Stmt, error)       { return nil, errors.ErrUnsupported }
func (*conn) Begin() (driver.Tx, error)                 { return nil, errors.ErrUnsupported }
func (stmt) Exec([]driver.Value) (driver.Result, error) { return nil, errors.ErrUnsupported }
func (stmt) Query([]driver.Value) (driver.Rows, error)  { return nil, errors.ErrUnsupported }

// txExtractor extracts this driver's transaction from a sql.Tx, which has no method for that. JoinTx passes a txExtractor as the argument of a
// dummy statement. The driver recognizes the argument, and stores the transaction in it instead of running the statement.
type txExtractor struct {
	reachedDriver bool
	contextValue  any
	runInTx       func(func() error) error
}

func (p *txExtractor) extractFrom(c *conn) error {
	p.reachedDriver = true
	if c.readOnly {
		return errors.New("the transaction is read-only")
	}
	if c.tx != nil {
		p.contextValue, p.runInTx = c.tx.shareThroughContext()
	}
	return nil
}

var errNotATransaction = errors.New("it is not a transaction of a handle from storage.SQL: pass what BeginTx has returned")

var errOtherPool = errors.New("it belongs to another pool than the module's *sql.DB: publish in it with events.PublishIn")

// JoinTx lets fn take part in an open sql.Tx: it calls fn with a context that carries that transaction. exec is the ExecContext method
// of the sql.Tx, or of a library's wrapper around it.
func JoinTx(ctx context.Context, exec func(context.Context, string, ...any) (sql.Result, error), fn func(context.Context) error) error {
	var p txExtractor
	if _, err := exec(ctx, "SELECT $1", &p); err != nil {
		if !p.reachedDriver && ctx.Err() == nil && !errors.Is(err, sql.ErrTxDone) { // another driver cannot encode the argument
			err = errOtherPool
		}
		return fmt.Errorf("join a transaction: %w", err)
	}
	switch {
	case p.runInTx != nil:
		return p.runInTx(func() error { return fn(callctx.WithinTransaction(context.WithoutCancel(ctx), p.contextValue)) })
	case callctx.InTransaction(ctx): // exec belongs to the sql.DB, as in a GORM hook with SkipDefaultTransaction
		return fn(ctx)
	}
	return fmt.Errorf("join a transaction: %w", errNotATransaction)
}

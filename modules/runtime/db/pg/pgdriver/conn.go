package pgdriver

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"holon/transport/runtime/wake"
)

// conn is a connection to the server, or to a pooler in front of it.
type conn struct {
	pool   *Pool
	pgx    *pgx.Conn
	pg     *pgconn.PgConn
	socket net.Conn
	// hostIndex says which host this connection leads to. It is an index into the hosts that the database URL lists.
	hostIndex int32

	// behindPooler is true if the peer is a pooler. Each transaction may then get a different server session, which other clients use
	// too, unless poolerKeepsSession is true.
	behindPooler, poolerKeepsSession bool
	// hasLivenessSettings is true if the server has accepted all the keepalive and timeout settings of dialer.directSessionSettings.
	hasLivenessSettings bool
	// serverStartTime identifies the server process, so it changes with a restart or a failover. maxConnections is the lowest of the
	// connection limits of the server, the user and the database.
	serverStartTime string
	maxConnections  int
	// searchPath is the server's default search path. synchronousCommit is the server's synchronous_commit, raised to "on" if it was
	// "off" or "local". jit is the server's setting of that name.
	searchPath, synchronousCommit, jit string
	// initialSettings holds the settings to apply again after the connection was reset, as a JSON object.
	initialSettings string

	// prepared holds the statements that are prepared on this connection, each with the server's description once that has arrived.
	// Only the session that has borrowed the connection uses this field and the next nine.
	prepared map[*statement]*pgconn.StatementDescription
	pooled   pooledStatements
	// settings are the current settings of the server session, or nil if they are unknown. pendingSettings were applied in the open
	// transaction, so a rollback would revert them.
	settings, pendingSettings *Settings
	// nodeRole is empty until Settings with the tenants' role are applied. All later Settings then restore this one.
	nodeRole string
	// standbyWaitCancelled is set when the server warns that a commit has stopped waiting for the synchronous standby.
	standbyWaitCancelled bool
	state                sessionState
	identities           identityTracker
	// pin is nil unless the connection is reserved for one caller.
	pin *Pin
	// hasSeries is true once the server session has planned a statement with the SeriesPrefix, which is expensive.
	hasSeries bool

	// waitingSince is the tick of the pool's clock at which the connection began to wait for the server, or 0 if it is not waiting.
	// abortErr is the reason why the connection was aborted, or nil.
	waitingSince atomic.Int64
	abortErr     atomic.Pointer[error]
	transactions txTracker

	// idleSince is the tick of the pool's clock at which the connection was returned to the pool. retired is true if the connection
	// must be closed instead of being reused. Pool.mu guards these three fields.
	idleSince int64
	lentFor   connPurpose
	retired   bool
}

// pipelineStep is one execution of a statement within a pipelined round trip. It holds the encoded arguments, and later the result.
type pipelineStep struct {
	*statement
	values       [][]byte
	valueFormats []int16
	// describeOnly requests the statement's parameter and column types, without executing it.
	describeOnly bool
	// rows collects the result's rows, and onRow is called for each row. If both are nil, the rows are discarded.
	rows  *rows
	onRow func(scan func(into ...any) error) error
	// effects include those that come from the catalog and from the arguments.
	effects effects
	// allowsScans is true if the statement may scan tables, although the settings of its transaction avoid that.
	allowsScans bool
	// identity is set for the statements of a module with tenants.
	identity identity
	// errNotOneRow is nil unless the statement was delayed, and must change exactly one row.
	errNotOneRow error

	preparePending, done bool
	tag                  pgconn.CommandTag
	// rowErr is the first error from onRow. It does not stop the server from executing the later steps.
	rowErr error
}

// hasFailed reports whether the statement was not executed, or has not changed the one row that it had to.
func (st *pipelineStep) hasFailed() bool {
	if !st.done {
		return true
	}
	return st.errNotOneRow != nil && st.tag.RowsAffected() != 1
}

func (c *conn) hasSettings(s *Settings) bool {
	return s != nil && c.settings != nil && *c.settings == *s
}

// The server reports these transaction states: no open transaction, and a failed transaction that can only be rolled back.
const txStatusIdle, txStatusFailed = 'I', 'E'

func (c *conn) inTransaction() bool { return c.pg.TxStatus() != txStatusIdle }

// hasWaitedLongerThan reports whether the connection has been waiting for a response for longer than timeout.
func (c *conn) hasWaitedLongerThan(timeout time.Duration) bool {
	since := c.waitingSince.Load()
	return since > 0 && c.pool.clock.Load()-since > durationToTicks(timeout)
}

// stepsToResetSession returns the statements that restore the server session to its initial state. With keepTempTables, temporary tables
// remain. The statements cannot run inside a transaction.
func (c *conn) stepsToResetSession(keepTempTables bool) []*pipelineStep {
	restore := newStep(newUnpreparedStep(applySettings.text).statement, c.initialSettings, "false")
	if keepTempTables {
		return []*pipelineStep{newUnpreparedStep("SET SESSION AUTHORIZATION DEFAULT"), {statement: resetAll}, restore}
	}
	return []*pipelineStep{newUnpreparedStep("DISCARD ALL"), restore}
}

// abort closes the socket, so that the current and all later operations fail with cause. Any goroutine may call it.
func (c *conn) abort(cause error) {
	c.abortErr.CompareAndSwap(nil, &cause)
	socket := c.socket
	if secure, ok := socket.(*tls.Conn); ok {
		socket = secure.NetConn() // closing the TLS layer would first write to the peer
	}
	_ = socket.Close() // the socket may be closed already
}

// cancelTimeout is how long the server gets to answer a cancellation.
const cancelTimeout = time.Second

// cancelOnServer asks the server to cancel the running statement when ctx ends. Unlike a closed connection, the server's answer tells
// whether a COMMIT behind that statement has run. Call stop after the round trip.
func (c *conn) cancelOnServer(ctx context.Context) (stop func() (wasCancelled bool)) {
	waiting, answered := context.WithCancel(context.WithoutCancel(ctx))
	finished := make(chan struct{})
	stopWatching := context.AfterFunc(ctx, func() {
		defer close(finished)
		limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
		defer cancel()
		for limited.Err() == nil && waiting.Err() == nil { // the server ignores a request that arrives between two statements
			_ = c.pg.CancelRequest(limited)
			_ = wake.Sleep(waiting, cancelTimeout/10)
		}
		c.abort(ctx.Err()) // a late request must not reach the connection's next user
	})
	return func() bool {
		answered()
		if stopWatching() {
			return false
		}
		<-finished
		c.close()
		return true
	}
}

func (c *conn) close() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = c.pg.Close(ctx) // the connection is unusable even if this fails
}

// runWithHangDetection calls work, which waits for the server, and watches for a dead server meanwhile. It records when the wait began, so
// that the pool's health check can detect a hang. If the connection is lost unexpectedly, runWithHangDetection keeps all of the pool's
// connections from being reused, because they are probably lost too.
func (c *conn) runWithHangDetection(ctx context.Context, work func() error) error {
	c.waitingSince.Store(c.pool.clock.Load())
	err := work()
	c.waitingSince.Store(0)
	c.pool.lockGuard.noteError(err)
	if cause := c.transactions.causeOfCancellation(err); cause != nil {
		c.close()
		return cause
	}
	switch cause := c.abortErr.Load(); {
	case !c.pg.IsClosed():
		c.pool.lastResponseTick.Store(c.pool.clock.Load())
		return err
	case cause != nil:
		return *cause
	case ctx.Err() != nil:
		return errors.Join(ctx.Err(), err)
	}
	c.pool.closeConnsWhenIdle(matchAllConns)
	if _, fromServer := errors.AsType[*pgconn.PgError](err); fromServer {
		return err
	}
	return fmt.Errorf("%w: %w", ErrConnLost, err)
}

// run sends statements in one round trip and reads their results. After an error, the server skips the remaining statements.
func (c *conn) run(ctx context.Context, steps ...*pipelineStep) error {
	_, err := c.send(ctx, steps).receive(false)
	return err
}

// roundTrip is a batch of pipelined statements whose results are being read.
type roundTrip struct {
	conn     *conn
	ctx      context.Context
	pipeline *pgconn.Pipeline
	// steps are the statements that have no result yet. reader is non-nil while the rows of steps[0] are being read.
	steps  []*pipelineStep
	reader *pgconn.ResultReader
	sent   bool
	// cleansSession is true if the last statements undo the caller's changes to the server session.
	cleansSession bool
}

// send queues statements for one round trip, without writing to the network yet. The first call of receive on the returned roundTrip
// transmits them.
//
// If the statements end a transaction that may have changed the server session, send adds the statements that clean the session. That
// cannot wait for another round trip, because a pooler would have passed the session on by then.
func (c *conn) send(ctx context.Context, steps []*pipelineStep) *roundTrip {
	p := c.pg.StartPipeline(ctx)
	c.pooled.closeLeftovers(p)
	c.deallocateOutdated(ctx, p, steps)
	steps = c.state.track(c, steps)
	c.transactions.beforeRoundTrip(c, steps)
	steps = c.identities.track(steps)
	endsTransaction := len(steps) > 0 && steps[len(steps)-1].endsTransaction()
	cleansSession := endsTransaction && c.state.isChanged() && c.pin == nil
	if cleansSession {
		steps = c.state.withCleanup(steps, c.initialSettings)
	}
	for i, st := range steps {
		st.done, st.preparePending = false, false
		switch {
		case st.describeOnly:
			p.SendPrepare("", st.text, nil)
		case c.behindPooler && c.pooled.sendIfRepeated(p, steps[i:]):
		case c.behindPooler || st.name == "":
			p.SendQueryParams(st.text, st.values, st.paramOIDs, st.valueFormats, st.resultFormats)
		case st.kind == kindSelect && c.prepared[st.statement] != nil: // the server need not describe the columns again
			p.SendQueryStatement(c.prepared[st.statement], st.values, st.valueFormats, st.resultFormats)
		default:
			if _, prepared := c.prepared[st.statement]; !prepared {
				c.prepared[st.statement], st.preparePending = nil, true
				p.SendPrepare(st.name, st.text, st.paramOIDs)
			}
			p.SendQueryPrepared(st.name, st.values, st.valueFormats, st.resultFormats)
		}
	}
	return &roundTrip{conn: c, ctx: ctx, pipeline: p, steps: steps, cleansSession: cleansSession}
}

// deallocateOutdated removes the prepared statements that a newer statement of their series in steps replaces. If the connection has too
// many statements, it removes all.
func (c *conn) deallocateOutdated(ctx context.Context, p *pgconn.Pipeline, steps []*pipelineStep) {
	var newest *statement
	if at := slices.IndexFunc(steps, func(st *pipelineStep) bool { return st.series != "" }); at >= 0 {
		newest = steps[at].statement
		c.hasSeries = true
	}
	isFull := len(c.prepared) > maxStatements
	if !isFull && newest == nil {
		return
	}
	if ctx.Err() != nil { // a pipeline whose context has ended sends nothing
		return
	}
	for st := range c.prepared {
		isReplaced := newest != nil && st.series == newest.series && st != newest
		if isFull || isReplaced {
			p.SendDeallocate(st.name)
			delete(c.prepared, st)
		}
	}
}

// receive reads the results of the pipelined statements. If mayPause is true, it stops as soon as a statement's row buffer is full,
// and returns more = true. The caller must then call receive again.
func (rt *roundTrip) receive(mayPause bool) (more bool, err error) {
	err = rt.conn.runWithHangDetection(rt.ctx, func() (err error) {
		if !rt.sent {
			rt.sent, err = true, rt.pipeline.Sync()
		}
		for err == nil && !more && len(rt.steps) > 0 {
			more, err = rt.readResult(mayPause)
		}
		if more {
			return nil
		}
		if err == nil {
			rt.conn.pooled = nil
		}
		for _, st := range rt.steps {
			if st.preparePending { // the server has not prepared the statement
				delete(rt.conn.prepared, st.statement)
			}
		}
		return cmp.Or(err, rt.pipeline.Close())
	})
	if !more {
		rt.conn.transactions.afterRoundTrip(rt.conn)
	}
	if rt.cleansSession && len(rt.steps) == 0 {
		rt.conn.forgetSessionState()
	}
	if len(rt.steps) > 0 && !rt.steps[0].describeOnly && isStaleStatementError(err) {
		if failed := rt.steps[0].statement; rt.conn.pool.statements.get(failed.statementKey) == failed {
			rt.conn.pool.statements.clear()
		}
		err = fmt.Errorf("%w: %w", ErrStaleStatement, err)
	}
	return more, err
}

// forgetSessionState records that the server session was cleaned.
func (c *conn) forgetSessionState() {
	if c.state.effects&preparesStatement != 0 {
		clear(c.prepared)
	}
	c.state.effects = 0
	c.settings = nil
	c.pendingSettings = nil
}

// readResult reads the result of the next statement in the pipeline. A successful statement is removed from rt.steps. If mayPause is
// true, readResult stops when the row buffer is full, and reports that more rows remain.
func (rt *roundTrip) readResult(mayPause bool) (more bool, err error) {
	st := rt.steps[0]
	for rt.reader == nil {
		result, err := rt.pipeline.GetResults()
		if err != nil {
			return false, err
		}
		switch result := result.(type) {
		case *pgconn.StatementDescription:
			if st.describeOnly {
				st.setDescription(result)
				st.done, rt.steps = true, rt.steps[1:]
				return false, nil
			}
			if st.preparePending {
				result.Name, rt.conn.prepared[st.statement], st.preparePending = st.name, result, false
			}
		case *pgconn.CloseComplete:
		case *pgconn.ResultReader:
			if rt.reader = result; st.rows != nil {
				st.rows.setFields(result.FieldDescriptions())
			}
		default:
			return false, fmt.Errorf("unexpected response %T to a statement", result)
		}
	}
	for rt.reader.NextRow() {
		rt.conn.waitingSince.Store(rt.conn.pool.clock.Load())
		if st.rows != nil && st.rows.addRow(rt.reader.Values()) && mayPause {
			return true, nil
		}
		if st.onRow != nil && st.rowErr == nil {
			st.rowErr = rt.scanRow(st.onRow)
		}
	}
	st.tag, err = rt.reader.Close()
	if rt.reader = nil; err == nil {
		st.done, rt.steps = true, rt.steps[1:]
	}
	return false, err
}

// scanRow passes the current row to onRow.
func (rt *roundTrip) scanRow(onRow func(scan func(into ...any) error) error) (err error) {
	defer recoverAsError(&err)
	return onRow(func(into ...any) error {
		return pgx.ScanRow(rt.conn.pgx.TypeMap(), rt.reader.FieldDescriptions(), rt.reader.Values(), into...)
	})
}

package pgdriver

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// conn is a connection to the server, or to a pooler in front of it.
type conn struct {
	pool   *Pool
	pgx    *pgx.Conn
	pg     *pgconn.PgConn
	socket net.Conn
	// hostIndex is its place among the hosts of the address.
	hostIndex int32

	// behindPooler says that a pooler is in between: each transaction may get another of the server's sessions, which others use too.
	behindPooler bool
	// hasLivenessSettings says that the session has taken all of livenessSettings.
	hasLivenessSettings bool
	// serverStartTime tells one run of a server from all others, and allowed is how many connections it allows.
	serverStartTime string
	maxConnections  int
	// searchPath is the search path that psql would have, and synchronous the value of synchronous_commit that holon needs.
	searchPath, synchronousCommit string
	// initialSettings has the settings, as JSON, that the session has from its start and that DISCARD ALL would take away.
	initialSettings []byte

	// Those up to the next comment belong to whoever has taken the connection.
	prepared map[*statement]bool
	// settings are the session's, nil when they are not known. trying are those of the open transaction, which a rollback takes back.
	settings, pendingSettings *Settings
	// standbyWaitCancelled says that the wait of a commit for the standby was cancelled.
	standbyWaitCancelled bool

	// waitingSince is the tick since which it waits for the server, 0 when it does not. aborted is why the pool has ended it.
	waitingSince atomic.Int64
	abortErr     atomic.Pointer[error]

	// The pool's mu guards these. rested is the tick at which it was given back.
	idleSince             int64
	lentForWrite, retired bool
}

// step is one run of a statement, and its result.
type step struct {
	*statement
	values       [][]byte
	valueFormats []int16
	// describeOnly has the statement described and not run.
	describeOnly bool
	// rows takes its rows, or row scans each; without both they are dropped.
	rows  *rows
	onRow func(scan func(into ...any) error) error
	// speculated says that somebody was told that it has changed one row.
	speculated bool

	preparePending, done bool
	tag                  pgconn.CommandTag
	// rowErr is the error of row. The server knows nothing of it, and goes on.
	rowErr error
}

func (c *conn) hasSettings(s *Settings) bool {
	return s != nil && c.settings != nil && *c.settings == *s
}

// The states of a connection: without a transaction, and in one that can only be undone.
const txStatusIdle, txStatusFailed = 'I', 'E'

func (c *conn) inTransaction() bool { return c.pg.TxStatus() != txStatusIdle }

// hasWaitedFor reports whether the server has not answered for more than some time.
func (c *conn) hasWaitedFor(d time.Duration) bool {
	since := c.waitingSince.Load()
	return since > 0 && c.pool.clock.Load()-since > ticks(d)
}

// resetSteps returns the steps that make the server's session like a new one, except for its temporary tables if keepTables is set.
// They cannot run in a transaction.
func (c *conn) resetSteps(keepTables bool) []*step {
	restore := unpreparedStep(`SELECT set_config(key, value, false) FROM json_each_text($1::json) WHERE current_setting(key, true) IS NOT NULL`)
	restore.values = [][]byte{c.initialSettings}
	if keepTables {
		return []*step{unpreparedStep("SET SESSION AUTHORIZATION DEFAULT"), {statement: resetAll}, restore}
	}
	return []*step{unpreparedStep("DISCARD ALL"), restore}
}

// abort makes whatever uses the connection fail. Any goroutine may call it.
func (c *conn) abort(cause error) {
	c.abortErr.CompareAndSwap(nil, &cause)
	socket := c.socket
	if secure, ok := socket.(*tls.Conn); ok {
		socket = secure.NetConn() // TLS would say goodbye first
	}
	_ = socket.Close() // it may be closed already
}

func (c *conn) close() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = c.pg.Close(ctx) // it is of no more use either way
}

// runMonitored runs work that waits for the server. If the connection is lost, so are the pool's others as a rule, and they are closed.
func (c *conn) runMonitored(ctx context.Context, work func() error) error {
	c.waitingSince.Store(c.pool.clock.Load())
	err := work()
	c.waitingSince.Store(0)
	switch cause := c.abortErr.Load(); {
	case !c.pg.IsClosed():
		c.pool.lastResponseTick.Store(c.pool.clock.Load())
		return err
	case cause != nil:
		return *cause
	case ctx.Err() != nil:
		return errors.Join(ctx.Err(), err)
	}
	c.pool.retire(allConns)
	if _, fromServer := errors.AsType[*pgconn.PgError](err); fromServer {
		return err
	}
	return fmt.Errorf("%w: %w", io.ErrUnexpectedEOF, err)
}

// run sends steps in one message and reads their results. The server skips those that follow an error.
func (c *conn) run(ctx context.Context, steps ...*step) error {
	_, err := c.send(ctx, steps).receive(false)
	return err
}

// roundTrip is steps whose results are being read.
type roundTrip struct {
	conn     *conn
	ctx      context.Context
	pipeline *pgconn.Pipeline
	// steps are those without a result so far. reader is that of the first, once it has begun.
	steps  []*step
	reader *pgconn.ResultReader
	sent   bool
}

// send makes a message of steps. It goes out with the first receive.
func (c *conn) send(ctx context.Context, steps []*step) *roundTrip {
	p := c.pg.StartPipeline(ctx)
	for _, st := range steps {
		st.done, st.preparePending = false, false
		switch {
		case st.describeOnly:
			st.preparePending = true
			p.SendPrepare("", st.text, nil)
		case c.behindPooler || st.name == "":
			p.SendQueryParams(st.text, st.values, st.paramOIDs, st.valueFormats, st.resultFormats)
		default:
			if !c.prepared[st.statement] {
				c.prepared[st.statement], st.preparePending = true, true
				p.SendPrepare(st.name, st.text, st.paramOIDs)
			}
			p.SendQueryPrepared(st.name, st.values, st.valueFormats, st.resultFormats)
		}
	}
	return &roundTrip{conn: c, ctx: ctx, pipeline: p, steps: steps}
}

// receive reads results. With pause it returns early when the rows of a step take much memory, and reports that there is more.
func (rt *roundTrip) receive(mayPause bool) (more bool, err error) {
	err = rt.conn.runMonitored(rt.ctx, func() (err error) {
		if !rt.sent {
			rt.sent, err = true, rt.pipeline.Sync()
		}
		for err == nil && !more && len(rt.steps) > 0 {
			more, err = rt.readResult(mayPause)
		}
		if more {
			return nil
		}
		for _, st := range rt.steps {
			if st.preparePending && !st.describeOnly { // the server has not come to it
				delete(rt.conn.prepared, st.statement)
			}
		}
		return cmp.Or(err, rt.pipeline.Close())
	})
	if len(rt.steps) > 0 && !rt.steps[0].describeOnly && isStaleStatement(err) {
		if failed := rt.steps[0].statement; rt.conn.pool.statements.get(failed.statementKey) == failed {
			rt.conn.pool.resetStatements()
		}
		err = fmt.Errorf("%w: %w", ErrStale, err)
	}
	return more, err
}

// readResult reads the result of the first step.
func (rt *roundTrip) readResult(mayPause bool) (more bool, err error) {
	st := rt.steps[0]
	for rt.reader == nil {
		result, err := rt.pipeline.GetResults()
		if err != nil {
			return false, err
		}
		switch result := result.(type) {
		case *pgconn.StatementDescription:
			if st.preparePending = false; st.describeOnly {
				st.setDescription(result)
				st.done, rt.steps = true, rt.steps[1:]
				return false, nil
			}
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

// scanRow gives the row that was read last to a function.
func (rt *roundTrip) scanRow(onRow func(scan func(into ...any) error) error) (err error) {
	defer recoverAsError(&err)
	return onRow(func(into ...any) error {
		return pgx.ScanRow(rt.conn.pgx.TypeMap(), rt.reader.FieldDescriptions(), rt.reader.Values(), into...)
	})
}

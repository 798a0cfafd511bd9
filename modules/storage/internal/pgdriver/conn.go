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
	// host is its place among the hosts of the address.
	host int32

	// pooled says that a pooler is in between: each transaction may get another of the server's sessions, which others use too.
	pooled bool
	// limited says that the session has taken all of lifeLimits.
	limited bool
	// server tells one run of a server from all others, and allowed is how many connections it allows.
	server  string
	allowed int
	// path is the search path that psql would have, and synchronous the value of synchronous_commit that holon needs.
	path, synchronous string
	// initial has the settings, as JSON, that the session has from its start and that DISCARD ALL would take away.
	initial []byte

	// Those up to the next comment belong to whoever has taken the connection.
	prepared map[*statement]bool
	// settings are the session's, nil when they are not known. trying are those of the open transaction, which a rollback takes back.
	settings, trying *Settings
	// cancelled says that the wait of a commit for the standby was cancelled.
	cancelled bool

	// asked is the tick since which it waits for the server, 0 when it does not. aborted is why the pool has ended it.
	asked   atomic.Int64
	aborted atomic.Pointer[error]

	// The pool's mu guards these. rested is the tick at which it was given back.
	rested          int64
	writes, retired bool
}

// step is one run of a statement, and its result.
type step struct {
	*statement
	values       [][]byte
	valueFormats []int16
	// describes has the statement described and not run.
	describes bool
	// rows takes its rows, or row scans each; without both they are dropped.
	rows *rows
	row  func(scan func(into ...any) error) error
	// guessed says that somebody was told that it has changed one row.
	guessed bool

	prepares, done bool
	tag            pgconn.CommandTag
	// rowErr is the error of row. The server knows nothing of it, and goes on.
	rowErr error
}

func (c *conn) has(s *Settings) bool { return s != nil && c.settings != nil && *c.settings == *s }

// The states of a connection: without a transaction, and in one that can only be undone.
const noTransaction, failedTransaction = 'I', 'E'

func (c *conn) inTransaction() bool { return c.pg.TxStatus() != noTransaction }

// waits reports whether the server has not answered for more than some time.
func (c *conn) waits(longer time.Duration) bool {
	since := c.asked.Load()
	return since > 0 && c.pool.clock.Load()-since > ticks(longer)
}

// resets returns the steps that make the server's session like a new one, except for its temporary tables if keepTables is set.
// They cannot run in a transaction.
func (c *conn) resets(keepTables bool) []*step {
	restore := unprepared(`SELECT set_config(key, value, false) FROM json_each_text($1::json) WHERE current_setting(key, true) IS NOT NULL`)
	restore.values = [][]byte{c.initial}
	if keepTables {
		return []*step{unprepared("SET SESSION AUTHORIZATION DEFAULT"), {statement: resetAll}, restore}
	}
	return []*step{unprepared("DISCARD ALL"), restore}
}

// abort makes whatever uses the connection fail. Any goroutine may call it.
func (c *conn) abort(why error) {
	c.aborted.CompareAndSwap(nil, &why)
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

// use runs work that waits for the server. If the connection is lost, so are the pool's others as a rule, and they are closed.
func (c *conn) use(ctx context.Context, work func() error) error {
	c.asked.Store(c.pool.clock.Load())
	err := work()
	c.asked.Store(0)
	switch why := c.aborted.Load(); {
	case !c.pg.IsClosed():
		c.pool.heard.Store(c.pool.clock.Load())
		return err
	case why != nil:
		return *why
	case ctx.Err() != nil:
		return errors.Join(ctx.Err(), err)
	}
	c.pool.retire(everyConn)
	if _, said := errors.AsType[*pgconn.PgError](err); said {
		return err
	}
	return fmt.Errorf("%w: %w", io.ErrUnexpectedEOF, err)
}

// run sends steps in one message and reads their results. The server skips those that follow an error.
func (c *conn) run(ctx context.Context, steps ...*step) error {
	_, err := c.send(ctx, steps).receive(false)
	return err
}

// exchange is steps whose results are being read.
type exchange struct {
	conn     *conn
	ctx      context.Context
	pipeline *pgconn.Pipeline
	// steps are those without a result so far. reader is that of the first, once it has begun.
	steps  []*step
	reader *pgconn.ResultReader
	sent   bool
}

// send makes a message of steps. It goes out with the first receive.
func (c *conn) send(ctx context.Context, steps []*step) *exchange {
	p := c.pg.StartPipeline(ctx)
	for _, st := range steps {
		st.done, st.prepares = false, false
		switch {
		case st.describes:
			st.prepares = true
			p.SendPrepare("", st.text, nil)
		case c.pooled || st.name == "":
			p.SendQueryParams(st.text, st.values, st.params, st.valueFormats, st.formats)
		default:
			if !c.prepared[st.statement] {
				c.prepared[st.statement], st.prepares = true, true
				p.SendPrepare(st.name, st.text, st.params)
			}
			p.SendQueryPrepared(st.name, st.values, st.valueFormats, st.formats)
		}
	}
	return &exchange{conn: c, ctx: ctx, pipeline: p, steps: steps}
}

// receive reads results. With pause it returns early when the rows of a step take much memory, and reports that there is more.
func (x *exchange) receive(pause bool) (more bool, err error) {
	err = x.conn.use(x.ctx, func() (err error) {
		if !x.sent {
			x.sent, err = true, x.pipeline.Sync()
		}
		for err == nil && !more && len(x.steps) > 0 {
			more, err = x.next(pause)
		}
		if more {
			return nil
		}
		for _, st := range x.steps {
			if st.prepares && !st.describes { // the server has not come to it
				delete(x.conn.prepared, st.statement)
			}
		}
		return cmp.Or(err, x.pipeline.Close())
	})
	if len(x.steps) > 0 && !x.steps[0].describes && isStale(err) {
		if failed := x.steps[0].statement; x.conn.pool.statements.get(failed.key) == failed {
			x.conn.pool.forget()
		}
		err = fmt.Errorf("%w: %w", ErrStale, err)
	}
	return more, err
}

// next reads the result of the first step.
func (x *exchange) next(pause bool) (more bool, err error) {
	st := x.steps[0]
	for x.reader == nil {
		result, err := x.pipeline.GetResults()
		if err != nil {
			return false, err
		}
		switch result := result.(type) {
		case *pgconn.StatementDescription:
			if st.prepares = false; st.describes {
				st.describe(result)
				st.done, x.steps = true, x.steps[1:]
				return false, nil
			}
		case *pgconn.ResultReader:
			if x.reader = result; st.rows != nil {
				st.rows.begin(result.FieldDescriptions())
			}
		default:
			return false, fmt.Errorf("the server has answered a statement with %T", result)
		}
	}
	for x.reader.NextRow() {
		x.conn.asked.Store(x.conn.pool.clock.Load())
		if st.rows != nil && st.rows.add(x.reader.Values()) && pause {
			return true, nil
		}
		if st.row != nil && st.rowErr == nil {
			st.rowErr = x.scan(st.row)
		}
	}
	st.tag, err = x.reader.Close()
	if x.reader = nil; err == nil {
		st.done, x.steps = true, x.steps[1:]
	}
	return false, err
}

// scan gives the row that was read last to a function.
func (x *exchange) scan(row func(scan func(into ...any) error) error) (err error) {
	defer survive(&err)
	return row(func(into ...any) error {
		return pgx.ScanRow(x.conn.pgx.TypeMap(), x.reader.FieldDescriptions(), x.reader.Values(), into...)
	})
}

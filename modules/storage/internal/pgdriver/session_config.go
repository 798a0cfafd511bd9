package pgdriver

import (
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

// SessionConfig describes how a session's transactions run: their server settings, isolation level and read-only mode.
type SessionConfig struct {
	Settings
	// ReadOnly makes the server reject writes. ReadCommitted selects READ COMMITTED instead of SERIALIZABLE.
	ReadOnly, ReadCommitted bool
	// UTC makes queries return times in UTC.
	UTC bool
}

// isSerializableWrite reports whether r is the configuration for a module's ordinary write transactions, which are SERIALIZABLE. Such writes
// may wait a long time for a lock or for the synchronous standby.
func (r *SessionConfig) isSerializableWrite() bool { return !r.ReadOnly && !r.ReadCommitted }

// Settings are the PostgreSQL settings that a session applies to each connection that it borrows.
type Settings struct {
	// Schema is put before the server's default search path. ApplicationName appears in pg_stat_activity.
	Schema, ApplicationName string
	// AdoptedSchema, if it is set, is put before Schema.
	AdoptedSchema string
	// OnlySchema makes Schema the whole search_path, without the server's default entries.
	OnlySchema bool
	// The server enforces these timeouts. 0 means no timeout.
	StatementTimeout, LockTimeout, IdleInTransactionTimeout time.Duration
	// AllowSeqScan allows query plans that read whole tables. By default they are avoided, for two reasons. Under SERIALIZABLE, such a
	// scan locks the whole table. And a prepared statement would keep scanning after a small table has grown.
	AllowSeqScan bool
}

// applySettings is the statement that applies a [Settings] value. If $1 is true, the settings last only until the transaction ends.
//
// It also turns JIT compilation off. With enable_seqscan off, an unavoidable table scan gets a very high cost estimate, and the server
// would spend 100 ms compiling it.
//
// It also enables warnings, because the server uses only a warning to report that the standby has not confirmed a commit.
var applySettings = newInternalStatement(`SELECT set_config('search_path', $2, $1), set_config('application_name', $3, $1),
	set_config('statement_timeout', $4, $1), set_config('lock_timeout', $5, $1), set_config('idle_in_transaction_session_timeout', $6, $1),
	set_config('enable_seqscan', $7, $1), set_config('synchronous_commit', $8, $1), set_config('jit', 'off', $1),
	set_config('client_min_messages', 'warning', $1), set_config('default_transaction_isolation', 'read committed', $1)`)

// newSetConfigStep returns the statement, ready to send, that applies the settings to c. If txOnly is true, they last only until the
// transaction ends.
func (s *Settings) newSetConfigStep(c *conn, txOnly bool) *pipelineStep {
	path := c.searchPath
	if s.OnlySchema {
		path = ""
	}
	if s.Schema != "" {
		// Remove "$user" from the search path, because the schema with the user's name may belong to another module. Also list pg_temp
		// last. PostgreSQL would otherwise search temporary tables first, and another module may have left some.
		path = strings.TrimLeft(strings.TrimPrefix(path, `"$user"`), ", ")
		path = strings.TrimSuffix(pgx.Identifier{s.Schema}.Sanitize()+", "+path, ", ") + ", pg_temp"
	}
	if s.AdoptedSchema != "" {
		path = pgx.Identifier{s.AdoptedSchema}.Sanitize() + ", " + path
	}
	ms := func(d time.Duration) []byte { return strconv.AppendInt(nil, d.Milliseconds(), 10) }
	return &pipelineStep{statement: applySettings, values: [][]byte{
		strconv.AppendBool(nil, txOnly), []byte(path), []byte(s.ApplicationName), ms(s.StatementTimeout), ms(s.LockTimeout), ms(s.IdleInTransactionTimeout),
		strconv.AppendBool(nil, s.AllowSeqScan), []byte(c.synchronousCommit),
	}}
}

// newTxDefaultsStep returns the statement, ready to send, that makes r's isolation level and read-only mode the defaults of the server
// session.
func (r *SessionConfig) newTxDefaultsStep() *pipelineStep {
	return newUnpreparedStep("SET SESSION CHARACTERISTICS AS TRANSACTION" + strings.TrimPrefix(beginStatement(r.ReadOnly, r.ReadCommitted).text, "BEGIN"))
}

// These statements begin and end transactions. None specifies READ WRITE, which would override an operator who has made the server
// read-only.
var (
	beginSerializable          = newInternalStatement("BEGIN ISOLATION LEVEL SERIALIZABLE")
	beginSerializableReadOnly  = newInternalStatement("BEGIN ISOLATION LEVEL SERIALIZABLE READ ONLY")
	beginReadCommitted         = newInternalStatement("BEGIN ISOLATION LEVEL READ COMMITTED")
	beginReadCommittedReadOnly = newInternalStatement("BEGIN ISOLATION LEVEL READ COMMITTED READ ONLY")
	commitCommand              = newInternalStatement("COMMIT")
	rollbackCommand            = newInternalStatement("ROLLBACK")
)

func beginStatement(readOnly, readCommitted bool) *statement {
	switch {
	case readOnly && readCommitted:
		return beginReadCommittedReadOnly
	case readCommitted:
		return beginReadCommitted
	case readOnly:
		return beginSerializableReadOnly
	}
	return beginSerializable
}

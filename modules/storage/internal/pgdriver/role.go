package pgdriver

import (
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

// Role is what a session is for.
type Role struct {
	Settings
	// Reads refuses writes. Loose is READ COMMITTED in place of SERIALIZABLE.
	Reads, Loose bool
	// UTC has times returned in UTC.
	UTC bool
}

// isModuleWrite reports whether the role is that of a module's writes, which can wait long for a lock or for the standby.
func (r *Role) isModuleWrite() bool { return !r.Reads && !r.Loose }

// Settings are those of the server that differ from role to role.
type Settings struct {
	// Schema comes first in the search path, before those that psql would have. Name is shown in pg_stat_activity.
	Schema, Name string
	// OnlySchema leaves the others out.
	OnlySchema bool
	// The time limits; 0 for none.
	Statement, Lock, IdleInTransaction time.Duration
	// Scans allows plans that read whole tables. Such a plan locks all of a small table for SERIALIZABLE, and is kept when the table has grown.
	Scans bool
}

// applySettings applies settings, for the transaction if $1 is true and else for the session. The price that keeps the server from scans would have
// it compile the statements that have no other plan, for 100 ms each, so jit is off. Warnings tell of a commit that was not confirmed.
var applySettings = builtInStatement(`SELECT set_config('search_path', $2, $1), set_config('application_name', $3, $1),
	set_config('statement_timeout', $4, $1), set_config('lock_timeout', $5, $1), set_config('idle_in_transaction_session_timeout', $6, $1),
	set_config('enable_seqscan', $7, $1), set_config('synchronous_commit', $8, $1), set_config('jit', 'off', $1),
	set_config('client_min_messages', 'warning', $1), set_config('default_transaction_isolation', 'read committed', $1)`)

// applyStep returns the step that applies the settings to a connection.
func (s *Settings) applyStep(c *conn, local bool) *step {
	path := c.searchPath
	if s.OnlySchema {
		path = ""
	}
	if s.Schema != "" {
		// The schema of the user's name may be another module's, and so may temporary tables, which would come first.
		path = strings.TrimLeft(strings.TrimPrefix(path, `"$user"`), ", ")
		path = strings.TrimSuffix(pgx.Identifier{s.Schema}.Sanitize()+", "+path, ", ") + ", pg_temp"
	}
	ms := func(d time.Duration) []byte { return strconv.AppendInt(nil, d.Milliseconds(), 10) }
	return &step{statement: applySettings, values: [][]byte{
		strconv.AppendBool(nil, local), []byte(path), []byte(s.Name), ms(s.Statement), ms(s.Lock), ms(s.IdleInTransaction),
		strconv.AppendBool(nil, s.Scans), []byte(c.synchronousCommit),
	}}
}

// defaultsStep returns the step that gives a session the role's kind of transactions.
func (r *Role) defaultsStep() *step {
	return unpreparedStep("SET SESSION CHARACTERISTICS AS TRANSACTION" + strings.TrimPrefix(beginStatement(r.Reads, r.Loose).text, "BEGIN"))
}

// No BEGIN says READ WRITE: that would overrule an operator who has made the server read-only.
var (
	beginSerializable          = builtInStatement("BEGIN ISOLATION LEVEL SERIALIZABLE")
	beginSerializableReadOnly  = builtInStatement("BEGIN ISOLATION LEVEL SERIALIZABLE READ ONLY")
	beginReadCommitted         = builtInStatement("BEGIN ISOLATION LEVEL READ COMMITTED")
	beginReadCommittedReadOnly = builtInStatement("BEGIN ISOLATION LEVEL READ COMMITTED READ ONLY")
	commitStatement            = builtInStatement("COMMIT")
	rollbackStatement          = builtInStatement("ROLLBACK")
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

package pgdriver

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"holon/modules/runtime/db/writeflag"
	"holon/transport/runtime/calls/keyscope"
)

// SessionConfig describes how a session's transactions run: their server settings, isolation level and read-only mode.
type SessionConfig struct {
	Settings
	// ReadOnly makes the server reject writes. ReadCommitted selects READ COMMITTED, for holon's bookkeeping.
	ReadOnly, ReadCommitted bool
	// Isolation is the level of other transactions that request none. The default is SERIALIZABLE.
	Isolation sql.IsolationLevel
	// UTC makes queries return times in UTC.
	UTC bool
	// tenancy is nil unless the session runs the statements of a module with tenants.
	tenancy *Tenancy
}

func (r *SessionConfig) defaultLevel() sql.IsolationLevel {
	if r.ReadCommitted {
		return sql.LevelReadCommitted
	}
	return cmp.Or(r.Isolation, sql.LevelSerializable)
}

// defaultBegin returns the BEGIN for a statement outside a transaction. If c is pinned, its caller may have set another level.
func (r *SessionConfig) defaultBegin(c *conn) *statement {
	if c.pin != nil {
		return beginStatement(sql.LevelDefault, r.ReadOnly)
	}
	return beginStatement(r.defaultLevel(), r.ReadOnly)
}

// purpose returns what a session with this configuration borrows a connection for.
func (r *SessionConfig) purpose(ctx context.Context) connPurpose {
	write := !r.ReadOnly && (!r.ReadCommitted || writeflag.WaitsForStandby.IsSet(ctx))
	isPriorityWrite := write && writeflag.Priority.IsSet(ctx)
	return connPurpose{write: write, priority: r.ReadCommitted || isPriorityWrite, job: keyscope.InJob(ctx)}
}

// Settings are the PostgreSQL settings that a session applies to each connection that it borrows.
type Settings struct {
	// Schema is put before the server's default search path. ApplicationName appears in pg_stat_activity.
	Schema, ApplicationName string
	// AdoptedSchema, if it is set, takes the place of Schema, which then comes last. So holon's tables hide none of the application's.
	AdoptedSchema string
	// OnlySchema makes Schema the whole search_path, without the server's default entries.
	OnlySchema bool
	// The server enforces these timeouts. 0 means no timeout. Without a StatementTimeout, a session that keeps its connection also turns
	// off the limits that the server's operator has set for whole transactions and idle sessions.
	StatementTimeout, LockTimeout, IdleInTransactionTimeout time.Duration
	// AllowSeqScan allows query plans that read whole tables. By default they are avoided, for two reasons. Under SERIALIZABLE, such a
	// scan locks the whole table. And a prepared statement would keep scanning after a small table has grown.
	AllowSeqScan bool
	// AllRows turns the setting row_security off. No other session turns it on again, so the connection must not be shared.
	AllRows bool
	// roles is zero unless the session reads for tenants. It then has their role, so a read outside a transaction need not change it.
	roles Roles
}

var (
	// applySettings applies those settings in the JSON object $1 that the server has. If $2 is true, they last only until the
	// transaction ends.
	applySettings = newInternalStatement(`SELECT set_config(key, value, $2) FROM json_each_text($1) WHERE current_setting(key, true) IS NOT NULL`)
	// applyResetSettings is like applySettings, but applies only the settings that a RESET has removed.
	applyResetSettings = newInternalStatement(applySettings.text + ` AND key NOT IN (SELECT name FROM pg_settings WHERE source = 'session')`)
)

// tempTablesLast ends the search path behind a pooler. PostgreSQL would otherwise search temporary tables first, and another client
// may have left some.
const tempTablesLast = ", pg_temp"

// searchPath returns the search path for c.
func (s *Settings) searchPath(c *conn) string {
	path := c.searchPath
	if s.OnlySchema {
		path = ""
	}
	if s.Schema == "" {
		return path
	}
	// Remove "$user" from the search path, because the schema with the user's name may belong to another module.
	path = strings.TrimLeft(strings.TrimPrefix(path, `"$user"`), ", ")
	path = strings.TrimSuffix(pgx.Identifier{cmp.Or(s.AdoptedSchema, s.Schema)}.Sanitize()+", "+path, ", ")
	if s.AdoptedSchema != "" {
		path += ", " + pgx.Identifier{s.Schema}.Sanitize()
	}
	if c.behindPooler && c.pin == nil {
		path += tempTablesLast
	}
	return path
}

// laterTimeouts maps the timeouts that older servers lack to the major version that has added them.
var laterTimeouts = map[string]int{"idle_session_timeout": 14, "transaction_timeout": 17}

func serverMajorVersion(c *conn) (major int) {
	_, _ = fmt.Sscanf(c.pg.ParameterStatus("server_version"), "%d", &major) // 0 stands for an unknown version
	return major
}

// valuesFor returns the values to apply to c, by the settings' names. It records the search path and the role in c.
func (s *Settings) valuesFor(c *conn) map[string]string {
	c.state.modulePath = s.searchPath(c)
	ms := func(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }
	values := map[string]string{
		"search_path": c.state.modulePath, "application_name": s.ApplicationName, "default_transaction_isolation": "read committed",
		"statement_timeout": ms(s.StatementTimeout), "lock_timeout": ms(s.LockTimeout), "idle_in_transaction_session_timeout": ms(s.IdleInTransactionTimeout),
		"synchronous_commit": c.synchronousCommit, "enable_seqscan": "on", "jit": c.jit,
		"client_min_messages": "warning", // only a warning reports that the standby has not confirmed a commit
	}
	if s.StatementTimeout == 0 && c.pool.config.Dedicated {
		for name, since := range laterTimeouts {
			if serverMajorVersion(c) >= since { // SET LOCAL fails for a setting that the server lacks
				values[name] = "0"
			}
		}
	}
	if s.AllRows {
		values["row_security"] = "off"
	}
	if s.roles.Tenants != "" && c.pin == nil {
		values["role"] = s.roles.Tenants
		c.nodeRole = s.roles.Node
	} else if c.nodeRole != "" {
		values["role"] = c.nodeRole
	}
	if c.pin != nil { // its caller may hold a lock for hours without a statement
		values["idle_session_timeout"] = "0"
		values["default_transaction_isolation"] = c.pin.isolation.String()
	} else if !s.AllowSeqScan { // an unavoidable table scan then gets a very high cost, and the server would spend 100 ms compiling it
		values["enable_seqscan"] = "off"
		values["jit"] = "off"
	}
	return values
}

func jsonObject(values map[string]string) string {
	text, _ := json.Marshal(values) // encoding strings cannot fail
	return string(text)
}

// newSetConfigStep returns the statement, ready to send, that applies the settings to c. If txOnly is true, they last only until the
// transaction ends.
func (s *Settings) newSetConfigStep(c *conn, txOnly bool) *pipelineStep {
	return newStep(applySettings, jsonObject(s.valuesFor(c)), strconv.FormatBool(txOnly))
}

// newSetLocalSteps is like newSetConfigStep for one transaction. It is slower, but has no query, which would fix the transaction's
// snapshot.
func (s *Settings) newSetLocalSteps(c *conn) (steps []*pipelineStep) {
	for name, value := range s.valuesFor(c) {
		if name != "search_path" || value == "" { // a search path is a list of quoted names already
			value = "$holon$" + value + "$holon$"
		}
		steps = append(steps, newUnpreparedStep("SET LOCAL "+name+" = "+value))
	}
	return steps
}

// newTxDefaultsStep returns the statement, ready to send, that makes r's isolation level and read-only mode the defaults of the server
// session.
func (r *SessionConfig) newTxDefaultsStep() *pipelineStep {
	return newUnpreparedStep("SET SESSION CHARACTERISTICS AS TRANSACTION" + strings.TrimPrefix(beginStatement(r.defaultLevel(), r.ReadOnly).text, "BEGIN"))
}

var (
	// beginStatements holds the result of beginStatement for each sql.TxOptions.
	beginStatements    sync.Map
	beginReadCommitted = beginStatement(sql.LevelReadCommitted, false)
	commitCommand      = newInternalStatement("COMMIT")
	rollbackCommand    = newInternalStatement("ROLLBACK")
)

// beginStatement returns the statement that begins a transaction. With sql.LevelDefault, the server session decides the level. The
// statement never specifies READ WRITE, which would override an operator who has made the server read-only.
func beginStatement(level sql.IsolationLevel, readOnly bool) *statement {
	key := sql.TxOptions{Isolation: level, ReadOnly: readOnly}
	known, ok := beginStatements.Load(key)
	if !ok {
		text := "BEGIN"
		if level != sql.LevelDefault {
			text += " ISOLATION LEVEL " + strings.ToUpper(level.String())
		}
		if readOnly {
			text += " READ ONLY"
		}
		known, _ = beginStatements.LoadOrStore(key, newInternalStatement(text))
	}
	return known.(*statement)
}

// SupportedLevel returns PostgreSQL's name for an isolation level, or an error if it has no such level.
func SupportedLevel(level sql.IsolationLevel) (sql.IsolationLevel, error) {
	switch {
	case level == sql.LevelSnapshot:
		return sql.LevelRepeatableRead, nil
	case level == sql.LevelWriteCommitted || level < 0 || level > sql.LevelSerializable:
		return level, fmt.Errorf("unsupported isolation level %s: use Read Committed, Repeatable Read or Serializable", level)
	}
	return level, nil
}

package sqldriver

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"

	"holon/modules/storage/internal/sqliteconn"
	"holon/modules/storage/internal/sqlscan"
)

// statementKind classifies a statement by its keywords.
type statementKind int

const (
	// kindWrite is a statement that may change data. Unrecognized statements count as writes too.
	kindWrite statementKind = iota
	kindRead
	kindSavepoint
	kindRelease
	kindRollbackTo
	// kindTransactionControl is a statement that begins or ends a transaction, or a script that contains such a statement or a
	// savepoint command.
	kindTransactionControl
	// kindCopy is a COPY from or to the client.
	kindCopy
)

// statement is an SQL text with its classification.
type statement struct {
	text string
	kind statementKind
	// savepoint is the name of the savepoint that the statement sets, releases or rolls back to.
	savepoint string
	// changesSession is true if the text shows a change that outlasts the transaction, such as a SET or a temporary table.
	// endsWithChange is true if no later statement of a script could use that change.
	changesSession, endsWithChange bool
	// changesSettings is true for a change that may last only until the transaction ends, such as a SET LOCAL.
	changesSettings bool
	// takesLock is true for an explicit lock. For canFailTransaction, see [CanFailTransaction].
	takesLock, canFailTransaction bool
}

// SessionPragmas lists the settings of an SQLite connection that change results. All are off by default.
var SessionPragmas = []string{
	"query_only", "ignore_check_constraints", "recursive_triggers", "case_sensitive_like", "reverse_unordered_selects", "legacy_alter_table", "writable_schema",
}

// CanFailTransaction reports whether SQL can make SQLite fail a whole transaction, in spite of a savepoint.
func CanFailTransaction(text string) bool { return parseStatement(text).canFailTransaction }

// addTraits looks at three consecutive tokens of the statement. rest is the text after them.
func (st *statement) addTraits(earlier, previous, token, rest string) {
	is := sqlscan.IsOneOf
	switch {
	case sqlscan.IsSessionLock(token):
		st.endsWithChange, st.takesLock = true, true
	case is(previous, "CREATE", "LOCAL", "REPLACE") && is(token, "TEMP", "TEMPORARY"),
		token == "." && is(previous, "temp") && is(earlier, "TABLE", "EXISTS"),
		previous == "" && is(token, "LISTEN", "PREPARE", "DECLARE"), earlier == "" && is(previous, "SET") && !is(token, "LOCAL", "TRANSACTION", "CONSTRAINTS"),
		is(token, "=", "(") && is(earlier, "PRAGMA") && is(previous, SessionPragmas...),
		is(earlier, "foreign_keys") && is(token, "OFF", "0", "false", "no"):
		st.endsWithChange = true
	case is(token, "set_config"):
		st.endsWithChange = st.endsWithChange || !sqlscan.LastArgumentIsTrue(rest)
		st.changesSettings = true
	case earlier == "" && is(previous, "SET", "RESET") && !is(token, "TRANSACTION"):
		st.changesSettings = true
	case previous == "" && is(token, "LOCK"), sqlscan.IsTransactionLock(previous, token):
		st.takesLock = true
	case is(token, "ROLLBACK") && previous != "", is(previous, "INITIALLY") && is(token, "DEFERRED"), is(token, "defer_foreign_keys"):
		st.canFailTransaction = true
	}
	st.changesSession = st.changesSession || st.endsWithChange
}

// parseCache keeps results of parseStatement, within the limits of a sqliteconn.Conn. Parsing would take a fifth of a short write's time.
type parseCache struct {
	byText sync.Map
	misses atomic.Uint64
}

func (c *parseCache) get(text string) statement {
	if known, ok := c.byText.Load(text); ok {
		return known.(statement)
	}
	st := parseStatement(text)
	if len(text) <= sqliteconn.MaxCachedTextBytes {
		if c.misses.Add(1)%sqliteconn.MaxCachedStatements == 0 {
			c.byText.Clear()
		}
		c.byText.Store(text, st)
	}
	return st
}

// parseStatement classifies SQL just enough to route it. It leaves syntax errors to the database.
func parseStatement(text string) statement {
	st := statement{text: text}
	var (
		buffer                                                                    [6]string
		head                                                                      = buffer[:0] // the first tokens
		earlier, previous                                                         string
		modifies, afterSemicolon, isScript, hasLaterControl, hasBody, namesClient bool
	)
	for at, token := range sqlscan.Tokens(text) {
		if token == ";" {
			afterSemicolon = len(head) > 0
			continue
		}
		if afterSemicolon { // END closes the body of a trigger or a function, and otherwise commits
			earlier, previous, st.endsWithChange = "", "", st.endsWithChange && sqlscan.IsOneOf(token, "PRAGMA", "END")
			closesBody := hasBody && sqlscan.IsOneOf(token, "END")
			afterSemicolon, isScript, hasBody = false, true, hasBody && !closesBody
			hasLaterControl = hasLaterControl || !closesBody && isTxControlKeyword(token)
		}
		hasBody = hasBody || sqlscan.IsOneOf(token, "BEGIN")
		if len(head) < cap(head) && (len(head) > 0 || token != "(") {
			head = append(head, token)
		}
		modifies = modifies || sqlscan.IsOneOf(token, "INSERT", "UPDATE", "DELETE", "MERGE", "INTO")
		namesClient = namesClient || sqlscan.IsOneOf(token, "STDIN", "STDOUT")
		st.addTraits(earlier, previous, token, text[at+len(token):])
		earlier, previous = previous, token
	}
	switch {
	case len(head) == 0:
	case hasLaterControl:
		st.kind = kindTransactionControl
	case sqlscan.IsOneOf(head[0], "SELECT", "WITH", "VALUES", "TABLE", "SHOW", "EXPLAIN"):
		if !modifies && !isScript {
			st.kind = kindRead
		}
	case namesClient && sqlscan.IsOneOf(head[0], "COPY"):
		st.kind = kindCopy
	case isTxControlKeyword(head[0]):
		if st.kind = kindTransactionControl; !isScript {
			st.kind, st.savepoint = parseSavepoint(head)
		}
	}
	return st
}

func isTxControlKeyword(firstWord string) bool {
	return sqlscan.IsOneOf(firstWord, "BEGIN", "START", "COMMIT", "END", "ABORT", "ROLLBACK", "SAVEPOINT", "RELEASE")
}

// parseSavepoint parses SAVEPOINT a, RELEASE [SAVEPOINT] a and ROLLBACK [WORK | TRANSACTION] TO [SAVEPOINT] a. Anything else is
// kindTransactionControl.
func parseSavepoint(tokens []string) (_ statementKind, name string) {
	skip := func(keywords ...string) bool {
		found := len(tokens) > 1 && sqlscan.IsOneOf(tokens[0], keywords...)
		if found {
			tokens = tokens[1:]
		}
		return found
	}
	k := kindTransactionControl
	switch {
	case skip("SAVEPOINT"):
		k = kindSavepoint
	case skip("RELEASE"):
		k = kindRelease
		skip("SAVEPOINT")
	case skip("ROLLBACK"):
		if skip("WORK", "TRANSACTION"); skip("TO") {
			k = kindRollbackTo
			skip("SAVEPOINT")
		}
	}
	if k == kindTransactionControl || len(tokens) != 1 {
		return kindTransactionControl, ""
	}
	return k, strings.ToLower(strings.Trim(tokens[0], "\"'`"))
}

// statementCall is a statement with its arguments and, after it has run, its result.
type statementCall struct {
	statement
	args []any
	// wantsRows is true for a query, and false for an Exec. mayStream lets a transaction read a large result on demand.
	wantsRows, mayStream bool
	// errNotOneRow is nil unless the statement must change exactly one row.
	errNotOneRow error
	rows         *rows
	result       execResult
}

// runOn runs the statement on conn, and buffers about maxBytes of its rows. It may be called again for a retry.
func (c *statementCall) runOn(ctx context.Context, conn Conn, maxBytes int) (err error) {
	if !c.wantsRows {
		c.result, err = conn.exec(ctx, c.text, c.args)
		return err
	}
	c.rows, err = conn.query(ctx, c.text, c.args, maxBytes)
	return err
}

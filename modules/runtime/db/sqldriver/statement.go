package sqldriver

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"

	"holon/modules/runtime/db/sqlite/sqliteconn"
	"holon/modules/runtime/db/sqlscan"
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
		st.endsWithChange = true
		st.takesLock = true
	case createsTempTable(earlier, previous, token), isSessionCommand(earlier, previous, token), setsSessionPragma(earlier, previous, token):
		st.endsWithChange = true
	case is(token, "set_config"):
		st.endsWithChange = st.endsWithChange || !sqlscan.LastArgumentIsTrue(rest)
		st.changesSettings = true
	case earlier == "" && is(previous, "SET", "RESET") && !is(token, "TRANSACTION"):
		st.changesSettings = true
	case previous == "" && is(token, "LOCK"), sqlscan.IsTransactionLock(previous, token):
		st.takesLock = true
	case escapesSavepoint(previous, token):
		st.canFailTransaction = true
	}
	st.changesSession = st.changesSession || st.endsWithChange
}

func createsTempTable(earlier, previous, token string) bool {
	is := sqlscan.IsOneOf
	if token == "." {
		return is(previous, "temp") && is(earlier, "TABLE", "EXISTS")
	}
	return is(previous, "CREATE", "LOCAL", "REPLACE") && is(token, "TEMP", "TEMPORARY")
}

// isSessionCommand reports whether the tokens begin a command of PostgreSQL whose effect outlasts the transaction.
func isSessionCommand(earlier, previous, token string) bool {
	is := sqlscan.IsOneOf
	if previous == "" {
		return is(token, "LISTEN", "PREPARE", "DECLARE")
	}
	return earlier == "" && is(previous, "SET") && !is(token, "LOCAL", "TRANSACTION", "CONSTRAINTS")
}

// setsSessionPragma reports whether the tokens change a setting of SQLite's connection.
func setsSessionPragma(earlier, previous, token string) bool {
	is := sqlscan.IsOneOf
	if is(earlier, "foreign_keys") {
		return is(token, "OFF", "0", "false", "no")
	}
	return is(earlier, "PRAGMA") && is(previous, SessionPragmas...) && is(token, "=", "(")
}

// escapesSavepoint reports whether the tokens roll back a whole transaction of SQLite, or defer a check until its commit.
func escapesSavepoint(previous, token string) bool {
	is := sqlscan.IsOneOf
	switch {
	case is(token, "ROLLBACK"):
		return previous != ""
	case is(token, "DEFERRED"):
		return is(previous, "INITIALLY")
	}
	return is(token, "defer_foreign_keys")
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
	p := statementParser{statement: statement{text: text}}
	for at, token := range sqlscan.Tokens(text) {
		p.addToken(token, text[at+len(token):])
	}
	p.kind, p.savepoint = p.classify()
	return p.statement
}

// maxHeadTokens is enough for the longest savepoint command, and for one token more.
const maxHeadTokens = 6

// statementParser collects what the tokens of an SQL text show.
type statementParser struct {
	statement
	// head holds the first tokens, after any opening brackets.
	head []string
	// previous is the token before the current one, and earlier the one before that. Both are empty at the start of a statement.
	earlier, previous string
	afterSemicolon    bool
	// isInBody is true after a BEGIN, which may open the body of a trigger or a function.
	isInBody bool

	modifies, namesClient bool
	// isScript is true for several statements. hasLaterControl is true if one after the first controls a transaction.
	isScript, hasLaterControl bool
}

// addToken looks at the next token. rest is the text after it.
func (p *statementParser) addToken(token, rest string) {
	if token == ";" {
		p.afterSemicolon = len(p.head) > 0
		return
	}
	if p.afterSemicolon {
		p.beginLaterStatement(token)
	}
	isOpeningBracket := len(p.head) == 0 && token == "("
	if len(p.head) < maxHeadTokens && !isOpeningBracket {
		p.head = append(p.head, token)
	}
	p.isInBody = p.isInBody || sqlscan.IsOneOf(token, "BEGIN")
	p.modifies = p.modifies || sqlscan.IsOneOf(token, "INSERT", "UPDATE", "DELETE", "MERGE", "INTO")
	p.namesClient = p.namesClient || sqlscan.IsOneOf(token, "STDIN", "STDOUT")
	p.addTraits(p.earlier, p.previous, token, rest)
	p.earlier = p.previous
	p.previous = token
}

// beginLaterStatement looks at the first token after a semicolon.
func (p *statementParser) beginLaterStatement(first string) {
	p.earlier = ""
	p.previous = ""
	p.afterSemicolon = false
	p.isScript = true
	if !sqlscan.IsOneOf(first, "PRAGMA", "END") {
		p.endsWithChange = false
	}
	switch {
	case p.isInBody && sqlscan.IsOneOf(first, "END"): // outside a body, END commits
		p.isInBody = false
	case isTxControlKeyword(first):
		p.hasLaterControl = true
	}
}

func (p *statementParser) classify() (_ statementKind, savepoint string) {
	if len(p.head) == 0 {
		return kindWrite, ""
	}
	first := p.head[0]
	isQuery := sqlscan.IsOneOf(first, "SELECT", "WITH", "VALUES", "TABLE", "SHOW", "EXPLAIN")
	switch {
	case p.hasLaterControl, p.isScript && isTxControlKeyword(first):
		return kindTransactionControl, ""
	case isTxControlKeyword(first):
		return parseSavepoint(p.head)
	case isQuery && !p.modifies && !p.isScript:
		return kindRead, ""
	case p.namesClient && sqlscan.IsOneOf(first, "COPY"):
		return kindCopy, ""
	}
	return kindWrite, ""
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

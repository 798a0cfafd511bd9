package sqldriver

import (
	"context"
	"strings"

	"holon/modules/storage/internal/sqlscan"
)

// statementKind is what a statement does, as far as its words tell.
type statementKind int

const (
	// kindWrite is also the kind of all that is not known to be something else.
	kindWrite statementKind = iota
	kindRead
	kindSavepoint
	kindRelease
	kindRollbackTo
	// kindTransactionControl begins or ends a transaction, or hides a savepoint among other statements.
	kindTransactionControl
)

// statement is SQL, and what its words say.
type statement struct {
	text string
	kind statementKind
	// savepoint is the name of the savepoint that it is about.
	savepoint string
}

// parse reads as much of SQL as is needed to route it. It leaves errors to the database.
func parse(text string) statement {
	st := statement{text: text}
	var (
		buffer                                                       [6]string
		head                                                         = buffer[:0] // the first tokens
		modifies, afterSemicolon, isScript, hasLaterControl, hasBody bool
	)
	for _, token := range sqlscan.Tokens(text) {
		if token == ";" {
			afterSemicolon = len(head) > 0
			continue
		}
		if afterSemicolon { // END closes the body of a trigger or a function, and otherwise commits
			closesBody := hasBody && sqlscan.IsOneOf(token, "END")
			afterSemicolon, isScript, hasBody = false, true, hasBody && !closesBody
			hasLaterControl = hasLaterControl || !closesBody && isControlKeyword(token)
		}
		hasBody = hasBody || sqlscan.IsOneOf(token, "BEGIN")
		if len(head) < cap(head) && (len(head) > 0 || token != "(") {
			head = append(head, token)
		}
		modifies = modifies || sqlscan.IsOneOf(token, "INSERT", "UPDATE", "DELETE", "MERGE", "INTO")
	}
	switch {
	case len(head) == 0:
	case hasLaterControl:
		st.kind = kindTransactionControl
	case sqlscan.IsOneOf(head[0], "SELECT", "WITH", "VALUES", "TABLE", "SHOW", "EXPLAIN"):
		if !modifies && !isScript {
			st.kind = kindRead
		}
	case isControlKeyword(head[0]):
		if st.kind = kindTransactionControl; !isScript {
			st.kind, st.savepoint = parseSavepoint(head)
		}
	}
	return st
}

func isControlKeyword(first string) bool {
	return sqlscan.IsOneOf(first, "BEGIN", "START", "COMMIT", "END", "ABORT", "ROLLBACK", "SAVEPOINT", "RELEASE")
}

// parseSavepoint reads SAVEPOINT a, RELEASE [SAVEPOINT] a and ROLLBACK [WORK | TRANSACTION] TO [SAVEPOINT] a.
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

// call is a statement with its arguments, and then its result.
type call struct {
	statement
	args []any
	// wantsRows tells a query from an Exec.
	wantsRows bool
	rows      *rows
	result    result
}

// runOn runs the statement, and reads about limit bytes of its rows. It may be called again.
func (c *call) runOn(ctx context.Context, conn Conn, limit int) error {
	if !c.wantsRows {
		res, err := conn.ExecContext(ctx, c.text, c.args...)
		if err == nil {
			c.result, err = readResult(res)
		}
		return err
	}
	source, err := conn.QueryContext(ctx, c.text, c.args...)
	if err == nil {
		c.rows, err = readRows(source, limit)
	}
	return err
}

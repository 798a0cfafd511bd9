package sqldriver

import (
	"context"
	"strings"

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
)

// statement is an SQL text with its classification.
type statement struct {
	text string
	kind statementKind
	// savepoint is the name of the savepoint that the statement sets, releases or rolls back to.
	savepoint string
}

// parseStatement classifies SQL just enough to route it. It leaves syntax errors to the database.
func parseStatement(text string) statement {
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
			hasLaterControl = hasLaterControl || !closesBody && isTxControlKeyword(token)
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
	// wantsRows is true for a query, and false for an Exec.
	wantsRows bool
	rows      *rows
	result    execResult
}

// runOn runs the statement on conn, and buffers about maxBytes of its rows. It may be called again for a retry.
func (c *statementCall) runOn(ctx context.Context, conn Conn, maxBytes int) (err error) {
	if !c.wantsRows {
		c.result, err = conn.exec(ctx, c.text, c.args)
		return err
	}
	source, columns, err := conn.query(ctx, c.text, c.args)
	if err != nil {
		return err
	}
	c.rows = &rows{columnTypes: columns, names: columns.Columns(), source: source}
	return c.rows.bufferRows(maxBytes)
}

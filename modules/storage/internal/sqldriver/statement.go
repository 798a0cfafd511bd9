package sqldriver

import (
	"context"
	"strings"

	"holon/modules/storage/internal/sqlscan"
)

// kind is what a statement does, as far as its words tell.
type kind int

const (
	// writes is also the kind of all that is not known to be something else.
	writes kind = iota
	reads
	setsSavepoint
	releasesSavepoint
	rollsBackToSavepoint
	// controls begins or ends a transaction, or hides a savepoint among other statements.
	controls
)

// statement is SQL, and what its words say.
type statement struct {
	text string
	kind kind
	// savepoint is the name of the savepoint that it is about.
	savepoint string
}

// parse reads as much of SQL as is needed to route it. It leaves errors to the database.
func parse(text string) statement {
	st := statement{text: text}
	var (
		room                                     [6]string
		head                                     = room[:0] // the first tokens
		changes, ended, isScript, hides, hasBody bool
	)
	for _, token := range sqlscan.Tokens(text) {
		if token == ";" {
			ended = len(head) > 0
			continue
		}
		if ended { // END closes the body of a trigger or a function, and otherwise commits
			closes := hasBody && sqlscan.IsOneOf(token, "END")
			ended, isScript, hasBody = false, true, hasBody && !closes
			hides = hides || !closes && isControl(token)
		}
		hasBody = hasBody || sqlscan.IsOneOf(token, "BEGIN")
		if len(head) < cap(head) && (len(head) > 0 || token != "(") {
			head = append(head, token)
		}
		changes = changes || sqlscan.IsOneOf(token, "INSERT", "UPDATE", "DELETE", "MERGE", "INTO")
	}
	switch {
	case len(head) == 0:
	case hides:
		st.kind = controls
	case sqlscan.IsOneOf(head[0], "SELECT", "WITH", "VALUES", "TABLE", "SHOW", "EXPLAIN"):
		if !changes && !isScript {
			st.kind = reads
		}
	case isControl(head[0]):
		if st.kind = controls; !isScript {
			st.kind, st.savepoint = savepointIn(head)
		}
	}
	return st
}

func isControl(first string) bool {
	return sqlscan.IsOneOf(first, "BEGIN", "START", "COMMIT", "END", "ABORT", "ROLLBACK", "SAVEPOINT", "RELEASE")
}

// savepointIn reads SAVEPOINT a, RELEASE [SAVEPOINT] a and ROLLBACK [WORK | TRANSACTION] TO [SAVEPOINT] a.
func savepointIn(words []string) (_ kind, name string) {
	skip := func(these ...string) bool {
		found := len(words) > 1 && sqlscan.IsOneOf(words[0], these...)
		if found {
			words = words[1:]
		}
		return found
	}
	k := controls
	switch {
	case skip("SAVEPOINT"):
		k = setsSavepoint
	case skip("RELEASE"):
		k = releasesSavepoint
		skip("SAVEPOINT")
	case skip("ROLLBACK"):
		if skip("WORK", "TRANSACTION"); skip("TO") {
			k = rollsBackToSavepoint
			skip("SAVEPOINT")
		}
	}
	if k == controls || len(words) != 1 {
		return controls, ""
	}
	return k, strings.ToLower(strings.Trim(words[0], "\"'`"))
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

// on runs the statement, and reads about limit bytes of its rows. It may be called again.
func (c *call) on(ctx context.Context, conn Conn, limit int) error {
	if !c.wantsRows {
		res, err := conn.ExecContext(ctx, c.text, c.args...)
		if err == nil {
			c.result, err = readResult(res)
		}
		return err
	}
	found, err := conn.QueryContext(ctx, c.text, c.args...)
	if err == nil {
		c.rows, err = readRows(found, limit)
	}
	return err
}

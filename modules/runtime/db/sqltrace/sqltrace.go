// Package sqltrace adds SQL statements to the trace of a request, on a node that keeps its requests (keep_requests).
//
// Package pgdriver calls [Start] itself. SQLite's driver is wrapped with [WrapSQLite] (sqlite.go). A statement's arguments are never
// recorded, and neither are the literals in its text.
package sqltrace

import (
	"context"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"holon/modules/runtime/db/sqlscan"
	"holon/transport/runtime/tracedetail"
)

// OwnStatementSuffix ends holon's own statements on both engines. The name of a table would not tell them from a module's statements.
const OwnStatementSuffix = "\n-- holon"

// Statement is a running statement. The zero value is a statement that is not traced.
type Statement struct{ span trace.Span }

// Start begins the span of a statement, if the trace of ctx keeps details. It leaves out the commands that control a transaction.
func Start(ctx context.Context, text string) Statement {
	if !tracedetail.Wanted(ctx) {
		return Statement{}
	}
	isOwn := strings.HasSuffix(text, OwnStatementSuffix)
	text = WithoutLiterals(text)
	if keyword, _, _ := strings.Cut(text, " "); sqlscan.IsOneOf(keyword, "BEGIN", "COMMIT", "SAVEPOINT", "RELEASE", "ROLLBACK") {
		return Statement{}
	}
	span := tracedetail.Start(ctx, tracedetail.SQL, text)
	span.SetAttributes(attribute.Bool("holon.own", isOwn))
	return Statement{span}
}

// End ends the statement's span.
func (s Statement) End(err error) {
	if s.span != nil {
		tracedetail.End(s.span, err)
	}
}

// WithoutLiterals returns a statement on one line, without its comments, and with a question mark for each string and number.
func WithoutLiterals(text string) string {
	var out strings.Builder
	end := 0
	for at, token := range sqlscan.Tokens(text) {
		if at > end && end > 0 {
			out.WriteByte(' ')
		}
		end = at + len(token)
		isString := token[0] == '\'' || len(token) > 1 && token[1] == '\'' || token[0] == '$' && strings.Count(token, "$") > 1
		if isString || '0' <= token[0] && token[0] <= '9' {
			token = "?"
		}
		out.WriteString(token)
	}
	return out.String()
}

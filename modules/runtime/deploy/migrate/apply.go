package migrate

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/database"

	"holon/modules/runtime/db/sqlite/sqlitefile"
)

// Apply runs one migration with goose. If one of its statements fails, the error begins with a line of the file, which goose does
// not report.
func Apply(ctx context.Context, pool *sql.DB, files fs.FS, versions database.Store, source *goose.Source) error {
	recorder := &statementRecorder{Store: versions}
	provider, err := NewGooseProvider(pool, files, recorder, goose.WithVerbose(true), goose.WithSlog(slog.New(recorder)))
	if err != nil {
		return err
	}
	_, err = provider.ApplyVersion(ctx, source.Version, true)
	if err == nil {
		return nil
	}
	if partial, ok := errors.AsType[*goose.PartialError](err); ok {
		err = partial.Err // PartialError adds only the migration's number
	}
	text, _ := fs.ReadFile(files, source.Path) // an unreadable file has no lines, and err says why
	return withLineNumber(ctx, pool, string(text), recorder.statements, err)
}

// withLineNumber puts a line of a migration's text before its error, if the line can be found. statements are those that have begun.
func withLineNumber(ctx context.Context, pool *sql.DB, text string, statements []string, err error) error {
	if match := gooseQuotePattern.FindStringSubmatch(err.Error()); match != nil && statements == nil {
		quoted, _ := strconv.Unquote(match[1])
		statements = []string{quoted}
	}
	if len(statements) == 0 {
		return err
	}
	first := firstLines(text, statements)[len(statements)-1]
	if first == 0 {
		return err
	}
	if linesBefore, ok := linesBeforeMistake(ctx, pool, statements, err); ok {
		return fmt.Errorf("line %d: %w", first+linesBefore, err)
	}
	return fmt.Errorf("the statement at line %d: %w", first, err)
}

// gooseQuotePattern matches the part of a file that goose quotes if it cannot split the file into statements.
var gooseQuotePattern = regexp.MustCompile(`(?:line|query:) ("(?:[^"\\]|\\.)*")`)

// statementRecorder learns from goose's log which statements of a migration have begun. It also wraps goose's table of applied
// migrations, to learn that all have succeeded.
type statementRecorder struct {
	database.Store
	// statements ends with the running statement. It is nil before the first statement, and after the last.
	statements []string
}

func (r *statementRecorder) Insert(ctx context.Context, db database.DBTxConn, request database.InsertRequest) error {
	r.statements = nil
	return r.Store.Insert(ctx, db, request)
}

func (r *statementRecorder) Handle(_ context.Context, record slog.Record) error {
	for attr := range record.Attrs {
		if attr.Key == "statement" {
			r.statements = append(r.statements, attr.Value.String())
		}
	}
	return nil
}

func (r *statementRecorder) Enabled(context.Context, slog.Level) bool { return true }
func (r *statementRecorder) WithAttrs([]slog.Attr) slog.Handler       { return r }
func (r *statementRecorder) WithGroup(string) slog.Handler            { return r }

// firstLines returns the number of the line in which each of a file's first statements begins. goose's statements consist of whole lines.
// The numbers are 0 from a statement on into whose first line goose has put an environment variable.
func firstLines(file string, statements []string) []int {
	numbers := make([]int, len(statements))
	lines := strings.Split(file, "\n")
	next := 0
	for i, statement := range statements {
		firstLine, _, _ := strings.Cut(statement, "\n")
		skipped := slices.IndexFunc(lines[next:], func(line string) bool { return strings.TrimSpace(line) == strings.TrimSpace(firstLine) })
		if skipped < 0 {
			break
		}
		numbers[i] = next + skipped + 1
		next = min(numbers[i]+strings.Count(statement, "\n"), len(lines))
	}
	return numbers
}

// linesBeforeMistake returns how many lines of the last statement precede the cause of err. ok is false if the engine does not tell.
func linesBeforeMistake(ctx context.Context, pool *sql.DB, statements []string, err error) (count int, ok bool) {
	if e, isPostgres := errors.AsType[*pgconn.PgError](err); isPostgres && e.Position > 0 {
		characters := []rune(statements[len(statements)-1])
		end := min(int(e.Position)-1, len(characters)) // the position counts characters from 1
		return strings.Count(string(characters[:end]), "\n"), true
	}
	return sqlitefile.LinesBeforeSyntaxError(ctx, pool, statements, err)
}

// remedies adds advice to unhelpful migration errors. Each entry has a pattern for the error's text, and the advice for the
// migration's author. The first match wins.
var remedies = [...][2]string{
	{`unexpected state 0|must start with '-- \+goose Up'`, `put the line "-- +goose Up" before the first statement`},
	{`missing semicolon`, `end the statement with ";", and let no /* comment */ follow the last one`},
	{`unterminated|incomplete input|unrecognized token: "'|at end of input`, `a statement ends at the first line that ends with ";": ` +
		`put a function, trigger or text with such lines between the lines "-- +goose StatementBegin" and "-- +goose StatementEnd"`},
	{`would be affected by row-level security`, `a migration must see all rows: begin it with "ALTER TABLE … NO FORCE ROW LEVEL SECURITY", ` +
		`and force that again at its end; or, to work on the rows of one tenant, begin it with "SET LOCAL row_security = on"`},
	{`inside a transaction|within a transaction`, `put the statement into a file of its own, with the line "-- +goose NO TRANSACTION"`},
}

// WithAdvice adds advice on how to fix a migration error, if the error's text is a known one.
func WithAdvice(err error) error {
	for _, r := range remedies {
		if err != nil && regexp.MustCompile(r[0]).MatchString(err.Error()) {
			return fmt.Errorf("%w; %s", err, r[1])
		}
	}
	return err
}

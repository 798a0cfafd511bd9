package migrate

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io/fs"

	"github.com/pressly/goose/v3"

	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/sqlscan"
)

// Statement is one statement of a migration for PostgreSQL.
type Statement struct {
	SQL string
	// Line is where goose's statement begins, which may hold several. It is 0 if it is unknown.
	Line          int
	InTransaction bool
}

// ReadStatements parses a migration.
func ReadStatements(ctx context.Context, files fs.FS, name string) (all []Statement, err error) {
	text, err := fs.ReadFile(files, name)
	if err != nil {
		return nil, err
	}
	notes, err := parseWithGoose(ctx, files, name)
	if err != nil {
		return nil, err
	}
	lines := firstLines(string(text), notes.statements)
	inTransaction := notes.hasBegun
	for i, script := range notes.statements {
		statements := sqlscan.Statements(script)
		for _, statement := range statements { // PostgreSQL runs several statements of one message in a transaction
			all = append(all, Statement{SQL: statement, Line: lines[i], InTransaction: inTransaction || len(statements) > 1})
			inTransaction = isInTransactionAfter(statement, inTransaction)
		}
	}
	return all, CheckKeepsTransaction(string(text))
}

// parseWithGoose splits a migration into statements. goose does not export its parser, so it runs the file on a driver that only takes
// notes.
func parseWithGoose(ctx context.Context, files fs.FS, name string) (*notingDriver, error) {
	notes := new(notingDriver)
	db := sql.OpenDB(notes)
	defer func() { _ = db.Close() }() // it has no connection
	options := []goose.ProviderOption{goose.WithDisableVersioning(true), goose.WithDisableGlobalRegistry(true)}
	provider, err := goose.NewProvider(goose.DialectPostgres, db, oneMigration{files, name}, options...)
	if err != nil {
		return nil, err
	}
	_, err = provider.ApplyVersion(ctx, migrationVersion(name), true)
	return notes, err
}

// oneMigration hides the other files of a folder from goose.
type oneMigration struct {
	fs.FS
	name string
}

func (m oneMigration) Glob(pattern string) ([]string, error) {
	if pattern != "*.sql" {
		return nil, nil
	}
	return []string{m.name}, nil
}

func isInTransactionAfter(statement string, isBefore bool) bool {
	first := sqlscan.FirstToken(statement)
	return sqlscan.IsOneOf(first, "BEGIN", "START") || isBefore && !sqlscan.IsOneOf(first, "COMMIT", "END")
}

// CheckKeepsTransaction refuses a migration for PostgreSQL that would commit before it is recorded, and then fail.
func CheckKeepsTransaction(text string) error {
	inTransaction := true
	for _, statement := range sqlscan.Statements(portable.UpSection(text)) {
		inTransaction = isInTransactionAfter(statement, inTransaction)
	}
	if inTransaction || portable.NoTransaction.MatchString(text) {
		return nil
	}
	return errors.New("the file has a transaction already: remove its own BEGIN and COMMIT")
}

// notingDriver is a driver, a connection and a transaction of database/sql. It notes what it is told to run.
type notingDriver struct {
	statements []string
	hasBegun   bool
}

func (d *notingDriver) ExecContext(_ context.Context, statement string, _ []driver.NamedValue) (driver.Result, error) {
	d.statements = append(d.statements, statement)
	return driver.ResultNoRows, nil
}

func (d *notingDriver) Begin() (driver.Tx, error) {
	d.hasBegun = true
	return d, nil
}

func (d *notingDriver) Connect(context.Context) (driver.Conn, error) { return d, nil }
func (d *notingDriver) Open(string) (driver.Conn, error)             { return d, nil }
func (d *notingDriver) Driver() driver.Driver                        { return d }
func (d *notingDriver) Prepare(string) (driver.Stmt, error)          { return nil, errors.ErrUnsupported }
func (d *notingDriver) Commit() error                                { return nil }
func (d *notingDriver) Rollback() error                              { return nil }
func (d *notingDriver) Close() error                                 { return nil }

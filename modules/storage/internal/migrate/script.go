package migrate

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io/fs"

	"github.com/pressly/goose/v3"

	"holon/modules/storage/internal/sqlscan"
)

// Script is a migration for PostgreSQL, as goose would run it.
type Script struct {
	Statements    []Statement
	InTransaction bool
}

// Statement is one statement of a [Script]. Line is where goose's statement begins, which may hold several. It is 0 if it is unknown.
type Statement struct {
	SQL  string
	Line int
}

// ReadScript parses a migration. goose does not export its parser, so the function lets it run the file on a driver that only takes notes.
func ReadScript(ctx context.Context, files fs.FS, name string) (Script, error) {
	text, err := fs.ReadFile(files, name)
	if err != nil {
		return Script{}, err
	}
	notes := new(notingDriver)
	db := sql.OpenDB(notes)
	defer func() { _ = db.Close() }() // it has no connection
	provider, err := goose.NewProvider(goose.DialectPostgres, db, files, goose.WithDisableVersioning(true), goose.WithDisableGlobalRegistry(true))
	if err != nil {
		return Script{}, err
	}
	if _, err := provider.ApplyVersion(ctx, migrationVersion(name), true); err != nil {
		return Script{}, err
	}
	script := Script{InTransaction: notes.hasBegun}
	lines := firstLines(string(text), notes.statements)
	for i, statements := range notes.statements {
		for _, statement := range sqlscan.Statements(statements) {
			script.Statements = append(script.Statements, Statement{SQL: statement, Line: lines[i]})
		}
	}
	return script, nil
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

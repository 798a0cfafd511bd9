package sqlitefile

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"modernc.org/sqlite"
)

// Code returns the database's extended result code, 0 when err has none.
func Code(err error) int {
	if e, ok := errors.AsType[*sqlite.Error](err); ok {
		return e.Code()
	}
	return 0
}

// PrimaryCode returns the result code of err without its extended part, or 0 if err is not an SQLite error.
func PrimaryCode(err error) int { return Code(err) & 0xff }

// DamageError is what the database's own check found wrong with a file.
type DamageError struct{ message string }

func (e *DamageError) Error() string { return e.message }

// FindDamage runs one of the database's own checks, which reads all of the file. What it finds is a *damage.
func FindDamage(ctx context.Context, db *sql.DB, check string) error {
	var found string
	if err := db.QueryRowContext(ctx, "PRAGMA "+check+"(1)").Scan(&found); err != nil {
		return fmt.Errorf("check the file: %w", err)
	}
	if found != "ok" {
		return &DamageError{found}
	}
	return nil
}

// FindOrphans looks for rows that refer to others that are not there.
func FindOrphans(ctx context.Context, db *sql.DB) error {
	var table, parent string
	err := db.QueryRowContext(ctx, `SELECT "table", "parent" FROM pragma_foreign_key_check LIMIT 1`).Scan(&table, &parent)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return nil
	case err != nil:
		return fmt.Errorf("check references: %w", err)
	default:
		return &DamageError{fmt.Sprintf("rows in %s refer to nothing in %s", table, parent)}
	}
}

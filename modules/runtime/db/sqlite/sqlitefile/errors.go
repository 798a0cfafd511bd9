package sqlitefile

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"modernc.org/sqlite"
)

// ExtendedResultCode returns SQLite's extended result code in err, or 0 if err is not an SQLite error.
func ExtendedResultCode(err error) int {
	if e, ok := errors.AsType[*sqlite.Error](err); ok {
		return e.Code()
	}
	return 0
}

// PrimaryResultCode returns the result code of err without its extended part, or 0 if err is not an SQLite error.
func PrimaryResultCode(err error) int { return ExtendedResultCode(err) & 0xff }

// DamageError describes damage that one of SQLite's checks has found in a file.
type DamageError struct{ message string }

func (e *DamageError) Error() string { return e.message }

// FindDamage runs checkPragma, which is "quick_check" or "integrity_check", and reads the whole file. It returns the first damage as a
// *DamageError.
func FindDamage(ctx context.Context, db *sql.DB, checkPragma string) error {
	var found string
	if err := db.QueryRowContext(ctx, "PRAGMA "+checkPragma+"(1)").Scan(&found); err != nil {
		return fmt.Errorf("check the file: %w", err)
	}
	if found != "ok" {
		return &DamageError{found}
	}
	return nil
}

// CheckForeignKeys returns a *DamageError if any row violates a foreign key.
func CheckForeignKeys(ctx context.Context, db *sql.DB) error {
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

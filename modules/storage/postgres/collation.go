package postgres

import (
	"context"
	"database/sql"
	"errors"
)

// ErrCollation says that a database sorts text by the rules of a language.
var ErrCollation = errors.New("the database sorts text by the rules of a language, and not by its bytes")

// CheckOrder returns ErrCollation if a column without a collation of its own does not sort by bytes. It tries some text, since a name does
// not tell: with musl, en_US sorts by bytes.
func CheckOrder(ctx context.Context, db interface {
	QueryRowContext(context.Context, string, ...any) *sql.Row
}) error {
	var bytewise bool
	if err := db.QueryRowContext(ctx, `SELECT '~' > 'z' AND 'a' > 'B' AND '9' > '10' AND 'b' > 'aa' AND 'aa' > 'a-b'`).Scan(&bytewise); err != nil {
		return err
	}
	if !bytewise {
		return ErrCollation
	}
	return nil
}

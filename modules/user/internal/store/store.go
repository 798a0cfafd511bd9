// Package store keeps the user module's rows in its database. It holds no rules.
package store

import (
	"context"
	"database/sql"
	"embed"
	"errors"
	"io/fs"
	"strings"
	"time"
	"unicode/utf8"

	"holon/modules/storage"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/store/db"
)

//go:embed migrations
var embedded embed.FS

// Migrations returns the module's goose migrations.
func Migrations() (fs.FS, error) { return fs.Sub(embedded, "migrations") }

// remembered is how many accounts are kept in memory, at less than a kilobyte each.
const remembered = 10_000

// New returns the store of a database that is not open yet.
func New(d *storage.DB) core.Store {
	accounts := storage.NewKnown[core.Account](d, remembered)
	var joining *storage.Queries[*rows]
	tally := storage.NewTally(func() recounts { return make(recounts) }, func(ctx context.Context, all recounts) error {
		r, err := joining.Within(ctx)
		if err != nil {
			return err
		}
		return r.saveRecounts(ctx, all)
	})
	prepare := func(ctx context.Context, c storage.DBTX) (*rows, error) {
		q, err := db.Prepare(ctx, c)
		r := &rows{q: q, accounts: accounts, recounts: tally}
		if d.Shared() {
			r.server = c
		}
		return r, err
	}
	queries := storage.Bind(d, prepare)
	if joining = queries; d.Shared() {
		joining = storage.Bind(d, prepare).MayRepeat() // so that the statements of many events travel together
	}
	as := func(r *rows) core.Rows { return r }
	return store{storage.As(queries, as), storage.As(joining, as), d.Shared()}
}

type store struct {
	*storage.Rows[*rows, core.Rows]
	joining *storage.Rows[*rows, core.Rows]
	shared  bool
}

// Join is for handlers of events, which leave nothing behind outside of the database.
func (s store) Join(ctx context.Context, fn func(context.Context, core.Rows) error) error {
	return s.joining.Join(ctx, fn)
}

// Shrink may use the reserve of a file's disk. On a server, storage.Freeing would make the transaction READ COMMITTED.
func (s store) Shrink(ctx context.Context, fn func(context.Context, core.Rows) error) error {
	if !s.shared {
		ctx = storage.Freeing(ctx)
	}
	return s.Update(ctx, fn)
}

// rows are core.Rows over the generated queries. Each that writes an account says so to those known.
type rows struct {
	q        *db.Queries
	accounts *storage.Known[core.Account]
	recounts *storage.Tally[recounts]
	// server runs what only PostgreSQL knows; nil for a file.
	server storage.DBTX
}

// found gives the database's "no rows" its name in core.
func found(err error) error {
	if errors.Is(err, sql.ErrNoRows) {
		return core.ErrNotFound
	}
	return err
}

// isText reports whether a row can have this id. PostgreSQL answers the search for any other with an error.
func isText(id string) bool { return utf8.ValidString(id) && !strings.ContainsRune(id, 0) }

// micros is how a time is stored: microseconds since 1970, 0 for no time.
func micros(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMicro()
}

func fromMicros(us int64) time.Time {
	if us == 0 {
		return time.Time{}
	}
	return time.UnixMicro(us).UTC()
}

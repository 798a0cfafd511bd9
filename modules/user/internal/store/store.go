// Package store implements the Store and row interfaces of package core with SQL, for SQLite and PostgreSQL. It holds no rules, and is
// internal to the user module.
//
// Each table has a row type in a file of its own, which converts between core's types and the queries that sqlc generates in package
// db. [New] groups the row types into core.Stores.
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

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/write"
	"holon/modules/storage"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/store/db"
)

//go:embed migrations
var migrationFiles embed.FS

// Migrations holds the module's goose migrations.
var Migrations, _ = fs.Sub(migrationFiles, "migrations") // Sub fails only for an invalid name

// accountCacheSize is how many accounts are cached in memory. Each takes less than a kilobyte.
const accountCacheSize = 10_000

// New returns the module's stores, which keep their data in d. Call it before the database is opened.
func New(d *moduledb.DB) core.Stores {
	b := &databaseQueries{isPostgres: d.Shared()}
	cache := moduledb.NewCache[core.Account](d, accountCacheSize)
	newPending := func() *pendingOrders { return &pendingOrders{totals: make(pendingTotalChanges)} }
	tally := storage.NewTally(newPending, func(ctx context.Context, pending *pendingOrders) error {
		t, err := b.queries.Within(ctx)
		if err == nil {
			err = core.ApplyOrders(ctx, t.orders, pending.orders)
		}
		if err != nil {
			return err
		}
		return t.orders.applyAdjustments(ctx, pending.totals)
	})
	prepare := func(ctx context.Context, c sqlconn.DBTX) (*tables, error) {
		q, err := db.Prepare(ctx, c)
		t := &tables{q: q, conn: c, accounts: &accountRows{q, cache}, orders: &orderRows{q: q, oneRow: q, accountCache: cache, pending: tally}}
		if d.Shared() {
			t.orders.postgres = c
			t.orders.oneRow = db.New(storage.OneRow(moduledb.SQL(d), core.ErrNotFound))
		}
		return t, err
	}
	b.queries = moduledb.Bind(d, prepare)
	return core.Stores{
		Accounts: newStore(b, func(t *tables) core.AccountTables {
			return core.AccountTables{
				Accounts: t.accounts, Sessions: sessionRows{t.q}, Revocations: revocationRows{t.q}, SigningKeys: signingKeyRows{t.q},
				Tickets: ticketRows{t.q},
			}
		}),
		APIKeys: newStore(b, func(t *tables) core.APIKeyTables {
			return core.APIKeyTables{Accounts: t.accounts, APIKeys: apiKeyRows{t.q}, Revocations: revocationRows{t.q}}
		}),
		Imports: newStore(b, func(t *tables) core.ImportRows {
			return importRows{&accountRows{t.orders.oneRow, cache}, t.conn, b.isPostgres}
		}),
		SigningKeys: newStore(b, func(t *tables) core.SigningKeyRows { return signingKeyRows{t.q} }),
		Revocations: newStore(b, func(t *tables) core.RevocationRows { return revocationRows{t.q} }),
		Orders:      newStore(b, func(t *tables) core.OrderRows { return t.orders }),
		Attempts:    newStore(b, func(t *tables) core.AttemptRows { return wrongPasswordRows{t.q} }),
	}
}

// tables gives access to all tables through one database connection or pool. Most tables need only the prepared queries in q. Accounts
// and orders have fields of their own, because they also use the cache of accounts.
type tables struct {
	q        *db.Queries
	conn     sqlconn.DBTX
	accounts *accountRows
	orders   *orderRows
}

// databaseQueries holds the prepared queries of the module's database. Every core.Store of the module uses the same queries.
type databaseQueries struct {
	queries    *moduledb.Queries[*tables]
	isPostgres bool
}

// tableStore implements core.Store, which runs reads and transactions on one group of tables. View, Update and Join come from the
// embedded moduledb.Rows, which calls moduledb.Queries.
type tableStore[R any] struct {
	*moduledb.Rows[*tables, R]
	isPostgres bool
}

// newStore returns a core.Store for one group of tables. selectTables selects that group from all tables.
func newStore[R any](b *databaseQueries, selectTables func(*tables) R) core.Store[R] {
	return tableStore[R]{moduledb.As(b.queries, selectTables), b.isPostgres}
}

// UpdateToFreeSpace runs a transaction that frees space, so on SQLite it may use the reserve that is kept for a nearly full disk. On
// PostgreSQL it is the same as Update. Marking the transaction with write.MarkFreeing there would lower its isolation level to READ
// COMMITTED.
func (s tableStore[R]) UpdateToFreeSpace(ctx context.Context, fn func(context.Context, R) error) error {
	if !s.isPostgres {
		ctx = write.MarkFreeing(ctx)
	}
	return s.Update(ctx, fn)
}

// convertAll converts the rows that a query has returned. err is the error of that query.
func convertAll[Row, T any](rows []Row, err error, convert func(Row) (T, error)) ([]T, error) {
	out := make([]T, len(rows))
	for i := 0; i < len(rows) && err == nil; i++ {
		out[i], err = convert(rows[i])
	}
	return out, err
}

// translateNoRowsError turns sql.ErrNoRows into core.ErrNotFound.
func translateNoRowsError(err error) error {
	if errors.Is(err, sql.ErrNoRows) {
		return core.ErrNotFound
	}
	return err
}

// isStorableText reports whether a row can have this ID or address. PostgreSQL fails a query for text with invalid UTF-8 or a NUL byte.
func isStorableText(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsRune(text, 0)
}

// toMicros returns the stored form of a time: microseconds since 1970, or 0 for the zero time.
func toMicros(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMicro()
}

func fromMicros(unixMicros int64) time.Time {
	if unixMicros == 0 {
		return time.Time{}
	}
	return time.UnixMicro(unixMicros).UTC()
}

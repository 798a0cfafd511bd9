package orms

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"
	"github.com/stretchr/testify/require"

	"holon/modules/storage"
)

func TestSQLXQueries(t *testing.T) {
	onBothEngines(t, func(t *testing.T, l *library) {
		ctx, db := t.Context(), l.sqlx
		at := time.Date(1843, 9, 1, 12, 0, 0, 123456000, time.FixedZone("", 3600))
		res, err := db.NamedExecContext(ctx, `INSERT INTO authors (name, created_at) VALUES (:name, :created_at)`,
			[]Author{{Name: "ada", CreatedAt: at}, {Name: "bob", CreatedAt: at}, {Name: "eve", CreatedAt: at}})
		require.NoError(t, err)
		added, err := res.RowsAffected()
		require.NoError(t, err)
		require.EqualValues(t, 3, added)

		var ada Author
		require.NoError(t, db.GetContext(ctx, &ada, db.Rebind(`SELECT * FROM authors WHERE name = ?`), "ada"))
		require.Equal(t, at.UTC(), ada.CreatedAt)
		require.ErrorIs(t, db.GetContext(ctx, &ada, `SELECT * FROM authors WHERE id = $1`, 4), sql.ErrNoRows)

		query, args, err := sqlx.In(`SELECT name FROM authors WHERE id IN (?) ORDER BY id`, []int{1, 3})
		require.NoError(t, err)
		for _, query := range []string{query, db.Rebind(query)} {
			var names []string
			require.NoError(t, db.SelectContext(ctx, &names, query, args...))
			require.Equal(t, []string{"ada", "eve"}, names)
		}

		insert, err := db.PrepareNamedContext(ctx, `INSERT INTO books (author_id, title, price) VALUES (:author_id, :title, :price) RETURNING *`)
		require.NoError(t, err)
		defer insert.Close()
		want, got := Book{ID: 1, AuthorID: ada.ID, Title: "Notes", Price: "2.50"}, Book{}
		require.NoError(t, insert.GetContext(ctx, &got, want))
		require.Equal(t, want, got)
		require.Equal(t, "books(title)", storage.UniqueKey(insert.GetContext(ctx, &got, want)))
	})
}

func TestSQLXTransactions(t *testing.T) {
	onBothEngines(t, func(t *testing.T, l *library) {
		join := func(ctx context.Context, tx *sqlx.Tx, name string, end func(*sqlx.Tx) error) error {
			_, err := tx.NamedExec(`INSERT INTO authors (name) VALUES (:name)`, Author{Name: name})
			return errors.Join(err, storage.InTx(ctx, tx, l.publishJoined(name)), end(tx))
		}
		for name, end := range map[string]func(*sqlx.Tx) error{"a": (*sqlx.Tx).Commit, "rolled back": (*sqlx.Tx).Rollback} {
			tx, err := l.sqlx.Beginx()
			require.NoError(t, err)
			require.NoError(t, join(t.Context(), tx, name, end))
			require.NoError(t, storage.Transact(t.Context(), l.sqlx.DB, func(ctx context.Context) error {
				return join(ctx, l.sqlx.MustBeginTx(ctx, nil), name+" inside", end)
			}))
		}
		l.requireJoined(t, "a", "a inside")
	})
}

package orms

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/jmoiron/sqlx"
	_ "github.com/lib/pq"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/events"
)

var signedUp = contract.Topic[string]{Name: "app.signed_up", Schema: 1, Staged: true, Key: func(name string) string { return name }}

const insertMember = `INSERT INTO members (name) VALUES ($1)`

// pgxQueries has the shape of the code that sqlc generates for pgx.
type pgxQueries struct {
	db interface {
		Exec(context.Context, string, ...any) (pgconn.CommandTag, error)
	}
}

func (pgxQueries) WithTx(tx pgx.Tx) pgxQueries { return pgxQueries{tx} }

func (q pgxQueries) InsertMember(ctx context.Context, name string) error {
	_, err := q.db.Exec(ctx, insertMember, name)
	return err
}

// formattingTx has the shape of bun.Tx, which puts arguments in place of question marks, and passes none to the driver.
type formattingTx struct{ *sql.Tx }

func (tx formattingTx) ExecContext(ctx context.Context, query string, _ ...any) (sql.Result, error) {
	return tx.Tx.ExecContext(ctx, query)
}

// TestPublishInOnOwnPools commits one transaction of each library, and rolls one back.
func TestPublishInOnOwnPools(t *testing.T) {
	t.Parallel()
	ctx, handled := t.Context(), make(chan string, 100)
	app := modules.New(contract.Contract{Module: "app", Major: 1, Topics: []contract.AnyTopic{signedUp}}, modules.Database(nil),
		modules.Job(signedUp, func(_ context.Context, name string) error { handled <- name; return nil }))
	node := modulestest.Start(t, modulestest.Strict.OnPostgres(), []modules.Module{app})
	pool, err := pgxpool.New(ctx, node.Database)
	require.NoError(t, err)
	defer pool.Close()
	c := pool.Config().ConnConfig // lib/pq does not let the last of two database names in a URL win
	pq := sqlx.MustOpen("postgres", fmt.Sprintf("host=%s port=%d user=%s password='%s' dbname=%s sslmode=disable", c.Host, c.Port, c.User, c.Password, c.Database))
	defer pq.Close()
	pq.MustExec(`CREATE TABLE members (name text)`)
	require.ErrorContains(t, events.PublishIn(ctx, pool, signedUp.Fact("pool")), "not a transaction")
	pgxDB := stdlib.OpenDB(*c)
	defer pgxDB.Close()
	for _, db := range []*sql.DB{pq.DB, pgxDB} {
		tx, err := db.BeginTx(ctx, nil)
		require.NoError(t, err)
		err = events.PublishIn(ctx, formattingTx{tx}, signedUp.Fact("bun"))
		require.NoError(t, tx.Rollback())
		require.ErrorContains(t, err, "pass tx.Tx")
	}

	signUps := map[string]func(name string, result error) error{
		"sqlx on lib/pq": func(name string, result error) error {
			tx := pq.MustBegin()
			defer tx.Rollback()
			tx.MustExec(insertMember, name)
			require.ErrorContains(t, storage.InTx(ctx, tx, nil), "events.PublishIn")
			if err := cmp.Or(events.PublishIn(ctx, tx, signedUp.Fact(name)), result); err != nil {
				return err
			}
			return tx.Commit()
		},
		"sqlc on pgx": func(name string, result error) error {
			return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
				return cmp.Or(pgxQueries{pool}.WithTx(tx).InsertMember(ctx, name), events.PublishIn(ctx, tx, signedUp.Fact(name)), result)
			})
		},
	}
	for _, prepare := range []bool{false, true} {
		db, err := gorm.Open(postgres.Open(node.Database), &gorm.Config{Logger: logger.Discard, PrepareStmt: prepare})
		require.NoError(t, err)
		handle, err := db.DB()
		require.NoError(t, err)
		defer handle.Close()
		require.ErrorContains(t, events.PublishIn(ctx, db.Statement.ConnPool, signedUp.Fact("pool")), "not a transaction")
		signUps[fmt.Sprint("GORM with PrepareStmt ", prepare)] = func(name string, result error) error {
			return db.Transaction(func(tx *gorm.DB) error {
				return cmp.Or(tx.Exec(insertMember, name).Error, events.PublishIn(ctx, tx.Statement.ConnPool, signedUp.Fact(name)), result)
			})
		}
	}
	for name, signUp := range signUps {
		require.ErrorIs(t, signUp("rolled back", errRefused), errRefused, name)
		require.NoError(t, signUp(name, nil), name)
		node.Advance(t, 0)
		require.NotEmpty(t, handled, name)
		for len(handled) > 0 { // strict mode may run a job again
			require.Equal(t, name, <-handled)
		}
	}
}

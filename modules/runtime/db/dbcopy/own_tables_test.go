package dbcopy_test

import (
	"context"
	"log/slog"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/dbcopy"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/testkit/testenv"
)

func TestUnknownTableOfHolonIsRefused(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, direction := range map[string]struct {
		isOnServer bool
		copies     []copyFunc
	}{
		"to PostgreSQL": {false, []copyFunc{(*dbcopy.Copier).CheckCopyToPostgres, copyTableToPostgres}},
		"to SQLite":     {true, []copyFunc{(*dbcopy.Copier).CheckCopyToSQLite, toFiles}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, server := t.TempDir(), database(t)
			var source *moduledb.Server
			if direction.isOnServer {
				source = server
			}
			m := open(t, dir, source)
			m.write(t, func(ctx context.Context, db sqlconn.DBTX) error {
				_, err := db.ExecContext(ctx, `CREATE TABLE holon_future (id bigint PRIMARY KEY)`)
				return err
			})
			m.close(t)
			for _, copyData := range direction.copies {
				_, err := copyData.run(t, dir, server, nil)
				var refusal *dbcopy.IncompatibleError
				require.ErrorAs(t, err, &refusal)
				require.Equal(t, "holon_future", refusal.Table)
				require.Contains(t, refusal.Reason, "does not know whether to copy its rows")
			}
		})
	}
}

func TestCopyKeepsTheLockOfAnErasure(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir, server := t.TempDir(), database(t)
	m := open(t, dir, nil)
	m.write(t, func(ctx context.Context, db sqlconn.DBTX) error {
		_, err := db.ExecContext(ctx, `INSERT INTO holon_needs VALUES ('erased tenants', 1, '2.0')`)
		return err
	})
	m.close(t)
	for _, step := range []struct {
		copyData copyFunc
		target   *moduledb.Server
	}{{copyTableToPostgres, server}, {toFiles, nil}} {
		_, err := step.copyData.run(t, dir, server, nil)
		require.NoError(t, err)
		m = open(t, dir, step.target)
		var release string
		m.write(t, func(ctx context.Context, db sqlconn.DBTX) error {
			return db.QueryRowContext(ctx, `SELECT release FROM holon_needs WHERE part = 'erased tenants' AND version = 1`).Scan(&release)
		})
		require.Equal(t, "2.0", release)
		m.close(t)
	}
}

// The rules for the scheduler's tables do not apply to a module without schedules, which has tables with those names.
func TestTablesNamedLikeThoseOfAnUnusedComponent(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	migrations := fstest.MapFS{"00001_crews.sql": {Data: []byte(`-- +goose Up
		CREATE TABLE schedules (id bigint PRIMARY KEY, outcome text);
		CREATE TABLE schedule_keepers (name text PRIMARY KEY);
		INSERT INTO schedule_keepers VALUES ('ada');`)}}
	store := func(name, dir string, server *moduledb.Server) (*moduledb.DB, error) {
		db, err := moduledb.New(moduledb.Params{Module: name, Dir: dir, Server: server, Migrations: migrations, Log: slog.New(slog.DiscardHandler)})
		if err == nil {
			eventlog.New(db)
		}
		return db, err
	}
	dir := t.TempDir()
	exec := func(statement string) {
		db, err := store("crew", dir, nil)
		require.NoError(t, err)
		pool := moduledb.SQL(db)
		require.NoError(t, db.Open(t.Context()))
		_, err = pool.ExecContext(t.Context(), statement)
		require.NoError(t, err)
		require.NoError(t, db.Close(t.Context()))
	}
	copier, err := dbcopy.NewCopier(dbcopy.Params{DataDir: dir, Server: database(t).Database, Store: store})
	require.NoError(t, err)
	defer copier.Close()

	exec(`INSERT INTO schedules VALUES (1, CAST(x'ff' AS text))`)
	_, err = copier.CheckCopyToPostgres(t.Context(), "crew")
	require.ErrorContains(t, err, "outcome", "the module's text must not be changed")

	exec(`DELETE FROM schedules`)
	result, err := copier.CopyToPostgres(t.Context(), "crew")
	require.NoError(t, err)
	rows := make(map[string]int64)
	for _, table := range result.Tables {
		rows[table.Name] = table.Rows
	}
	require.Equal(t, int64(1), rows["schedule_keepers"])
}

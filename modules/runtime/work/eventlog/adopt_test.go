package eventlog_test

import (
	"context"
	"embed"
	"log/slog"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/sqlscan"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/testkit/testenv"
)

// TestStatementsNameTheOwnSchemaBesideAdoptedTables prepares each statement on a connection whose search path lacks the module's schema.
// A name that is not qualified fails there. In a module, it could reach an adopted table of the same name.
func TestStatementsNameTheOwnSchemaBesideAdoptedTables(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	server, err := postgres.Parse(address)
	require.NoError(t, err)
	open := func(module, adopt string) (*eventlog.Log, error) {
		db, err := moduledb.New(moduledb.Params{
			Module: module, Adopt: adopt, Dir: t.TempDir(), Migrations: embed.FS{}, Server: &moduledb.Server{Database: server}, Log: slog.New(slog.DiscardHandler),
		})
		require.NoError(t, err)
		log := eventlog.New(db)
		eventlog.NewArrivals(db, log)
		defer func() { require.NoError(t, db.Close(context.WithoutCancel(t.Context()))) }()
		return log, db.Open(t.Context())
	}
	log, err := open("old-app", "public")
	require.NoError(t, err)
	conn, err := pgx.Connect(t.Context(), address)
	require.NoError(t, err)
	defer conn.Close(context.WithoutCancel(t.Context()))
	for _, statement := range eventlog.PostgresStatements(log) {
		_, err := conn.PgConn().Prepare(t.Context(), "", sqlscan.ToDollarParameters(statement), nil)
		require.NoError(t, err, statement)
		require.False(t, strings.Contains(statement, "'events_pkey") || strings.Contains(statement, "'delivery_ids"), statement)
	}

	for adopt, want := range map[string]string{"other": "where holon would keep", "missing": "run your migrations first", "old-app": "belongs to module old-app"} {
		_, err := open("other", adopt)
		require.ErrorContains(t, err, want)
	}
}

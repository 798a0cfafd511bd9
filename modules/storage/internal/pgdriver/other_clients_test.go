package pgdriver_test

import (
	"database/sql"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
	"holon/modules/storage/internal/pgdriver"
	"holon/modules/storage/postgres"
	"holon/modules/storage/postgres/postgrestest"
)

func findOtherClient(t *testing.T, db *sql.DB, margin time.Duration) (client string) {
	t.Helper()
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, pgdriver.WithSession(conn, func(s *pgdriver.Session) (err error) {
		client, err = pgdriver.FindOtherClient(t.Context(), s, margin)
		return err
	}))
	return client
}

func TestFindOtherClient(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	d := newDatabase(t, postgrestest.Database(t), 2)
	d.pgxDB.SetMaxOpenConns(1)
	options := postgres.SessionOptions{Schema: "a", Name: "holon a test"}
	db := d.open(t, options)
	exec(t, d.pgxDB, "SET application_name = reports")
	require.Contains(t, findOtherClient(t, db, time.Hour), "'reports'")
	require.Empty(t, findOtherClient(t, db, 0), "the client is idle")

	exec(t, d.pgxDB, "SET application_name = 'holon-ignore reports'")
	options.Shared = true // as the pool of a node, which cleans a session after a change
	exec(t, d.open(t, options), "RESET ALL")
	require.Empty(t, findOtherClient(t, db, time.Hour), "holon's own sessions do not count, even without their settings")
}

func TestFindClientOfAnotherRole(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address, err := url.Parse(postgrestest.Start(t).Database(t))
	require.NoError(t, err)
	admin := newDatabase(t, address.String(), 1).pgxDB
	admin.SetMaxOpenConns(1)
	exec(t, admin, "SET application_name = psql; CREATE ROLE node LOGIN; CREATE ROLE analyst LOGIN; GRANT USAGE ON SCHEMA a TO node")
	address.User = url.User("node")
	config, err := postgres.Parse(address.String())
	require.NoError(t, err)
	db := database{Config: config}.open(t, postgres.SessionOptions{Schema: "a", Name: "holon a test"})
	address.User = url.User("analyst")
	analyst, err := sql.Open("pgx", address.String())
	require.NoError(t, err)
	defer analyst.Close()
	exec(t, analyst, "SELECT")

	require.Empty(t, findOtherClient(t, db, time.Hour), "the role may not use the schema")
	exec(t, admin, "GRANT USAGE ON SCHEMA a TO analyst")
	require.Contains(t, findOtherClient(t, db, 0), "role analyst", "the server hides that the client is idle")
	exec(t, admin, "GRANT pg_read_all_stats TO node")
	require.Empty(t, findOtherClient(t, db, 0))
	require.Contains(t, findOtherClient(t, db, time.Hour), "role analyst")
}

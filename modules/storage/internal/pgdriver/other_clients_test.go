package pgdriver_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
	"holon/modules/storage/internal/pgdriver"
	"holon/modules/storage/postgres"
	"holon/modules/storage/postgres/postgrestest"
)

func TestFindOtherClient(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	d := newDatabase(t, postgrestest.Database(t), 2)
	d.pgxDB.SetMaxOpenConns(1)
	options := postgres.SessionOptions{Schema: "a", Name: "holon a test"}
	conn, err := d.open(t, options).Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()
	find := func(lookBack time.Duration) (client string) {
		require.NoError(t, pgdriver.WithSession(conn, func(s *pgdriver.Session) (err error) {
			client, err = pgdriver.FindOtherClient(t.Context(), s, lookBack)
			return err
		}))
		return client
	}
	exec(t, d.pgxDB, "SET application_name = reports")
	require.Contains(t, find(time.Hour), "'reports'")
	require.Empty(t, find(0), "the client is idle")

	exec(t, d.pgxDB, "SET application_name = 'holon-ignore reports'")
	options.Shared = true // as the pool of a node, which cleans a session after a change
	exec(t, d.open(t, options), "RESET ALL")
	require.Empty(t, find(time.Hour), "holon's own sessions do not count, even without their settings")
}

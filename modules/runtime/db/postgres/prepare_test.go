package postgres

import (
	"database/sql"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// hostedServer is set up as a hosting provider would do it: only the superuser may connect to the databases postgres and template1,
// and new databases get an ICU locale.
type hostedServer struct {
	t    *testing.T
	host string
}

func startHosted(t *testing.T) hostedServer {
	dialHost, err := url.Parse(postgrestest.Start(t).Database(t))
	require.NoError(t, err)
	h := hostedServer{t, dialHost.Host}
	h.exec("holon", "postgres", `REVOKE CONNECT ON DATABASE postgres, template1 FROM PUBLIC`,
		`CREATE DATABASE icu TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'en-US' IS_TEMPLATE true ALLOW_CONNECTIONS false`,
		`ALTER DATABASE template0 RENAME TO former`, `ALTER DATABASE icu RENAME TO template0`,
		`UPDATE pg_database SET datcollversion = NULL WHERE datname = 'template0'`, // as initdb leaves it
		`CREATE DATABASE lobby`, `CREATE ROLE boss LOGIN CREATEDB CREATEROLE`)
	return h
}

func (h hostedServer) url(user, database string) string {
	return "postgres://" + user + "@" + h.host + "/" + database
}

func (h hostedServer) exec(user, database string, statements ...string) {
	h.t.Helper()
	db, err := sql.Open("pgx", h.url(user, database))
	require.NoError(h.t, err)
	defer func() { require.NoError(h.t, db.Close()) }()
	for _, statement := range statements {
		_, err := db.ExecContext(h.t.Context(), statement)
		require.NoError(h.t, err, statement)
	}
}

func (h hostedServer) prepare(admin, database string) ([]string, error) {
	a, err := Parse(admin)
	require.NoError(h.t, err)
	c, err := Parse(database)
	require.NoError(h.t, err)
	return Prepare(h.t.Context(), a, c, []string{"order"})
}

func TestPrepareWithoutASuperuser(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	server := startHosted(t)
	boss := server.url("boss", "lobby")

	t.Run("an admin who may only make roles and databases", func(t *testing.T) {
		h := hostedServer{t, server.host}
		made, err := h.prepare(boss, h.url("shop", "shop"))
		require.NoError(t, err)
		require.Equal(t, []string{"role shop", "boss a member of role shop", "database shop", "schema order"}, made)
		h.exec("shop", "shop", `CREATE TABLE "order".orders ()`, `DO $$ BEGIN ASSERT 'Émile' ILIKE 'émile'; ASSERT 'a' > 'B'; END $$`)
		made, err = h.prepare(boss, h.url("shop", "shop"))
		require.NoError(t, err)
		require.Empty(t, made)
	})

	t.Run("an admin who does not inherit rights", func(t *testing.T) {
		h := hostedServer{t, server.host}
		h.exec("holon", "postgres", `CREATE ROLE careful LOGIN CREATEDB CREATEROLE NOINHERIT`)
		_, err := h.prepare(h.url("careful", "lobby"), h.url("stall", "stall"))
		require.NoError(t, err)
		h.exec("stall", "stall", `CREATE TABLE "order".orders ()`)
	})

	t.Run("an owner who may connect to nothing else", func(t *testing.T) {
		h := hostedServer{t, server.host}
		h.exec("holon", "postgres", `CREATE ROLE tenant LOGIN`, `CREATE DATABASE rented OWNER tenant TEMPLATE template0`)
		made, err := h.prepare(h.url("tenant", "rented"), h.url("tenant", "rented"))
		require.NoError(t, err)
		require.Equal(t, []string{"schema order"}, made)
		_, err = h.prepare(h.url("tenant", "other"), h.url("tenant", "other"))
		require.ErrorContains(t, err, `database "other" does not exist`)
		require.Equal(t, Refused, KindOf(err))
	})

	t.Run("a role that cannot use what is there", func(t *testing.T) {
		h := hostedServer{t, server.host}
		h.exec("holon", "postgres", `CREATE ROLE guest`, `CREATE DATABASE taken`, `REVOKE CONNECT ON DATABASE taken FROM PUBLIC`)
		h.exec("holon", "taken", `CREATE SCHEMA "order"`, `CREATE TABLE "order".orders (id serial)`)
		for _, grant := range []string{
			`ALTER ROLE "guest" LOGIN`, `GRANT CONNECT ON DATABASE "taken" TO "guest"`, `GRANT USAGE, CREATE ON SCHEMA "order" TO "guest"`,
			`GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA "order" TO "guest"`,
			`GRANT USAGE, SELECT, UPDATE ON ALL SEQUENCES IN SCHEMA "order" TO "guest"`,
		} {
			_, err := h.prepare(h.url("holon", ""), h.url("guest", "taken"))
			require.ErrorContains(t, err, grant)
			h.exec("holon", "taken", grant)
		}
		h.exec("holon", "taken", `REVOKE CREATE ON SCHEMA "order" FROM guest`)
		_, err := h.prepare(h.url("guest", "taken"), h.url("guest", "taken"))
		require.NoError(t, err, "the rights to the rows are enough for a migrated schema")
	})
}

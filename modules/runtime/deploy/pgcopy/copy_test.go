package pgcopy

import (
	"database/sql"
	_ "embed"
	"math"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/sqlconn"
	"holon/transport/runtime/testkit/testenv"
)

//go:embed testdata/schema.sql
var createSchema string

// liveDatabase returns a database with testdata/schema.sql, whose owner is no superuser.
func liveDatabase(t *testing.T) *sql.DB {
	t.Helper()
	testenv.Slow(t)
	open := func(address string) *sql.DB {
		config, err := postgres.Parse(address)
		require.NoError(t, err)
		db := config.Open(postgres.SessionOptions{Loose: true, Patient: true, LockTimeout: 5 * time.Second}, 2)
		t.Cleanup(func() { require.NoError(t, db.Close()) })
		return db
	}
	address := postgrestest.Database(t)
	role := uniqueName("owner_")
	_, err := open(address).ExecContext(t.Context(), `CREATE ROLE `+role+` LOGIN;
		DO $$ BEGIN EXECUTE format('ALTER DATABASE %I OWNER TO `+role+`', current_database()); END $$`)
	require.NoError(t, err)
	db := open(address + "?user=" + role)
	require.NoError(t, sqlconn.WithTx(t.Context(), db, func(tx *sql.Tx) error { return exec(t.Context(), tx, createSchema) }))
	return db
}

func withRollback(t *testing.T, db *sql.DB, fn func(*sql.Tx)) {
	t.Helper()
	tx, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	defer func() { _ = tx.Rollback() }()
	fn(tx)
}

// runOnCopy returns the first error of the statements.
func runOnCopy(t *testing.T, tx *sql.Tx, statements ...string) error {
	t.Helper()
	request := Request{Schemas: []string{"fee"}, Statements: statements, MaxBytes: math.MaxInt64, StaysEmpty: func(_, _ string) bool { return false }}
	c, err := Make(t.Context(), tx, request)
	require.NoError(t, err)
	require.Empty(t, c.Shortfall)
	require.NoError(t, c.Use(t.Context(), "fee", false))
	for _, statement := range statements {
		if err := c.Exec(t.Context(), statement); err != nil {
			return err
		}
	}
	return nil
}

// describe returns what PostgreSQL's own views say about the schema fee, and all its rows.
func describe(t *testing.T, tx *sql.Tx) []string {
	t.Helper()
	const query = `SELECT string_agg(line, E'\f' ORDER BY line) FROM (
		SELECT (to_jsonb(c) - 'ordinal_position' - 'dtd_identifier')::text FROM information_schema.columns c WHERE table_schema = 'fee'
		UNION ALL SELECT c::text FROM information_schema.table_constraints c WHERE table_schema = 'fee' AND constraint_name !~ 'not_null$'
		UNION ALL SELECT d::text FROM information_schema.domain_constraints d WHERE domain_schema = 'fee'
		UNION ALL SELECT t::text FROM information_schema.triggers t WHERE trigger_schema = 'fee'
		UNION ALL SELECT i::text FROM pg_indexes i WHERE schemaname = 'fee'
		UNION ALL SELECT v::text FROM pg_views v WHERE schemaname = 'fee'
		UNION ALL SELECT v::text FROM pg_matviews v WHERE schemaname = 'fee'
		UNION ALL SELECT p::text FROM pg_policies p WHERE schemaname = 'fee'
		UNION ALL SELECT r::text FROM pg_rules r WHERE schemaname = 'fee'
		UNION ALL SELECT s::text FROM pg_sequences s WHERE schemaname = 'fee'
		UNION ALL SELECT concat(relname, relpersistence, relforcerowsecurity, reloptions,
				query_to_xml(format('TABLE %s ORDER BY 1', oid::regclass), true, false, ''))
			FROM pg_class WHERE relnamespace = 'fee'::regnamespace AND relkind IN ('r', 'p', 'v', 'm')) AS lines (line)`
	require.NoError(t, exec(t.Context(), tx, `SET LOCAL search_path = ''`))
	text, err := SeeingAllRows(t.Context(), tx, "public", query)
	require.NoError(t, err)
	text = regexp.MustCompile(livePrefix+`\w+`).ReplaceAllString(text, "fee")
	text = regexp.MustCompile(copyPrefix+`\w+`).ReplaceAllString(text, "public")
	return strings.Split(text, "\f")
}

// The oracle is the live schema, on which the same statements run and are rolled back.
func TestCopyBehavesLikeTheOriginal(t *testing.T) {
	t.Parallel()
	db := liveDatabase(t)
	for _, script := range []string{
		`SELECT fee.count_notes(), fee.id FROM all_totals(), fee`,
		`ALTER TABLE fee NO FORCE ROW LEVEL SECURITY; UPDATE fee.fee SET price = 2 * fee.price WHERE "E mail" = 'a@example.com'::fee.citext`,
		`DROP INDEX by_number; DROP INDEX IF EXISTS by_number; DROP STATISTICS prices; DROP POLICY cheap ON fee; DROP TRIGGER unused ON fee`,
		`ALTER TABLE notes RENAME TO old; CREATE TABLE notes (note citext); INSERT INTO notes TABLE old`,
		`ALTER TABLE notes RENAME TO old; UPDATE notes SET note = 'x'`,
		`ALTER TYPE state RENAME TO phase; ALTER TABLE notes ADD s state`,
		`DROP VIEW totals CASCADE; ALTER TABLE fee ALTER number TYPE varchar(20)`,
		`DROP VIEW totals, PUBLIC."fees" CASCADE; ALTER TABLE fee ALTER number TYPE varchar(20); CREATE VIEW public.fees AS SELECT 1`,
		`ALTER TABLE public.audit RENAME TO log; ALTER TABLE public.log SET SCHEMA fee; DROP SEQUENCE audit_id_seq CASCADE`,
		`SET LOCAL search_path = public; DELETE FROM countries`,
		`ALTER INDEX lines_old_pkey RENAME TO older; INSERT INTO notes SELECT normalized('A')`,
		`ALTER TYPE currency RENAME VALUE 'EUR' TO 'DEM'; DROP TYPE public.currency CASCADE; DROP FUNCTION public.audit CASCADE`,
		`INSERT INTO notes SELECT public.code FROM public.countries public`,
		`INSERT INTO lines VALUES (7, 7, '2020-01-01', 1)`,
	} {
		statements := strings.Split(script, "; ")
		var want []string
		var wantErr error
		withRollback(t, db, func(tx *sql.Tx) {
			if wantErr = exec(t.Context(), tx, `SET LOCAL search_path = fee, public; `+script); wantErr == nil {
				want = describe(t, tx)
			}
		})
		withRollback(t, db, func(other *sql.Tx) { // its locks stop any change of the live tables
			require.NoError(t, exec(t.Context(), other, `LOCK fee.fee, fee.lines, fee.notes, public.fees, public.countries IN EXCLUSIVE MODE`))
			withRollback(t, db, func(tx *sql.Tx) {
				err := runOnCopy(t, tx, statements...)
				if wantErr != nil {
					require.EqualError(t, err, wantErr.Error(), script)
					return
				}
				require.NoError(t, err, script)
				require.Equal(t, want, describe(t, tx), script)
			})
		})
	}
}

func TestNothingReachesTheLiveData(t *testing.T) {
	t.Parallel()
	db := liveDatabase(t)
	var before []string
	withRollback(t, db, func(tx *sql.Tx) { before = describe(t, tx) })
	for statement, want := range map[string]error{
		`SELECT pg_catalog.setval('numbers', 1), setval('public.audit_id_seq', 9), nextval('fee.lines_id_seq')`: nil,
		`SELECT setval(seqrelid, 5) FROM pg_sequence`:                                                           ErrLeavesCopy,
		`SELECT restart('public.' || 'audit' || '_id_seq')`:                                                     ErrLeavesCopy,
		`DO $$ BEGIN EXECUTE 'INSERT INTO public' || '.countries VALUES (''fr'')'; END $$`:                      ErrLeavesCopy,
		`ROLLBACK`: ErrLeavesCopy,
		`DO $$ BEGIN EXECUTE format('UPDATE %I.%I SET code = code', 'public', 'countries'); END $$`: ErrLeavesCopy,
		`DROP EXTENSION pg_trgm CASCADE`: ErrLeavesCopy,
	} {
		withRollback(t, db, func(tx *sql.Tx) { require.ErrorIs(t, runOnCopy(t, tx, statement), want, statement) })
	}
	withRollback(t, db, func(tx *sql.Tx) {
		require.NoError(t, runOnCopy(t, tx, `DROP TABLE notes CASCADE`))
		_, err := db.ExecContext(t.Context(), `UPDATE fee.lines SET n = n; TABLE fee.notes`)
		require.NoError(t, err, "other sessions go on")
		require.Error(t, tx.Commit())
	})
	withRollback(t, db, func(tx *sql.Tx) { require.Equal(t, before, describe(t, tx)) })
	var next int
	require.NoError(t, db.QueryRowContext(t.Context(), `SELECT nextval('public.audit_id_seq')`).Scan(&next))
	require.Equal(t, 1, next)
}

// A trial is one long transaction, so a reset must not bring back the limits that the server's operator has set.
func TestResetKeepsTheTimeLimitsOff(t *testing.T) {
	t.Parallel()
	db := liveDatabase(t)
	const timeouts = ` FROM pg_settings WHERE name ~ '^(statement|transaction|idle_.*session)_timeout$'`
	_, err := db.ExecContext(t.Context(), `DO $$ BEGIN
		EXECUTE (SELECT string_agg(format('ALTER ROLE CURRENT_USER SET %s = %L', name, '1h'), ';')`+timeouts+`); END $$`)
	require.NoError(t, err)
	db.SetMaxIdleConns(0) // only a new connection gets the role's settings
	withRollback(t, db, func(tx *sql.Tx) {
		session, err := newSession(t.Context(), tx, nil)
		require.NoError(t, err)
		require.NoError(t, session.Reset(t.Context()))
		var limits string
		require.NoError(t, tx.QueryRowContext(t.Context(), `SELECT concat(string_agg(name, ' '))`+timeouts+` AND setting <> '0'`).Scan(&limits))
		require.Empty(t, limits)
	})
}

package tenantrows_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/erasure/tenantrows"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// tenantColumn declares the usual tenant column.
const tenantColumn = `tenant text NOT NULL DEFAULT NULLIF(current_setting('app.tenant'), '')`

// protect gives each table the usual policy.
func protect(tables ...string) (sql string) {
	for _, table := range tables {
		sql += policy(table, `USING (tenant = current_setting('app.tenant'))`)
	}
	return sql
}

func policy(table, clauses string) string {
	return fmt.Sprintf("\nALTER TABLE %[1]s ENABLE ROW LEVEL SECURITY; CREATE POLICY own_rows ON %[1]s %s;\n", table, clauses)
}

// module is an open database with tenants.
type module struct {
	testing.TB
	db  *moduledb.DB
	sql *sql.DB
	all context.Context
}

// onPostgres returns the parameters of a node whose role is no superuser.
func onPostgres(t testing.TB) moduledb.Params {
	testenv.Slow(t)
	database, err := postgres.Parse(storagetest.OwnerAddress(t, postgrestest.Database(t)))
	require.NoError(t, err)
	p := storagetest.Params(t.TempDir())
	p.Server = &moduledb.Server{Database: database}
	return p
}

func onSQLite(t testing.TB) moduledb.Params { return storagetest.Params(t.TempDir()) }

var engines = map[string]func(testing.TB) moduledb.Params{"sqlite": onSQLite, "postgres": onPostgres}

func onBothEngines(t *testing.T, test func(*testing.T, moduledb.Params)) {
	t.Parallel()
	for name, params := range engines {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, params(t))
		})
	}
}

// migrations returns portable migrations.
func migrations(scripts ...string) fstest.MapFS {
	files := fstest.MapFS{}
	for i, script := range scripts {
		file := storagetest.Migration(script)
		file.Data = append([]byte(portable.Directive+"\n"), file.Data...)
		files[fmt.Sprintf("%05d_tables.sql", i+1)] = file
	}
	return files
}

func open(t testing.TB, p moduledb.Params, schema string, shared ...string) module {
	t.Helper()
	p.Migrations = migrations(schema)
	p.SharedTables = shared
	return openAsIs(t, p)
}

func openAsIs(t testing.TB, p moduledb.Params) module {
	t.Helper()
	p.Tenant = "tenant"
	db, err := moduledb.New(p)
	require.NoError(t, err)
	require.NoError(t, db.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, db.Close(context.WithoutCancel(t.Context()))) })
	return module{TB: t, db: db, sql: moduledb.SQL(db), all: storagetest.Tenant.All(t.Context())}
}

// exec runs a script for all tenants.
func (m module) exec(script string) {
	m.Helper()
	_, err := m.sql.ExecContext(m.all, script)
	require.NoError(m, err)
}

// execAs runs a script once for each tenant.
func (m module) execAs(script string, tenants ...string) {
	m.Helper()
	for _, tenant := range tenants {
		_, err := m.sql.ExecContext(storagetest.As(m, tenant), script)
		require.NoError(m, err)
	}
}

// values returns the only column of a query for all tenants.
func (m module) values(query string) (values []string) {
	m.Helper()
	var value string
	require.NoError(m, sqlrows.ForEach(m.all, m.sql, query, nil, []any{&value}, func() { values = append(values, value) }))
	return values
}

// owners returns how many rows each tenant has in a table, as in "a:2 b:1". The rows of no tenant count for "-".
func (m module) owners(table string) string {
	m.Helper()
	const query = `SELECT coalesce(CAST(tenant AS text), '-') || ':' || CAST(count(*) AS text)
		FROM %s GROUP BY CAST(tenant AS text) ORDER BY 1`
	return strings.Join(m.values(fmt.Sprintf(query, table)), " ")
}

func (m module) delete(id string) int64 {
	m.Helper()
	rows, err := tenantrows.Delete(m.Context(), m.db, id)
	require.NoError(m, err)
	return rows
}

// export returns the lines of all pages.
func (m module) export(id string, maxBytes int) (lines []string) {
	m.Helper()
	for cursor := ""; ; {
		page, next, err := tenantrows.Export(m.Context(), m.db, id, cursor, maxBytes)
		require.NoError(m, err)
		if strings.Count(string(page), "\n") > 1 {
			require.LessOrEqual(m, len(page), maxBytes)
		}
		for line := range strings.Lines(string(page)) {
			lines = append(lines, strings.TrimSuffix(line, "\n"))
		}
		if cursor = next; cursor == "" {
			return lines
		}
	}
}

// requireRefusal checks that all three functions refuse, each with all the phrases.
func (m module) requireRefusal(phrases ...string) {
	m.Helper()
	_, deleteErr := tenantrows.Delete(m.Context(), m.db, "a")
	_, _, exportErr := tenantrows.Export(m.Context(), m.db, "a", "", 1<<20)
	for _, err := range []error{tenantrows.Check(m.Context(), m.db), deleteErr, exportErr} {
		requireConflict(m.TB, err, "unclear_owner")
		for _, phrase := range phrases {
			require.ErrorContains(m, err, phrase)
		}
	}
}

func requireConflict(t testing.TB, err error, reason string) {
	t.Helper()
	var refusal *status.Error
	require.ErrorAs(t, err, &refusal)
	require.Equal(t, status.Conflict, refusal.Code, err)
	require.Equal(t, reason, refusal.Reason, err)
}

// numbers begins a statement with the relation n, whose column i counts from 1.
func numbers(count int) string {
	return fmt.Sprintf(`WITH RECURSIVE n (i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < %d) `, count)
}

// onDelete returns a trigger that runs a statement for each row of a table. when is BEFORE or AFTER.
func onDelete(p moduledb.Params, name, when, table, statement string) string {
	if p.Server == nil {
		return fmt.Sprintf("\nCREATE TRIGGER %s %s DELETE ON %s BEGIN %s; END;\n", name, when, table, statement)
	}
	return fmt.Sprintf(`
		CREATE FUNCTION %[1]s() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN %[4]s; RETURN OLD; END $$;
		CREATE TRIGGER %[1]s %[2]s DELETE ON %[3]s FOR EACH ROW EXECUTE FUNCTION %[1]s();`, name, when, table, statement)
}

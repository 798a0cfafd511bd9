package filtercheck_test

import (
	"context"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/storagetest"
	"holon/transport/status"
)

// schema has each kind of key that SQLite stores differently. The same file would protect the tables on PostgreSQL.
const schema = `-- +holon portable
-- +goose Up
CREATE TABLE plans (name text PRIMARY KEY);
CREATE TABLE invoices (id integer PRIMARY KEY, twice bigint AS (2 * id), number text, tenant text NOT NULL, plan text REFERENCES plans, cents bigint,
	UNIQUE (tenant, number));
CREATE INDEX by_cents ON invoices (cents);
CREATE TABLE lines (invoice bigint REFERENCES invoices, tenant_id text, item text);
CREATE TABLE tags (name text, color text, tenant text, PRIMARY KEY (tenant, name)) WITHOUT ROWID;
CREATE INDEX by_color ON tags (color);
CREATE TABLE labels (name text PRIMARY KEY, color text, tenant text) WITHOUT ROWID;
CREATE INDEX labels_by_color ON labels (color);
CREATE TABLE limits (tenant integer PRIMARY KEY, cents bigint);
CREATE VIEW totals AS SELECT tenant, number, (SELECT count(*) FROM lines l WHERE l.tenant_id = i.tenant AND invoice = id) AS n FROM invoices i;
CREATE VIEW sums AS SELECT tenant, sum(cents) AS cents FROM invoices GROUP BY tenant;
ALTER TABLE invoices ENABLE ROW LEVEL SECURITY, NO FORCE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON invoices USING (tenant = current_setting('app.tenant'));
ALTER VIEW totals SET (security_invoker = true);
INSERT INTO invoices (number, tenant) VALUES ('1001', 'a');`

func open(t *testing.T, isTesting bool) (*moduledb.DB, *moduledb.Queries[sqlconn.DBTX]) {
	t.Helper()
	p := storagetest.Params(t.TempDir())
	p.Migrations = fstest.MapFS{"1_schema.sql": {Data: []byte(schema)}}
	p.Tenant = "tenant"
	p.Testing = isTesting
	db, err := moduledb.New(p)
	require.NoError(t, err)
	queries := moduledb.Bind(db, func(_ context.Context, c sqlconn.DBTX) (sqlconn.DBTX, error) { return c, nil })
	require.NoError(t, db.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, db.Close(context.Background())) })
	return db, queries
}

func TestMissingFilters(t *testing.T) {
	t.Parallel()
	db, _ := open(t, true)
	for statement, unfiltered := range map[string]string{
		`SELECT * FROM plans`:                                                                                                     "",
		`SELECT * FROM invoices`:                                                                                                  "invoices",
		`SELECT * FROM invoices WHERE id = 1`:                                                                                     "invoices",
		`SELECT * FROM invoices WHERE id = 1 AND tenant = $1`:                                                                     "",
		`SELECT * FROM invoices WHERE number = $1 ORDER BY tenant`:                                                                "invoices",
		`SELECT cents FROM invoices WHERE tenant = $1 AND number = '1001'`:                                                        "",
		`SELECT * FROM invoices WHERE cents = 5 AND +tenant = $1`:                                                                 "",
		`SELECT * FROM invoices WHERE tenant = $1 AND (cents = 5 OR id = 3)`:                                                      "",
		`SELECT * FROM invoices WHERE cents = 5 OR id = 3`:                                                                        "invoices",
		`SELECT * FROM invoices WHERE tenant IN ($1, 'b', 'c') ORDER BY id DESC`:                                                  "",
		`SELECT * FROM lines WHERE tenant_id IN ($1, 'b', 'c')`:                                                                   "",
		`SELECT count(*) FROM invoices`:                                                                                           "invoices",
		`SELECT max(cents) FROM invoices`:                                                                                         "invoices",
		`SELECT count(*) FROM invoices WHERE tenant = $1`:                                                                         "",
		`SELECT * FROM invoices JOIN lines ON invoice = id WHERE tenant = $1`:                                                     "lines",
		`SELECT * FROM invoices JOIN lines ON invoice = id AND tenant_id = tenant`:                                                "invoices and lines",
		`SELECT * FROM invoices JOIN lines ON invoice = id AND tenant_id = tenant WHERE tenant = $1`:                              "",
		`SELECT * FROM invoices LEFT JOIN lines ON invoice = id AND tenant_id = tenant WHERE tenant = $1`:                         "",
		`SELECT * FROM invoices WHERE tenant = $1 AND cents > (SELECT avg(cents) FROM invoices)`:                                  "invoices",
		`SELECT * FROM invoices WHERE tenant = $1 UNION ALL SELECT * FROM invoices WHERE cents = 1`:                               "invoices",
		`SELECT * FROM (SELECT *, rank() OVER (ORDER BY cents) FROM invoices WHERE tenant = $1) WHERE id = 1`:                     "",
		`SELECT * FROM totals WHERE number = $1`:                                                                                  "invoices and lines",
		`SELECT * FROM totals WHERE tenant = $1`:                                                                                  "",
		`SELECT cents FROM sums WHERE tenant = $1`:                                                                                "",
		`SELECT * FROM tags WHERE name = $1`:                                                                                      "tags",
		`SELECT * FROM tags WHERE tenant = $1 AND name = 'x'`:                                                                     "",
		`SELECT * FROM tags WHERE color = 'red'`:                                                                                  "tags",
		`SELECT * FROM labels WHERE color = 'red'`:                                                                                "labels",
		`SELECT * FROM labels WHERE color = 'red' AND tenant = $1`:                                                                "",
		`SELECT * FROM limits WHERE tenant = $1`:                                                                                  "",
		`SELECT * FROM limits WHERE cents = $1`:                                                                                   "limits",
		`INSERT INTO lines VALUES (1, $1, 'x')`:                                                                                   "",
		`INSERT INTO invoices (tenant, number) VALUES ($1, '1') ON CONFLICT (tenant, number) DO UPDATE SET cents = 1 RETURNING *`: "",
		`INSERT INTO labels VALUES ('x', 'red', $1) ON CONFLICT DO NOTHING`:                                                       "",
		`INSERT INTO tags VALUES ('x', 'red', $1) ON CONFLICT DO UPDATE SET color = 'blue'`:                                       "",
		`INSERT INTO lines SELECT id, $1, 'x' FROM invoices WHERE cents = 99`:                                                     "invoices",
		`UPDATE invoices SET cents = 1 WHERE number = $1`:                                                                         "invoices",
		`UPDATE invoices SET cents = 2 WHERE id = 1 RETURNING tenant`:                                                             "invoices",
		`UPDATE invoices SET cents = 1, id = 7 WHERE number = '9' AND tenant = $1`:                                                "",
		`DELETE FROM invoices WHERE id = 99`:                                                                                      "invoices",
		`DELETE FROM invoices WHERE id = 99 AND tenant = $1`:                                                                      "",
		`DELETE FROM plans WHERE name = $1`:                                                                                       "",
		`DELETE FROM tags`:                                                                                                        "tags",
		`DELETE FROM plans WHERE false; DELETE FROM labels WHERE name = 'x'`:                                                      "labels",
	} {
		var args []any
		if strings.Contains(statement, "$1") {
			args = append(args, "a")
		}
		before := len(db.FilterWarnings())
		_, err := moduledb.SQL(db).ExecContext(storagetest.As(t, "a"), statement, args...)
		require.NoError(t, err, statement)
		var got string
		if warnings := db.FilterWarnings(); len(warnings) > before {
			_, got, _ = strings.Cut(warnings[before], "compare the tenant's column of ")
			got, _, _ = strings.Cut(got, ",")
		}
		if got != unfiltered {
			t.Errorf("%s lacks the filter for %q, not for %q", statement, unfiltered, got)
		}
	}
}

func TestStatementWithoutTenant(t *testing.T) {
	t.Parallel()
	db, queries := open(t, false)
	handle := moduledb.SQL(db)
	errNoTenant := status.New(status.Internal, "no_tenant", "")
	for _, statement := range []string{`SELECT count(*) FROM totals`, `INSERT INTO tags VALUES ('x', 'red', 'a')`, `DELETE FROM limits`} {
		_, err := handle.ExecContext(t.Context(), statement)
		require.ErrorIs(t, err, errNoTenant, statement)
		err = queries.Write(t.Context(), func(ctx context.Context, q sqlconn.DBTX) error { return storagetest.TryAll(ctx, q, statement) })
		require.ErrorIs(t, err, errNoTenant, statement)
		require.NoError(t, storagetest.TryAll(storagetest.Tenant.All(t.Context()), handle, statement))
	}
	require.NoError(t, storagetest.TryAll(t.Context(), handle, `INSERT INTO plans VALUES ('free')`, `DELETE FROM plans`), "the table is not protected")

	tx, err := handle.BeginTx(storagetest.As(t, "a"), nil)
	require.NoError(t, err)
	require.NoError(t, storagetest.TryAll(context.Background(), tx, `UPDATE invoices SET cents = 1`), "it has the tenant of its transaction")
	require.NoError(t, tx.Commit())
	require.Empty(t, db.FilterWarnings(), "a node looks for filters only under --strict")
}

func TestCacheKeepsTenantsApart(t *testing.T) {
	t.Parallel()
	db, _ := open(t, false)
	cache := moduledb.NewCache[string](db, 10)
	loads := 0
	load := func(ctx context.Context, _ string) (string, error) {
		loads++
		return storagetest.Tenant.Of(ctx)
	}
	for _, tenant := range []string{"a", "a", "b", "b", "a"} {
		value, err := cache.Get(storagetest.As(t, tenant), "1001", load)
		require.NoError(t, err)
		require.Equal(t, tenant, value)
	}
	require.Equal(t, 3, loads)
}

package rowsecurity_test

import (
	"context"
	"database/sql"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/storage"
)

// notesSchema is in SQLite's own SQL, and has rows of the tenant a.
const notesSchema = `
	CREATE TABLE plans (name text);
	CREATE TABLE notes (id integer PRIMARY KEY, tenant text NOT NULL, body text, changes int DEFAULT 0);
	CREATE INDEX by_body ON notes (tenant, body);
	CREATE TABLE "My Tags" (tenant text NOT NULL, name text, PRIMARY KEY (tenant, name)) WITHOUT ROWID;
	CREATE TABLE members (tenant text);
	CREATE VIEW bodies AS WITH own AS (SELECT id, body FROM notes) SELECT * FROM own;
	CREATE VIEW Übersicht AS SELECT count(*) FROM notes;
	CREATE TRIGGER add_body INSTEAD OF INSERT ON bodies BEGIN UPDATE notes SET body = NEW.body; END;
	CREATE TRIGGER count_changes AFTER UPDATE OF body ON notes BEGIN UPDATE notes SET changes = changes + 1 WHERE rowid = NEW.rowid; END;
	INSERT INTO notes (id, tenant, body) VALUES (1, 'a', 'x'), (2, 'a', 'y');
	INSERT INTO "My Tags" VALUES ('a', 'x');
	INSERT INTO members VALUES ('a');`

const (
	rowsOfB    = `INSERT INTO notes (id, tenant, body) VALUES (-1, 'b', 'x'), (0, 'b', 'z'); INSERT INTO "My Tags" VALUES ('b', 'x'); INSERT INTO members VALUES ('b');`
	selectRows = `SELECT tenant, id || body || changes FROM notes UNION ALL SELECT * FROM "My Tags" UNION ALL SELECT tenant, '' FROM members ORDER BY 1, 2`
)

func notesParams(t *testing.T) moduledb.Params {
	t.Helper()
	return withTenants(storagetest.Params(t.TempDir()), notesSchema+rowsOfB+policyOn("notes")+policyOn(`"My Tags"`)+policyOn("members"))
}

// TestSQLiteSyntax has the forms that PostgreSQL lacks. The oracle is a module without tenants, which has only the rows of a.
func TestSQLiteSyntax(t *testing.T) {
	t.Parallel()
	aloneParams := withTenants(storagetest.Params(t.TempDir()), notesSchema)
	aloneParams.Tenant = ""
	alone, db := open(t, aloneParams), open(t, notesParams(t))
	asA, asB := storagetest.As(t, "a"), storagetest.As(t, "b")
	before, err := rowsOf(asB, db, selectRows)
	require.NoError(t, err)
	for _, statement := range []string{
		`SELECT * FROM main.notes, ÜBERSICHT`,
		`SELECT NOTES.body FROM "main" . 'Notes' -- a comment`,
		"SELECT t.name, n.body FROM [my tags] 't' NATURAL JOIN `notes` n ORDER BY 2",
		`SELECT body FROM notes INDEXED BY by_body UNION ALL SELECT body FROM notes AS n NOT INDEXED`,
		`SELECT 'a' IN members, 'b' IN main.members, 'b' NOT IN members`,
		`SELECT count(*) FROM ((notes), json_each('[1, 2]'), (bodies b))`,
		`SELECT count(*) FROM plans p LEFT JOIN members ON p.name IS NOT DISTINCT FROM members.tenant, notes`,
		`SELECT count(*) OVER w FROM notes WINDOW w AS (), v AS ()`,
		`SELECT with, notes FROM (SELECT 1 AS with, 2 AS notes, 1 AS conflict) JOIN members ON conflict = 1, notes`,
		"\uFEFFUPDATE notes SET changes = 7",
		`SELECT body AS [customer's], 1 AS [a--b], e'\' FROM (SELECT *, 1 AS e FROM notes), members`,
		`/* serves /notes/* */ SELECT tenant FROM notes WHERE body <> '*/5'`,
		`SELECT * FROM notes WHERE id IN (SELECT rowid FROM members)`,
		`SELECT rowid, n._rowid_, body FROM notes n`,
		`WITH notes AS (SELECT 1) SELECT * FROM notes, main.notes m, bodies`,
		`WITH own AS (SELECT 1) SELECT * FROM bodies`,
		`UPDATE notes SET body = body || '!' WHERE rowid IN (SELECT rowid FROM notes ORDER BY body LIMIT 1) RETURNING id`,
		`UPDATE OR IGNORE main.notes INDEXED BY by_body SET body = 'w' /* all */;`,
		`INSERT INTO bodies VALUES (0, 'through the view')`,
		`INSERT INTO plans WITH notes AS (SELECT 'p') SELECT * FROM notes RETURNING (SELECT count(*) FROM notes)`,
		`INSERT OR REPLACE INTO "My Tags" VALUES ('a', 'x')`,
		`WITH replace AS (SELECT 'a', 'y') REPLACE INTO "My Tags" SELECT * FROM replace`,
		`CREATE TEMP TABLE seen AS SELECT * FROM notes; INSERT INTO plans SELECT count(*) FROM seen; SELECT * FROM plans`,
		`UPDATE notes SET body = 'after a temporary table'`,
		`DELETE FROM members; DELETE FROM "my tags"`,
	} {
		want, err := rowsOf(t.Context(), alone, statement)
		require.NoError(t, err, statement)
		got, err := rowsOf(asA, db, statement)
		require.NoError(t, err, statement)
		require.Equal(t, want, got, statement)
		for ctx, want := range map[context.Context][]string{asA: mustRead(t, t.Context(), alone, selectRows), asB: before} {
			require.Equal(t, want, mustRead(t, ctx, db, selectRows), statement)
		}
	}
	require.ErrorContains(t, storagetest.TryAll(asA, db, `INSERT OR IGNORE INTO members VALUES ('b')`), "row-level security policy of the table members")
}

func mustRead(t *testing.T, ctx context.Context, db sqlconn.DBTX, query string) []string {
	t.Helper()
	rows, err := rowsOf(ctx, db, query)
	require.NoError(t, err, query)
	return rows
}

func TestRefusedStatements(t *testing.T) {
	t.Parallel()
	db := open(t, notesParams(t))
	asA, all := storagetest.As(t, "a"), storagetest.Tenant.All(t.Context())
	for statement, reason := range map[string]string{
		`REPLACE INTO notes (id, tenant) VALUES (0, 'a')`:      "one of its keys lacks the tenant",
		`UPDATE OR REPLACE notes SET id = 0 WHERE id = 1`:      "one of its keys lacks the tenant",
		`REPLACE INTO members (rowid, tenant) VALUES (2, 'a')`: "one of its keys lacks the tenant",
		`INSERT OR REPLACE INTO bodies VALUES (0, 'x')`:        "through a trigger of bodies",
		`SELECT rowid, * FROM notes`:                           "both its rowid and *",
		`CREATE INDEX by_changes ON notes (changes)`:           "ContextValue.All",
		`ALTER TABLE notes ADD title text`:                     "ContextValue.All",
	} {
		require.ErrorContains(t, storagetest.TryAll(asA, db, statement), reason, statement)
		require.NoError(t, storagetest.TryAll(all, db, statement), statement)
	}
	for _, statement := range []string{`DELETE FROM notes WHERE id = 99) OR (1`, "DELETE FROM notes \x00 x"} {
		require.ErrorContains(t, storagetest.TryAll(asA, db, statement), `a NUL character, or a ")" without`)
	}
	require.ErrorContains(t, storagetest.TryAll(asA, db, `DELETE FROM bodies`), "DELETE of the view bodies")
	for _, statement := range []string{
		`CREATE TABLE copies AS SELECT * FROM notes`, `CREATE TEMP VIEW everything AS SELECT * FROM notes`, `CREATE TEMP TABLE notes (id int)`,
		`CREATE TRIGGER later AFTER INSERT ON plans BEGIN DELETE FROM notes; END`, `DROP TRIGGER count_changes`, `DROP TABLE notes`,
		`ALTER TABLE notes RENAME TO memos`, `ALTER TABLE plans RENAME TO offers`, `PRAGMA temp_store = FILE`,
	} {
		err := storage.Transact(all, db, func(ctx context.Context) error { return storagetest.TryAll(ctx, db, statement) })
		require.ErrorContains(t, err, "only in migrations", statement)
	}
}

// TestStatementsKeepTheirTenants runs one prepared statement for several tenants in one transaction, while the rows of the first are open.
func TestStatementsKeepTheirTenants(t *testing.T) {
	t.Parallel()
	db, err := moduledb.New(notesParams(t))
	require.NoError(t, err)
	const query = `SELECT tenant FROM notes UNION ALL SELECT tenant FROM members`
	type bound struct {
		sqlconn.DBTX
		tenants *sql.Stmt
	}
	queries := moduledb.Bind(db, func(ctx context.Context, c sqlconn.DBTX) (b bound, err error) {
		b.DBTX = c
		b.tenants, err = c.PrepareContext(ctx, query) //nolint:sqlclosecheck // db closes it
		return b, err
	})
	require.NoError(t, db.Open(t.Context()))
	defer func() { require.NoError(t, db.Close(context.Background())) }()
	require.NoError(t, queries.Write(storagetest.As(t, "a"), func(ctx context.Context, q bound) error {
		var seen string
		require.ErrorIs(t, q.tenants.QueryRowContext(t.Context()).Scan(&seen), errNoTenant)
		require.NoError(t, q.tenants.QueryRowContext(storagetest.Tenant.All(ctx)).Scan(&seen))
		rows, err := q.tenants.QueryContext(ctx)
		require.NoError(t, err)
		defer rows.Close()
		for rows.Next() {
			require.NoError(t, rows.Scan(&seen))
			require.Equal(t, "a", seen)
			require.Equal(t, []string{"b", "b", "b"}, mustRead(t, storagetest.As(t, "b"), q, query))
		}
		return rows.Err()
	}))
}

func TestFiltersUseIndexes(t *testing.T) {
	t.Parallel()
	db := open(t, notesParams(t))
	require.NoError(t, storage.Transact(storagetest.As(t, "a"), db, func(ctx context.Context) error {
		for _, statement := range []string{`SELECT * FROM bodies WHERE body = 'x'`, `DELETE FROM notes WHERE body = 'x'`} {
			plan := strings.Join(mustRead(t, ctx, db, "EXPLAIN QUERY PLAN "+statement), "\n")
			require.Contains(t, plan, "by_body (tenant=? AND body=?)", statement)
		}
		return nil
	}))
}

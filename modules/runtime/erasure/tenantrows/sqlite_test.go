package tenantrows_test

import (
	"bytes"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/storagetest"
	"holon/transport/runtime/tenancy"
)

// openPlain opens a module on SQLite that is not portable.
func openPlain(t *testing.T, schema string, shared ...string) module {
	p := onSQLite(t)
	p.Migrations = fstest.MapFS{"00001_tables.sql": storagetest.Migration(schema)}
	p.SharedTables = shared
	return openAsIs(t, p)
}

func TestKeysThatOnlySQLiteHas(t *testing.T) {
	t.Parallel()
	m := openPlain(t, `CREATE TABLE Mixed (tenant text, k, PRIMARY KEY (k, tenant)) WITHOUT ROWID;
		CREATE TABLE nullable (tenant text, rowid text PRIMARY KEY);`+protect("mixed", "nullable"))
	m.exec(`INSERT INTO mixed VALUES ('a', 1), ('a', 0.1 + 0.2), ('a', 9e999), ('a', '1'), ('a', CAST(x'ff00ff' AS text)),
		('a', x''), ('a', x'31'), ('b', 1);
		INSERT INTO nullable VALUES ('a', NULL), ('b', NULL), ('a', NULL)`)

	var want []string
	for _, k := range []string{`0.30000000000000004`, `1`, `"Infinity"`, `"1"`, `"/wD/"`, `""`, `"MQ=="`} {
		want = append(want, `{"module":"order","table":"Mixed","row":{"tenant":"a","k":`+k+`}}`)
	}
	const withoutKey = `{"module":"order","table":"nullable","row":{"tenant":"a","rowid":null}}`
	require.Equal(t, append(want, withoutKey, withoutKey), m.export("a", 1))
	require.EqualValues(t, 9, m.delete("a"))
	require.Equal(t, "b:1", m.owners("mixed"))
	require.Equal(t, "b:1", m.owners("nullable"))
}

func TestFilesKeepNoDeletedBytes(t *testing.T) {
	t.Parallel()
	m := openPlain(t, `CREATE TABLE notes (id integer PRIMARY KEY, `+tenantColumn+`, body text);
		CREATE INDEX bodies ON notes (body);`+protect("notes"))
	m.exec(numbers(3000) + `INSERT INTO notes (tenant, body)
		SELECT iif(i % 3, 'a', 'b'), iif(i % 3, 'zebra', 'horse') || hex(zeroblob(i % 100 * 30)) FROM n`)
	count := func(word string) (n int) {
		for _, suffix := range []string{"", "-wal"} {
			n += bytes.Count(storagetest.MustRead(t, filepath.Join(m.db.Dir(), "order.db"+suffix)), []byte(word))
		}
		return n
	}

	require.EqualValues(t, 2000, m.delete("a"))
	m.exec(`DELETE FROM notes WHERE false`) // it waits for the writer
	require.Zero(t, count("zebra"))
	require.NotZero(t, count("horse"))
}

func TestFullTextIndexLosesTheTenantsWords(t *testing.T) {
	t.Parallel()
	m := openPlain(t, `CREATE TABLE notes (id integer PRIMARY KEY, `+tenantColumn+`, body text);
		CREATE VIRTUAL TABLE words USING fts5 (body, content = 'notes', content_rowid = 'id');
		CREATE TRIGGER added AFTER INSERT ON notes BEGIN INSERT INTO words (rowid, body) VALUES (NEW.id, NEW.body); END;
		CREATE TRIGGER removed AFTER DELETE ON notes BEGIN INSERT INTO words (words, rowid, body) VALUES ('delete', OLD.id, OLD.body); END;`+
		protect("notes"), "words")
	m.execAs(`INSERT INTO notes (body) VALUES ('zebra')`, "a")
	m.execAs(`INSERT INTO notes (body) VALUES ('horse')`, "b")
	const selectTraces = `SELECT id FROM words_data WHERE instr(block, CAST('zebra' AS blob))`
	require.NotEmpty(t, m.values(selectTraces))

	require.EqualValues(t, 1, m.delete("a"))
	require.Equal(t, []string{"2"}, m.values(`SELECT rowid FROM words ('zebra OR horse')`))
	require.Empty(t, m.values(selectTraces))
}

func TestOnlyAModuleWithTenantsOverwritesWhatItDeletes(t *testing.T) {
	t.Parallel()
	for tenant, want := range map[tenancy.Name][]string{"": {"0", "0"}, "tenant": {"1", "1"}} {
		p := onSQLite(t)
		p.Tenant = tenant
		p.SharedTables = []string{"modes"}
		p.Migrations = fstest.MapFS{"00001_modes.sql": storagetest.Migration(`CREATE TABLE modes (mode integer);
			INSERT INTO modes SELECT * FROM pragma_secure_delete;`)}
		db, err := moduledb.New(p)
		require.NoError(t, err)
		require.NoError(t, db.Open(t.Context()))
		m := module{TB: t, db: db, sql: moduledb.SQL(db), all: storagetest.Tenant.All(t.Context())}
		m.exec(`INSERT INTO modes SELECT * FROM pragma_secure_delete`)
		require.Equal(t, want, m.values(`SELECT mode FROM modes`))
		require.NoError(t, db.Close(t.Context()))
	}
}

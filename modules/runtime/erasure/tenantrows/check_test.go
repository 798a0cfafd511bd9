package tenantrows_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/erasure/tenantrows"
)

func TestCheckNamesEachTableThatWouldTouchSharedRows(t *testing.T) {
	onBothEngines(t, func(t *testing.T, p moduledb.Params) {
		const key = `(tenant text, note bigint, FOREIGN KEY (tenant, note) REFERENCES notes (tenant, id)`
		m := open(t, p, `CREATE TABLE notes (`+tenantColumn+`, id bigint NOT NULL, PRIMARY KEY (tenant, id));
			CREATE TABLE featured `+key+` ON DELETE CASCADE);
			CREATE TABLE pinned `+key+`);
			CREATE TABLE drafts (`+tenantColumn+`, id bigint);
			CREATE TABLE trash (id bigint);`+protect("notes", "drafts")+
			onDelete(p, "drop_drafts", "AFTER", "notes", `DELETE FROM drafts WHERE id = OLD.id`)+
			onDelete(p, "keep_draft", "AFTER", "drafts", `INSERT INTO trash VALUES (OLD.id)`), "featured", "pinned", "trash")
		m.execAs(`INSERT INTO notes (id) VALUES (1)`, "a")

		m.requireRefusal("of the table featured lets a shared row", "of the table pinned lets a shared row",
			"the trigger keep_draft inserts into the shared table trash", "the trigger drop_drafts inserts into the shared table trash")
		require.Equal(t, "a:1", m.owners("notes"))
	})
}

func TestCheckRefusesARowWithoutTenantThatRefersToATenants(t *testing.T) {
	onBothEngines(t, func(t *testing.T, p moduledb.Params) {
		m := open(t, p, `CREATE TABLE folders (`+tenantColumn+`, id bigint PRIMARY KEY, UNIQUE (tenant, id));
			CREATE TABLE templates (tenant text, folder bigint REFERENCES folders (id) ON DELETE SET NULL,
				FOREIGN KEY (tenant, folder) REFERENCES folders (tenant, id) DEFERRABLE INITIALLY DEFERRED);`+protect("folders", "templates"))
		m.exec(`INSERT INTO folders VALUES ('a', 1); INSERT INTO templates VALUES ('a', 1), (NULL, 1)`)
		m.requireRefusal("a row without a tenant refers to a tenant's row in folders")

		m.exec(`UPDATE templates SET folder = NULL WHERE tenant IS NULL`)
		require.EqualValues(t, 2, m.delete("a"))
		require.Equal(t, "-:1", m.owners("templates"))
	})
}

func TestTablesOfALaterRelease(t *testing.T) {
	onBothEngines(t, func(t *testing.T, p moduledb.Params) {
		first := `CREATE TABLE notes (` + tenantColumn + `);` + protect("notes")
		p.Migrations = migrations(first, `CREATE TABLE tags (`+tenantColumn+`); CREATE TABLE colors (name text);`+protect("tags"))
		p.SharedTables = []string{"colors"}
		later := openAsIs(t, p)
		later.execAs(`INSERT INTO tags DEFAULT VALUES`, "a", "b")
		require.NoError(t, later.db.Close(t.Context()))

		m := open(t, p, first)
		if p.Server != nil { // only an SQLite file records what the later release has declared as shared
			m.requireRefusal("nothing says whose rows the table colors has")
			m.exec(`DROP TABLE colors`)
		}
		require.NoError(t, tenantrows.Check(t.Context(), m.db))
		require.EqualValues(t, 1, m.delete("a"))
		require.Equal(t, "b:1", m.owners("tags"))
	})
}

func TestCheckRefusesASharedTableThatTenantsOwn(t *testing.T) {
	onBothEngines(t, func(t *testing.T, p moduledb.Params) {
		m := open(t, p, `CREATE TABLE notes (`+tenantColumn+`);`+protect("notes"), "notes")
		m.requireRefusal("modules.SharedTables names the table notes")
	})
}

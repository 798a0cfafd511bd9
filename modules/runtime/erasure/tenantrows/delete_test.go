package tenantrows_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/erasure/tenantrows"
)

// usualSchema has a parent that sorts before its child, a table without a primary key, and a shared table.
var usualSchema = `
	CREATE TABLE countries (code text PRIMARY KEY);
	CREATE TABLE invoices (` + tenantColumn + `, number bigint NOT NULL, country text REFERENCES countries (code),
		PRIMARY KEY (tenant, number));
	CREATE TABLE lines (id bigserial PRIMARY KEY, ` + tenantColumn + `, invoice bigint NOT NULL, item text NOT NULL,
		FOREIGN KEY (tenant, invoice) REFERENCES invoices (tenant, number) ON DELETE RESTRICT);
	CREATE INDEX lines_of_invoice ON lines (tenant, invoice);
	CREATE TABLE visits (` + tenantColumn + `, page text NOT NULL);
	INSERT INTO countries VALUES ('de');` + protect("invoices", "lines", "visits")

// fill gives each tenant four rows for each of so many invoices.
func (m module) fill(invoices int, tenants ...string) {
	m.execAs(numbers(invoices)+`INSERT INTO invoices (number, country) SELECT i, 'de' FROM n`, tenants...)
	m.execAs(`INSERT INTO lines (invoice, item) SELECT number, 'tea' FROM invoices UNION ALL SELECT number, 'milk' FROM invoices`, tenants...)
	m.execAs(`INSERT INTO visits (page) SELECT 'page ' || CAST(number AS text) FROM invoices`, tenants...)
}

func TestDeleteRemovesOnlyTheTenantsRows(t *testing.T) {
	onBothEngines(t, func(t *testing.T, p moduledb.Params) {
		m := open(t, p, usualSchema, "countries")
		m.fill(100, "a", "b")
		others := m.export("b", 1<<20)
		require.NoError(t, tenantrows.Check(t.Context(), m.db))
		require.Len(t, m.export("a", 1<<20), 400)

		require.EqualValues(t, 400, m.delete("a"))
		require.Equal(t, "b:100", m.owners("invoices"))
		require.Equal(t, "b:200", m.owners("lines"))
		require.Equal(t, "b:100", m.owners("visits"))
		require.Equal(t, others, m.export("b", 1<<20))
		require.Equal(t, []string{"de"}, m.values(`SELECT code FROM countries`))
		require.Zero(t, m.delete("a"))
		require.Empty(t, m.export("a", 1<<20))
	})
}

func TestModuleWithoutTenantsHasNothingToErase(t *testing.T) {
	t.Parallel()
	db, err := moduledb.New(onSQLite(t))
	require.NoError(t, err)
	m := module{TB: t, db: db}
	require.NoError(t, tenantrows.Check(t.Context(), db))
	require.Empty(t, m.export("a", 100))
	require.Zero(t, m.delete("a"))
}

func TestDeleteOrdersRowsThatReferToEachOther(t *testing.T) {
	for _, action := range []string{"RESTRICT", "CASCADE"} {
		t.Run(action, func(t *testing.T) {
			onBothEngines(t, func(t *testing.T, p moduledb.Params) {
				m := open(t, p, `CREATE TABLE posts (`+tenantColumn+`, id bigint NOT NULL, parent bigint, replies bigint NOT NULL DEFAULT 0,
					PRIMARY KEY (tenant, id), FOREIGN KEY (tenant, parent) REFERENCES posts (tenant, id) ON DELETE `+action+`);
					CREATE INDEX replies ON posts (tenant, parent);`+protect("posts")+
					onDelete(p, "count_replies", "AFTER", "posts", `UPDATE posts SET replies = replies - 1 WHERE id = OLD.parent`))
				// The chain is longer than a transaction, and than the cascades that SQLite allows.
				m.execAs(numbers(1200)+`INSERT INTO posts (id, parent) SELECT i, NULLIF(i - 1, 0) FROM n`, "a", "b")
				m.execAs(`UPDATE posts SET parent = 1 WHERE id = 1`, "a", "b")

				require.EqualValues(t, 1200, m.delete("a"))
				require.Equal(t, "b:1200", m.owners("posts"))
				require.Empty(t, m.values(`SELECT id FROM posts WHERE replies <> 0`))
			})
		})
	}
}

func TestDeleteRemovesACycleOfTables(t *testing.T) {
	onBothEngines(t, func(t *testing.T, p moduledb.Params) {
		const key = `FOREIGN KEY (tenant, head) REFERENCES people (tenant, id) ON DELETE RESTRICT`
		inTable, afterwards := ", "+key, ""
		if p.Server != nil {
			inTable, afterwards = "", "ALTER TABLE teams ADD "+key+";"
		}
		m := open(t, p, `CREATE TABLE teams (`+tenantColumn+`, id bigint NOT NULL, head bigint, PRIMARY KEY (tenant, id)`+inTable+`);
			CREATE TABLE people (`+tenantColumn+`, id bigint NOT NULL, team bigint NOT NULL, PRIMARY KEY (tenant, id),
				FOREIGN KEY (tenant, team) REFERENCES teams (tenant, id) ON DELETE RESTRICT);`+afterwards+protect("teams", "people"))
		m.execAs(numbers(30)+`INSERT INTO teams (id) SELECT i FROM n`, "a", "b")
		m.execAs(numbers(90)+`INSERT INTO people (id, team) SELECT i, (i - 1) % 30 + 1 FROM n`, "a", "b")
		m.execAs(`UPDATE teams SET head = id`, "a", "b")

		require.EqualValues(t, 120, m.delete("a"))
		require.Equal(t, "b:30", m.owners("teams"))
		require.Equal(t, "b:90", m.owners("people"))
	})
}

func TestTriggersRunAsTheTenant(t *testing.T) {
	onBothEngines(t, func(t *testing.T, p moduledb.Params) {
		const ofClinic = tenantColumn + `, clinic bigint NOT NULL, FOREIGN KEY (tenant, clinic) REFERENCES clinics (tenant, id)`
		m := open(t, p, `CREATE TABLE clinics (`+tenantColumn+`, id bigint NOT NULL, size bigint NOT NULL, PRIMARY KEY (tenant, id));
			CREATE TABLE history (`+ofClinic+`);
			CREATE TABLE patients (`+ofClinic+`);
			CREATE TABLE archive (`+tenantColumn+`, clinic bigint NOT NULL);`+protect("clinics", "history", "patients", "archive")+
			onDelete(p, "keep_history", "AFTER", "patients", `INSERT INTO history (clinic) VALUES (OLD.clinic)`)+
			onDelete(p, "count_patients", "BEFORE", "patients", `UPDATE clinics SET size = size - 1`)+
			onDelete(p, "archive_clinic", "AFTER", "clinics", `INSERT INTO archive (clinic) VALUES (OLD.id)`))
		m.execAs(`INSERT INTO clinics (id, size) VALUES (1, 2); INSERT INTO patients (clinic) VALUES (1), (1)`, "a", "b")

		require.EqualValues(t, 6, m.delete("a"))
		require.Equal(t, "b:2", m.owners("patients"))
		require.Equal(t, []string{"2"}, m.values(`SELECT size FROM clinics`))
		require.Empty(t, m.owners("history")+m.owners("archive"))
	})
}

func TestDeleteFailsIfATriggerKeepsRows(t *testing.T) {
	onBothEngines(t, func(t *testing.T, p moduledb.Params) {
		skip := "SELECT RAISE(IGNORE) WHERE OLD.tenant = 'kept'"
		if p.Server != nil {
			skip = "IF OLD.tenant = 'kept' THEN RETURN NULL; END IF"
		}
		m := open(t, p, `CREATE TABLE notes (`+tenantColumn+`, body text);`+protect("notes")+
			onDelete(p, "keep", "BEFORE", "notes", skip)+
			onDelete(p, "recreate", "AFTER", "notes", `INSERT INTO notes (body) VALUES (OLD.body)`))
		m.execAs(`INSERT INTO notes (body) VALUES ('x')`, "kept", "recreated")
		for _, id := range []string{"kept", "recreated"} {
			_, err := tenantrows.Delete(t.Context(), m.db, id)
			requireConflict(t, err, "rows_remain")
			require.ErrorContains(t, err, "still has rows in notes")
		}
	})
}

func TestIDIsComparedInTheColumnsType(t *testing.T) {
	const uuid, upperUUID = "0a1b2c3d-0000-4000-8000-00000000000f", "0A1B2C3D-0000-4000-8000-00000000000F"
	onBothEngines(t, func(t *testing.T, p moduledb.Params) {
		var schema string
		for table, typ := range map[string]string{"by_number": "integer", "by_uuid": "uuid", "by_text": "text"} {
			schema += fmt.Sprintf(`CREATE TABLE %s (tenant %s PRIMARY KEY);`, table, typ)
			schema += policy(table, `USING (tenant = CAST(current_setting('app.tenant') AS `+typ+`))`)
		}
		m := open(t, p, schema)
		m.exec(`INSERT INTO by_number VALUES (7), (8); INSERT INTO by_uuid VALUES ('` + uuid + `'); INSERT INTO by_text VALUES ('007'), ('7')`)

		for _, id := range []string{"acme", "7.0", "4294967303", "' OR true --"} {
			require.Empty(t, m.export(id, 100), id)
			require.Zero(t, m.delete(id), id)
		}
		for _, id := range []string{"007", upperUUID} {
			_, err := tenantrows.Delete(t.Context(), m.db, id)
			requireConflict(t, err, "unclear_owner")
			_, _, err = tenantrows.Export(t.Context(), m.db, id, "", 1)
			requireConflict(t, err, "unclear_owner")
		}
		require.EqualValues(t, 2, m.delete("7"))
		require.EqualValues(t, 1, m.delete(uuid))
		require.Equal(t, "8:1", m.owners("by_number"))
		require.Equal(t, "007:1", m.owners("by_text"))
	})
}

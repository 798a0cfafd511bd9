package rowsecurity_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/storagetest"
)

var invoices = `CREATE TABLE invoices (id bigint PRIMARY KEY, tenant text NOT NULL, UNIQUE (tenant, id), UNIQUE (id, tenant));` + policyOn("invoices")

func TestStartNamesTablesAndKeys(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		_, _, err := tryOpen(t, withTenants(p, invoices+`
			CREATE TABLE plans (tenant text, invoice bigint, other bigint REFERENCES invoices, FOREIGN KEY (tenant, invoice) REFERENCES invoices (tenant, id));
			CREATE TABLE tasks (tenant text, invoice bigint, FOREIGN KEY (tenant, invoice) REFERENCES invoices (tenant, id) ON DELETE SET NULL);
			CREATE TABLE notes (tenant text);
			CREATE POLICY all_rows ON notes USING (true);
			CREATE TABLE contacts (org_id text);
			CREATE TABLE named (tenant text);
			CREATE TABLE payments (tenant text, invoice bigint REFERENCES invoices ON DELETE CASCADE);
			CREATE TABLE refunds (tenant text, payer text, invoice bigint, FOREIGN KEY (invoice, payer) REFERENCES invoices (id, tenant));
			CREATE TABLE lines (tenant text, invoice bigint, FOREIGN KEY (tenant, invoice) REFERENCES invoices (tenant, id));
		`+policyOn("payments")+policyOn("refunds")+policyOn("lines")+policyOn("tasks")+policyOn("notes")))
		for _, gap := range []string{
			"nothing says whose rows the table contacts has",
			"nothing says whose rows the table named has",
			"key (invoice) of the table payments can refer to another tenant's row: make it FOREIGN KEY (tenant, invoice) REFERENCES invoices (tenant, id)",
			"key (invoice, payer) of the table refunds can refer to another tenant's row: make it FOREIGN KEY (invoice, tenant)",
			"key (other) of the table plans",
			"of the table tasks would set the tenant's column to NULL",
			"the table notes has permissive policies that differ",
		} {
			require.ErrorContains(t, err, gap)
		}
		require.NotContains(t, err.Error(), "lines")
		require.NotContains(t, err.Error(), "(tenant, invoice) of the table plans")
	})
}

// TestOptionalReference has the two keys that the refusal of SET NULL asks for.
func TestOptionalReference(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		db := open(t, withTenants(p, invoices+`CREATE TABLE tasks (tenant text NOT NULL, invoice bigint,
			FOREIGN KEY (tenant, invoice) REFERENCES invoices (tenant, id) DEFERRABLE INITIALLY DEFERRED,
			FOREIGN KEY (invoice) REFERENCES invoices ON DELETE SET NULL);
			CREATE VIEW open_tasks WITH (security_invoker = true) AS SELECT * FROM tasks;`+policyOn("tasks")))
		asA := storagetest.As(t, "a")
		require.NoError(t, storagetest.TryAll(asA, db, `INSERT INTO invoices VALUES (1, 'a')`, `INSERT INTO tasks VALUES ('a', 1)`))
		require.Error(t, storagetest.TryAll(storagetest.As(t, "b"), db, `INSERT INTO tasks VALUES ('b', 1)`))
		require.NoError(t, storagetest.TryAll(asA, db, `DELETE FROM invoices`))
		require.Equal(t, []string{"a|"}, mustRead(t, asA, db, `SELECT * FROM open_tasks`))
	})
}

// TestFormsOfPolicies also has the policies follow their tables and columns through later migrations.
func TestFormsOfPolicies(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		const first, second = "0B9F3C1E-6A52-4D0E-9C47-2F1D8E7A5B10", "0b9f3c1e-6a52-4d0e-9c47-2f1d8e7a5b11"
		db := open(t, withTenants(p, `
			CREATE TABLE bills (org uuid NOT NULL DEFAULT current_setting('app.tenant')::uuid, note text);
			CREATE POLICY first ON bills USING (true);
			CREATE TABLE counts (org bigint DEFAULT (CAST(current_setting('app.tenant', true) AS bigint)) NOT NULL, note text);
			CREATE POLICY first ON counts AS PERMISSIVE FOR ALL TO PUBLIC USING ((SELECT NULLIF(current_setting('app.tenant', true), '')::bigint) = counts.org);
			CREATE TABLE names (org varchar(9) DEFAULT current_setting('app.tenant'), note text);
			CREATE POLICY first ON names USING (note = 'x');`, `
			-- CREATE POLICY commented ON bills USING (true)
			ALTER POLICY first ON bills RENAME TO second;
			ALTER POLICY second ON bills USING (org = current_setting('app.tenant')::uuid) WITH CHECK (org = current_setting('app.tenant')::uuid);
			ALTER TABLE bills RENAME TO invoices;
			ALTER TABLE invoices RENAME COLUMN org TO "Owner";
			DROP POLICY IF EXISTS first ON names;
			CREATE POLICY own_rows ON names USING (org::text = current_setting('app.tenant'));
			ALTER TABLE invoices ENABLE ROW LEVEL SECURITY, NO FORCE ROW LEVEL SECURITY;
			ALTER TABLE counts ENABLE ROW LEVEL SECURITY;
			ALTER TABLE names ENABLE ROW LEVEL SECURITY;`))
		for table, tenants := range map[string][]string{"invoices": {first, second}, "counts": {"07", "8"}, "names": {`a'"`, "b"}} {
			for _, tenant := range tenants {
				_, err := db.ExecContext(storagetest.As(t, tenant), `INSERT INTO `+table+` (note) VALUES ($1)`, tenant)
				require.NoError(t, err, table)
				require.Equal(t, []string{tenant}, mustRead(t, storagetest.As(t, tenant), db, `SELECT note FROM `+table))
			}
		}
		require.Equal(t, []string{"b"}, mustRead(t, storagetest.As(t, "b"), db, `SELECT current_setting('app.tenant')`))
	})
}

func TestStartRefusesWhatSQLiteCannotEnforce(t *testing.T) {
	t.Parallel()
	const own = `tenant = current_setting('app.tenant')`
	for later, reason := range map[string]string{
		`ALTER POLICY own_rows ON invoices USING (` + own + ` OR id = 1)`:                                   "policy own_rows of the table invoices, because it is more than a comparison",
		`ALTER POLICY own_rows ON invoices USING (id = 1 OR ` + own + `)`:                                   "more than a comparison",
		`ALTER POLICY own_rows ON invoices USING (` + own + `::text || 'x')`:                                "more than a comparison",
		`ALTER POLICY own_rows ON invoices USING (tenant = current_setting('app.user'))`:                    "it reads the setting app.user",
		`ALTER POLICY own_rows ON invoices WITH CHECK (true)`:                                               "its WITH CHECK differs",
		`CREATE POLICY readers ON invoices FOR SELECT USING (true)`:                                         "only for some commands or roles",
		`CREATE POLICY public_rows ON invoices USING (true)`:                                                "has permissive policies that differ",
		`DROP TABLE invoices; CREATE TABLE invoices (tenant text)`:                                          "whose rows the table invoices has",
		`CREATE TABLE tags (name text);` + policyOn("tags"):                                                 "names the column tenant, which is missing",
		`CREATE TABLE tags (tenant, name UNIQUE ON CONFLICT REPLACE);` + policyOn("tags"):                   "the table tags has ON CONFLICT REPLACE",
		`CREATE TABLE tags (tenant text COLLATE NOCASE);` + policyOn("tags"):                                "the column tenant of the table tags has a collation",
		`ALTER TABLE invoices ADD org text DEFAULT current_setting('app.tenant')`:                           "build the table anew",
		`CREATE VIRTUAL TABLE search USING fts5 (tenant, body);` + policyOn("search"):                       "a policy on the virtual table search",
		`CREATE TRIGGER t AFTER DELETE ON invoices BEGIN REPLACE INTO invoices VALUES (1, OLD.tenant); END`: "in the trigger t, REPLACE could delete",
	} {
		_, _, err := tryOpen(t, withTenants(storagetest.Params(t.TempDir()), invoices, later))
		require.ErrorContains(t, err, reason, later)
	}
}

// TestReleaseBeforeStartsAgain has a later release add a shared table, of which the release before knows nothing.
func TestReleaseBeforeStartsAgain(t *testing.T) {
	storagetest.OnBothEngines(t, func(t *testing.T, p moduledb.Params) {
		later, _, err := tryOpen(t, withTenants(p, invoices, `CREATE TABLE plans (name text)`))
		require.NoError(t, err)
		require.NoError(t, later.Close(t.Context()))
		before := withTenants(p, invoices)
		before.SharedTables = nil
		require.Empty(t, mustRead(t, storagetest.As(t, "a"), open(t, before), `SELECT * FROM invoices`))
	})
}

// TestReleaseBeforeKeepsLaterPolicies goes back from a release whose trigger uses its new tables.
func TestReleaseBeforeKeepsLaterPolicies(t *testing.T) {
	t.Parallel()
	p := storagetest.Params(t.TempDir())
	later, _, err := tryOpen(t, withTenants(p, invoices, `CREATE TABLE plans (fee bigint); INSERT INTO plans VALUES (5);
		CREATE TABLE fees (tenant text, cents bigint); INSERT INTO fees VALUES ('a', 0), ('b', 0);
		CREATE TRIGGER charge AFTER INSERT ON invoices BEGIN UPDATE fees SET cents = cents + (SELECT fee FROM plans); END;`+policyOn("fees")))
	require.NoError(t, err)
	require.NoError(t, later.Close(t.Context()))
	before := withTenants(p, invoices)
	before.SharedTables = nil
	db := open(t, before)
	require.NoError(t, storagetest.TryAll(storagetest.As(t, "a"), db, `INSERT INTO invoices VALUES (1, 'a')`))
	require.Equal(t, []string{"a|5", "b|0"}, mustRead(t, storagetest.Tenant.All(t.Context()), db, `SELECT * FROM fees ORDER BY 1`))
}

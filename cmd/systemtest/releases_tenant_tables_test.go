package systemtest

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/systemtest/testdata/sqlprogram"
	"holon/modules/runtime/db/postgres/postgrestest"
)

// invoicesOf06 follows the guide of 0.6, under which the child table is open to all.
const invoicesOf06 = `CREATE TABLE invoices (id bigint PRIMARY KEY, tenant text NOT NULL);
	ALTER TABLE invoices ENABLE ROW LEVEL SECURITY;
	CREATE POLICY own_rows ON invoices USING (tenant = current_setting('app.tenant'));
	CREATE TABLE lines (invoice bigint NOT NULL REFERENCES invoices, item text NOT NULL);
	INSERT INTO invoices VALUES (1, 'a'), (2, 'b');`

const countLines = `SELECT count(*) FROM lines`

func newTenantReleases(t *testing.T, old string) sqlReleases {
	t.Parallel()
	r := newSQLReleases(t, old)
	r.moreEnv = []string{sqlprogram.TenantsVariable + "=1"}
	r.addMigration("bill/00001_invoices.sql", invoicesOf06)
	return r
}

// requireAs requires the result of a statement of a tenant.
func requireAs(t *testing.T, node *process, tenant, statement, want string) {
	t.Helper()
	client := &apiClient{t: t, url: node.URL}
	require.Equal(t, want, string(client.expect(200, "POST", "/bill/"+tenant, statement).body), statement)
}

// takeUpgradeStep sees the release refused, and then adds the manual's migration whose first statement begins with the given words.
func (r sqlReleases) takeUpgradeStep(dir, beginning string, flags ...string) {
	r.t.Helper()
	check := append([]string{"check", "--data-dir", dir}, flags...)
	for _, out := range []string{r.command(r.current, 1, check...), r.refusedStart(r.current, dir, append(flags, "--accept", "all")...)} {
		require.Contains(r.t, out, "bill:policies")
		require.Contains(r.t, out, "nothing says whose rows the table lines has")
		require.Contains(r.t, out, "FOREIGN KEY (tenant, invoice) REFERENCES invoices (tenant, id)")
	}
	manual, err := os.ReadFile("../../docs/reference/tenants.md")
	require.NoError(r.t, err)
	_, migration, found := strings.Cut(string(manual), "-- +goose Up\n"+beginning)
	require.True(r.t, found)
	migration, _, _ = strings.Cut(migration, "```")
	r.addMigration("bill/00002_lines.sql", beginning+migration)
	r.command(r.current, 0, check...)
}

func upgradeTenantsOnSQLite(t *testing.T, old string) {
	r, dir := newTenantReleases(t, old), t.TempDir()
	node := startProgram(t, nodetest.Program{Path: r.old, Env: r.env()}, dir)
	requireAs(t, node, "a", `INSERT INTO lines VALUES (1, 'tea') RETURNING item`, "tea")
	requireAs(t, node, "b", countLines, "1")
	requireAs(t, node, "b", `SELECT count(*) FROM invoices`, "2")
	node.Stop()

	r.takeUpgradeStep(dir, "CREATE UNIQUE INDEX invoices_of_tenant ON invoices (tenant, id);\nCREATE TABLE")
	node = startProgram(t, nodetest.Program{Path: r.current, Env: r.env()}, dir)
	requireAs(t, node, "b", countLines, "0")
	requireAs(t, node, "b", `SELECT count(*) FROM invoices`, "1")
	requireAs(t, node, "a", `INSERT INTO lines (invoice, item) VALUES (1, 'milk') RETURNING tenant`, "a")
	requireAs(t, node, "a", countLines, "2")
}

// upgradeTenantsOnPostgres keeps a replica of 0.6 running.
func upgradeTenantsOnPostgres(t *testing.T, old string) {
	r := newTenantReleases(t, old)
	flags := []string{"--database", postgrestest.Database(t)}
	before := startProgram(t, nodetest.Program{Path: r.old, Env: r.env()}, t.TempDir(), flags...)
	const addLine = `INSERT INTO lines (invoice, item) VALUES (1, 'tea') RETURNING item`
	requireAs(t, before, "a", addLine, "tea")
	requireAs(t, before, "b", countLines, "1")

	dir := t.TempDir()
	r.takeUpgradeStep(dir, "CREATE UNIQUE INDEX invoices_of_tenant ON invoices (tenant, id);\nALTER TABLE", flags...)
	after := startProgram(t, nodetest.Program{Path: r.current, Env: r.env()}, dir, flags...)
	requireAs(t, before, "a", addLine, "tea")
	for _, node := range []*process{before, after} {
		requireAs(t, node, "a", countLines, "2")
		requireAs(t, node, "b", countLines, "0")
		(&apiClient{t: t, url: node.URL}).expect(409, "POST", "/bill/b", addLine)
	}
}

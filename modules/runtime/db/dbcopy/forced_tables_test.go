package dbcopy_test

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/dbcopy"
	"holon/modules/runtime/db/engine"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/db/storagetest"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/testkit/testenv"
)

// TestCopyRowsOfAllTenants copies both ways with the role from "holon db init": a module with tenants, and one that forces its policies.
func TestCopyRowsOfAllTenants(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const create = `CREATE TABLE invoices (tenant text, number text, PRIMARY KEY (tenant, number));
		CREATE TABLE lines (tenant text, number text, FOREIGN KEY (tenant, number) REFERENCES invoices);`
	const protect = `ALTER TABLE invoices ENABLE ROW LEVEL SECURITY; CREATE POLICY own_rows ON invoices USING (tenant = current_setting('app.tenant', true));
		ALTER TABLE lines ENABLE ROW LEVEL SECURITY; CREATE POLICY own_rows ON lines USING (tenant = current_setting('app.tenant', true));`
	const force = `ALTER TABLE invoices FORCE ROW LEVEL SECURITY; ALTER TABLE lines FORCE ROW LEVEL SECURITY;`
	const fill = `INSERT INTO invoices VALUES ('a', '1001'), ('b', '1001'); INSERT INTO lines SELECT * FROM invoices;`
	for name, c := range map[string]struct {
		tenant               tenancy.Name
		onSQLite, onPostgres string
		hiddenTables         string
	}{"declared": {"tenant", protect, protect, ""}, "forced": {"", "", protect + force, "invoices, lines"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			migrations := fstest.MapFS{
				"1_a.sql": storagetest.Migration(create + c.onSQLite + fill), "postgres/1_a.sql": storagetest.Migration(create + c.onPostgres),
			}
			address := storagetest.OwnerAddress(t, postgrestest.Database(t))
			server := storagetest.ServerAt(t, address)
			dir := t.TempDir()
			newStore := func(name, dir string, server *moduledb.Server) (*moduledb.DB, error) {
				return moduledb.New(moduledb.Params{Module: name, Dir: dir, Server: server, Migrations: migrations, Tenant: c.tenant, Log: slog.New(slog.DiscardHandler)})
			}
			openAndClose := func(server *moduledb.Server) engine.Stats {
				db, err := newStore("order", dir, server)
				require.NoError(t, err)
				require.NoError(t, db.Open(t.Context()))
				defer func() { require.NoError(t, db.Close(t.Context())) }()
				return db.Stats()
			}
			requireAllRows := func(operations ...copyFunc) {
				for _, operation := range operations {
					copier, err := dbcopy.NewCopier(dbcopy.Params{DataDir: dir, Server: server.Database, Store: newStore})
					require.NoError(t, err)
					result, err := operation(copier, t.Context(), "order")
					require.NoError(t, errors.Join(err, copier.Close()))
					require.ElementsMatch(t, []dbcopy.Table{{Name: "invoices", Rows: 2}, {Name: "lines", Rows: 2}}, withoutChecksums(result.Tables))
				}
			}
			openAndClose(nil)
			requireAllRows((*dbcopy.Copier).CheckCopyToPostgres, copyTableToPostgres)
			require.Equal(t, c.hiddenTables, openAndClose(server).Server.HiddenTables, "FORCE is as the migration has left it")
			requireAllRows((*dbcopy.Copier).CheckCopyToSQLite, toFiles)
			require.NoError(t, sqlite.View(t.Context(), filepath.Join(dir, "order.db"), "order", func(ctx context.Context, db sqlconn.DBTX) error {
				require.Equal(t, "a,b", storagetest.ValueOf(t, ctx, db, `SELECT group_concat(tenant ORDER BY tenant) FROM lines`))
				return nil
			}))
		})
	}
}

func withoutChecksums(tables []dbcopy.Table) (counts []dbcopy.Table) {
	for _, t := range tables {
		counts = append(counts, dbcopy.Table{Name: t.Name, Rows: t.Rows})
	}
	return counts
}

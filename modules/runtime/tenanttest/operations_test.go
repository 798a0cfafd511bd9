package tenanttest_test

import (
	"database/sql"
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/runtime/db/postgres/pgserver"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
)

// TestOperationsSeeAllRows migrates, hands over, dumps and restores the rows of two tenants. The node has the role from "holon db init", or
// is a superuser, as in the generated Compose files.
func TestOperationsSeeAllRows(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const create = `CREATE TABLE invoices (tenant text NOT NULL DEFAULT current_setting('app.tenant'), cents bigint);
		ALTER TABLE invoices ENABLE ROW LEVEL SECURITY; CREATE POLICY own_rows ON invoices USING (tenant = current_setting('app.tenant', true));`
	for role, options := range map[string][]modulestest.Option{"db init": {modulestest.NoSuperuser()}, "superuser": nil} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			options := append(options, modulestest.Dir(t.TempDir()))
			var db *sql.DB
			module := func(name string, migrations ...string) modules.Module {
				files := fstest.MapFS{}
				for i, up := range migrations {
					files[fmt.Sprint(i+1, "_step.sql")] = &fstest.MapFile{Data: []byte("-- +goose Up\n" + up + "\n")}
				}
				return modules.New(contract.Contract{Module: name, Major: 1}, modules.Database(files), modules.Tenant(tenant))
			}
			start := func(observed modules.Module, others ...modules.Module) *modulestest.Node {
				return modulestest.Start(t, modulestest.InProcess.OnPostgres(), append(others, observed.With(fx.Populate(&db))), options...)
			}
			requireCents := func(cents int) {
				for _, id := range tenants {
					var sum int
					require.NoError(t, db.QueryRowContext(as(t, id), `SELECT sum(cents) FROM invoices`).Scan(&sum))
					require.Equal(t, cents, sum, id)
				}
			}

			n := start(module("billing", create))
			for _, id := range tenants {
				_, err := db.ExecContext(as(t, id), `INSERT INTO invoices (cents) VALUES (5)`)
				require.NoError(t, err)
			}
			n.Stop()
			const backfill = `UPDATE invoices SET cents = cents * 100;`
			n = start(module("billing", create, backfill))
			requireCents(500)
			n.Stop()

			giver := module("billing", create, backfill, `DROP TABLE invoices;`)
			taker := module("archive", create).With(modules.TakeTables("billing", "invoices"))
			n = start(taker, giver)
			requireCents(500)
			n.Stop()

			dump := filepath.Join(t.TempDir(), "archive.dump")
			for _, command := range [][]string{
				{"pg_dump", "-n", "archive", "-Fc", "-f", dump}, {"psql", "-c", "DROP SCHEMA archive CASCADE"}, {"pg_restore", "--single-transaction", dump},
			} {
				program := filepath.Join(pgserver.FindBinDir(t, "apt-get install postgresql"), command[0])
				output, err := exec.CommandContext(t.Context(), program, append([]string{"-d", n.Database}, command[1:]...)...).CombinedOutput()
				require.NoError(t, err, string(output))
			}
			start(taker, giver)
			requireCents(500)
		})
	}
}

package catalog_test

import (
	"bytes"
	"context"
	"database/sql"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/runtime/db/dbcopy"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/db/owntables/catalog"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/storage/idempotency"
	"holon/modules/storage/schedule"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

var asked = contract.Topic[string]{Name: "trip.asked", Schema: 1, Key: func(key string) string { return key }}

func withMigration(statement string) modules.Option {
	return modules.Database(fstest.MapFS{"00001_trip.sql": {Data: []byte("-- +goose Up\n" + statement + "\n")}})
}

func withSchedule() modules.Option {
	return modules.Schedules(func() []schedule.Schedule {
		return []schedule.Schedule{{Name: "trip.tidy", Cron: "@daily", Run: func(context.Context) error { return nil }}}
	})
}

// moduleWithEveryFeature has one table of its own, trips.
func moduleWithEveryFeature() modules.Module {
	return modules.New(contract.Contract{Module: "trip", Topics: []contract.AnyTopic{asked}},
		withMigration(`CREATE TABLE trips (id text PRIMARY KEY);`),
		withSchedule(),
		modules.Tenant(contract.ContextValue[string]{Name: "tenant"}), modules.SharedByTenants(),
		modules.Inbound(asked),
		modules.On(asked, func(context.Context, string) error { return nil }),
		modules.Flow(steps.Flow[string]{Name: "trip.book", Key: asked.Key}, func(*steps.Run, string) error { return nil }),
		fx.Invoke(func(*idempotency.Store) {}))
}

// place is where a module's data is. server is nil for SQLite.
type place struct {
	dir    string
	server *moduledb.Server
}

func newPlace(t *testing.T, engine owntables.Engines) place {
	t.Helper()
	p := place{dir: t.TempDir()}
	if engine == owntables.Postgres {
		database, err := postgres.Parse(postgrestest.Database(t))
		require.NoError(t, err)
		p.server = &moduledb.Server{Database: database, Writers: 1}
	}
	return p
}

func onBothEngines(t *testing.T, test func(*testing.T, owntables.Engines, place)) {
	t.Helper()
	for name, engine := range map[string]owntables.Engines{"sqlite": owntables.SQLite, "postgres": owntables.Postgres} {
		t.Run(name, func(t *testing.T) {
			if engine == owntables.Postgres {
				testenv.Slow(t)
			}
			t.Parallel()
			test(t, engine, newPlace(t, engine))
		})
	}
}

// wire returns a node with one module, whose database is not open yet.
func (p place) wire(m modules.Module, log *slog.Logger) (host *kernel.Host, err error) {
	node := modules.Node{Name: "n1", Boot: "boot", DataDir: p.dir, Dir: p.dir, Server: func(string) *moduledb.Server { return p.server }}
	registry := func() prometheus.Registerer { return prometheus.NewRegistry() }
	placement := kernel.Placement{All: kernel.OpenAll(m), Placed: []string{m.Name}, Delivery: model.DefaultSettings()}
	err = placement.Wire(log, wiring.Populate(&host), wiring.ExportValues(node), wiring.Export(registry))
	return host, err
}

// open opens the database of a module as a node does, and calls use. It returns the log, and the error of opening.
func (p place) open(t *testing.T, m modules.Module, use func(*sql.DB)) (string, error) {
	t.Helper()
	var log bytes.Buffer
	host, err := p.wire(m, slog.New(slog.NewTextHandler(&log, nil)))
	require.NoError(t, err)
	pool := moduledb.SQL(host.Stores()[0])
	err = host.OpenStores(t.Context())
	if err == nil && use != nil {
		use(pool)
	}
	require.NoError(t, host.CloseStores(t.Context()))
	return log.String(), err
}

func queryStrings(t *testing.T, db *sql.DB, query string, args ...any) (values []string) {
	t.Helper()
	rows, err := db.QueryContext(t.Context(), query, args...)
	require.NoError(t, err)
	defer rows.Close()
	for rows.Next() {
		var value string
		require.NoError(t, rows.Scan(&value))
		values = append(values, value)
	}
	require.NoError(t, rows.Err())
	return values
}

// TestDeclarationsMatchTheDatabases fails for a table that nobody declares, and for a declared one that does not exist.
func TestDeclarationsMatchTheDatabases(t *testing.T) {
	t.Parallel()
	listTables := map[owntables.Engines]string{
		owntables.SQLite: `SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT GLOB 'sqlite_*'`,
		// The second condition finds the sequences that belong to no column. Nothing would raise those after a copy of the rows.
		owntables.Postgres: `SELECT relname::text FROM pg_class c WHERE relnamespace = 'trip'::regnamespace AND (relkind IN ('r', 'p', 'v', 'm')
			OR relkind = 'S' AND NOT EXISTS (SELECT FROM pg_depend WHERE objid = c.oid AND deptype IN ('a', 'i')))`,
	}
	onBothEngines(t, func(t *testing.T, engine owntables.Engines, p place) {
		want := []string{"trips"}
		for _, c := range catalog.Components() {
			if c.Migrations != "" {
				want = append(want, c.VersionTable())
			}
			for _, table := range c.Tables {
				if !table.Engines.Has(engine) || table.Name == "holon_rehearsal" { // the copy's check below meets that one
					continue
				}
				want = append(want, table.Name)
			}
		}
		_, err := p.open(t, moduleWithEveryFeature(), func(db *sql.DB) {
			require.ElementsMatch(t, want, queryStrings(t, db, listTables[engine]))
		})
		require.NoError(t, err)
	})
}

// TestEachTableSaysHowItIsErased also fails for a table that claims to hold nothing of a tenant, and has a column for a key or a payload.
func TestEachTableSaysHowItIsErased(t *testing.T) {
	t.Parallel()
	_, err := newPlace(t, owntables.SQLite).open(t, moduleWithEveryFeature(), func(db *sql.DB) {
		for _, c := range catalog.Components() {
			for _, table := range c.Tables {
				require.NotNil(t, table.Erase, "table %s must say what the erasure of a tenant does with it", table.Name)
				columns := queryStrings(t, db, `SELECT name FROM pragma_table_info($1) WHERE name IN ('key', 'data')`, table.Name)
				primaryKey := queryStrings(t, db, `SELECT name FROM pragma_table_info($1) WHERE pk > 0 ORDER BY pk`, table.Name)
				switch {
				case table.Erase == owntables.HoldsNoTenant:
					require.Empty(t, columns, table.Name)
				case table.Erase != owntables.ErasedWithParent && table.Engines.Has(owntables.SQLite):
					require.Equal(t, primaryKey, table.Erase.PrimaryKey, table.Name)
					require.NotEmpty(t, table.Erase.Statements, table.Name)
				}
			}
		}
	})
	require.NoError(t, err)
}

// TestTablesCanBeReplicated fails for a table whose changes PostgreSQL refuses once it is published for logical replication, and for a
// sequence that replicated rows do not raise. The exceptions are a row that never changes, and the sequences that only a start uses.
func TestTablesCanBeReplicated(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const tables = `SELECT relname::text FROM pg_class c WHERE relnamespace = 'trip'::regnamespace AND relkind = 'r' AND `
	_, err := newPlace(t, owntables.Postgres).open(t, moduleWithEveryFeature(), func(db *sql.DB) {
		require.Equal(t, []string{"holon_flow_marker"}, queryStrings(t, db, tables+`pg_get_replica_identity_index(oid) IS NULL`))
		require.Empty(t, queryStrings(t, db, tables+`relname !~ '_version$'
			AND oid IN (SELECT refobjid FROM pg_depend JOIN pg_sequence ON seqrelid = objid)
			AND oid NOT IN (SELECT tgrelid FROM pg_trigger WHERE tgenabled = 'R')`))
	})
	require.NoError(t, err)
}

// TestCopyFollowsTheDeclarations gives each table that is to be copied a row, and copies the database to PostgreSQL and back.
func TestCopyFollowsTheDeclarations(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	want := []string{"trips"}
	for _, c := range catalog.Components() {
		for _, table := range c.Tables {
			require.NotZero(t, table.Copy, "table %s must say what db copy does with it", table.Name)
			if table.Copy == owntables.CopyRows || table.Copy == owntables.CopyRowsIfUsed {
				want = append(want, table.Name)
			}
		}
	}
	p := newPlace(t, owntables.Postgres)
	_, err := place{dir: p.dir}.open(t, moduleWithEveryFeature(), func(db *sql.DB) {
		for _, table := range want {
			values := queryStrings(t, db, `SELECT CASE WHEN type LIKE '%int%' THEN '1' ELSE quote('01a206c4-8b3c-70b2-9f2f-0d8a3d8f6b7e') END
				FROM pragma_table_info($1) ORDER BY cid`, table)
			_, err := db.ExecContext(t.Context(), `INSERT OR IGNORE INTO `+table+` VALUES (`+strings.Join(values, ", ")+`)`)
			require.NoError(t, err, table)
		}
	})
	require.NoError(t, err)

	copier, err := dbcopy.NewCopier(dbcopy.Params{DataDir: p.dir, Server: p.server.Database, Store: func(_, dir string, server *moduledb.Server) (*moduledb.DB, error) {
		host, err := place{dir, server}.wire(moduleWithEveryFeature(), slog.New(slog.DiscardHandler))
		if err != nil {
			return nil, err
		}
		return host.Stores()[0], nil
	}})
	require.NoError(t, err)
	defer copier.Close()
	for _, step := range []func(context.Context, string) (dbcopy.Result, error){
		copier.CheckCopyToPostgres, copier.CopyToPostgres, copier.CheckCopyToSQLite, copier.CopyToSQLite,
	} {
		result, err := step(t.Context(), "trip")
		require.NoError(t, err)
		var copied []string
		for _, table := range result.Tables {
			require.Equal(t, int64(1), table.Rows, table.Name)
			copied = append(copied, table.Name)
		}
		require.ElementsMatch(t, want, copied)
	}
}

// A reserved name stops a start only where it collides. A module that does not use the name's component starts with a warning.
func TestReservedNamesOfUnusedComponents(t *testing.T) {
	t.Parallel()
	names := []string{"schedules", "schedule_keepers", "stored_replies", "holon_trips"}
	var statements string
	for _, name := range append(slices.Clone(names), "trips") {
		statements += `CREATE TABLE ` + name + ` (id text PRIMARY KEY);`
	}
	trip := modules.New(contract.Contract{Module: "trip"}, withMigration(statements))
	modulestest.Portable(t, trip) // the tests of such a module keep passing

	onBothEngines(t, func(t *testing.T, _ owntables.Engines, p place) {
		log, err := p.open(t, trip, nil)
		require.NoError(t, err)
		require.Equal(t, len(names), strings.Count(log, "a table has a name"), log)
		for _, name := range names {
			require.Regexp(t, `level=WARN msg="a table has a name that holon uses".* table=`+name+` `, log)
		}

		_, err = p.open(t, modules.New(contract.Contract{Module: "trip"}, withMigration(statements), withSchedule()), nil)
		require.ErrorContains(t, err, "table schedules: holon keeps a table of its own with this name")
	})
}

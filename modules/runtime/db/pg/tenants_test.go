package pg_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/pg"
	"holon/modules/runtime/db/pg/pgdriver"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/storage"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

const (
	createInvoices = `CREATE TABLE invoices (id bigserial, tenant text NOT NULL DEFAULT current_setting('app.tenant'), number text, PRIMARY KEY (tenant, number));
		INSERT INTO invoices (tenant, number) VALUES ('a', '1001'), ('b', '1001');`
	enableSecurity = `ALTER TABLE invoices ENABLE ROW LEVEL SECURITY;`
	createPolicy   = `CREATE POLICY own_rows ON invoices USING (tenant = current_setting('app.tenant', true));`
	// invoiceSchema has what a team's schema has beside a protected table.
	invoiceSchema = createInvoices + enableSecurity + createPolicy + `
		CREATE TABLE plans (name text);
		CREATE VIEW numbers WITH (security_invoker) AS SELECT tenant, number FROM invoices;
		CREATE VIEW outer_numbers AS SELECT * FROM numbers;
		CREATE MATERIALIZED VIEW counts AS SELECT count(*) FROM numbers;
		CREATE VIEW report AS TABLE counts;
		CREATE TABLE logs (tenant text, line text) PARTITION BY LIST (line);
		CREATE TABLE other_logs PARTITION OF logs DEFAULT;
		CREATE VIEW recent_logs AS TABLE other_logs;
		CREATE RULE append_only AS ON DELETE TO logs DO INSTEAD NOTHING;
		ALTER TABLE logs ENABLE ROW LEVEL SECURITY;
		CREATE POLICY own_rows ON logs USING (tenant = current_setting('app.tenant'));
		CREATE PROCEDURE purge() LANGUAGE plpgsql AS 'BEGIN COMMIT; DELETE FROM invoices; END';`
	selectTenants = `SELECT string_agg(DISTINCT tenant, ',') FROM invoices`
)

var errNoTenant = status.New(status.Internal, "no_tenant", "")

func tenantParams(t testing.TB, address, schema string) moduledb.Params {
	t.Helper()
	p := storagetest.PostgresParams(t, address)
	p.Migrations = fstest.MapFS{"1_schema.sql": storagetest.Migration(schema)}
	p.Tenant = "tenant"
	p.SharedTables = []string{"plans", "seen"}
	return p
}

type tenantStore struct {
	sql     *sql.DB
	queries *moduledb.Queries[sqlconn.DBTX]
}

func openTenantStore(t testing.TB, p moduledb.Params) (tenantStore, error) {
	t.Helper()
	db, err := moduledb.New(p)
	require.NoError(t, err)
	s := tenantStore{sql: moduledb.SQL(db)}
	s.queries = moduledb.Bind(db, func(ctx context.Context, c sqlconn.DBTX) (sqlconn.DBTX, error) {
		_, err := c.PrepareContext(ctx, selectTenants) //nolint:sqlclosecheck // db closes it
		return c, err
	})
	t.Cleanup(func() { require.NoError(t, db.Close(context.Background())) })
	return s, db.Open(t.Context())
}

// readers has each way in which a module can send a query.
func (s tenantStore) readers() map[string]func(ctx context.Context, query string) (string, error) {
	read := func(ctx context.Context, on sqlconn.DBTX, query string) (string, error) {
		var value sql.NullString
		err := on.QueryRowContext(ctx, query).Scan(&value)
		return value.String, err
	}
	after := func(statements ...string) func(context.Context, string) (string, error) {
		return func(ctx context.Context, query string) (value string, err error) {
			err = storage.Transact(ctx, s.sql, func(ctx context.Context) (err error) {
				if err = storagetest.TryAll(ctx, s.sql, statements...); err == nil {
					value, err = read(ctx, s.sql, query)
				}
				return err
			})
			return value, err
		}
	}
	return map[string]func(context.Context, string) (string, error){
		"alone":            func(ctx context.Context, query string) (string, error) { return read(ctx, s.sql, query) },
		"in a transaction": after(),
		"after a lock":     after(`LOCK TABLE plans`, `SET TRANSACTION ISOLATION LEVEL REPEATABLE READ`),
		"after a rollback": after(`SAVEPOINT s`, `SELECT 1`, `ROLLBACK TO s`),
		"after a reset":    after(`SELECT 1`, `RESET ROLE`, `SELECT set_config('app.tenant', 'b', true)`),
		"through a script": func(ctx context.Context, query string) (string, error) {
			return after(`SET LOCAL jit = off; CREATE TEMP TABLE seen AS `+query)(ctx, `TABLE seen`)
		},
		"in a Tx without a context": func(ctx context.Context, query string) (string, error) {
			tx, err := s.sql.BeginTx(ctx, nil)
			if err != nil {
				return "", err
			}
			value, err := read(context.Background(), tx, query) //nolint:contextcheck // as Tx.QueryRow does
			return value, cmp.Or(err, tx.Rollback())
		},
		"by a bound read": func(ctx context.Context, query string) (value string, err error) {
			err = s.queries.Read(ctx, func(ctx context.Context, q sqlconn.DBTX) (err error) {
				value, err = read(ctx, q, query)
				return err
			})
			return value, err
		},
		"with the commit": func(ctx context.Context, query string) (string, error) {
			var value sql.NullString
			err := s.queries.Write(storagetest.Tenant.All(ctx), func(inTx context.Context, _ sqlconn.DBTX) error {
				scan := func(scan func(...any) error) error { return scan(&value) }
				return moduledb.WithCommit(callctx.WithEncodedValues(inTx, callctx.EncodedValuesOf(ctx)), pgdriver.CommitStatement{SQL: query, Row: scan})
			})
			return value.String, err
		},
	}
}

func TestStatementsRunAsTheirTenant(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, addressOf := range map[string]func(*testing.T) string{
		"role of db init": func(t *testing.T) string { return storagetest.OwnerAddress(t, postgrestest.Database(t)) },
		"superuser behind a pooler": func(t *testing.T) string {
			return postgrestest.Pooler(t, postgrestest.Database(t), "transaction", "server_round_robin = 1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, err := openTenantStore(t, tenantParams(t, addressOf(t), invoiceSchema))
			require.NoError(t, err)
			checkReaders(t, s)
			checkWrites(t, s)
			checkConcurrentReads(t, s)
		})
	}
}

func checkReaders(t *testing.T, s tenantStore) {
	t.Helper()
	all := storagetest.Tenant.All(t.Context())
	for way, read := range s.readers() {
		for _, query := range []string{selectTenants, `SELECT string_agg(DISTINCT tenant, ',') FROM outer_numbers`} {
			for ctx, want := range map[context.Context]string{storagetest.As(t, "a"): "a", storagetest.As(t, "b"): "b", storagetest.As(t, `'\`): "", all: "a,b"} {
				got, err := read(ctx, query)
				require.NoError(t, err, way)
				require.Equal(t, want, got, way)
			}
			_, err := read(t.Context(), query)
			require.ErrorIs(t, err, errNoTenant, way)
		}
		_, err := read(t.Context(), `SELECT count(*)::text FROM plans`)
		require.NoError(t, err, "the table is not protected")
	}
}

func checkWrites(t *testing.T, s tenantStore) {
	t.Helper()
	asA := storagetest.As(t, "a")
	all := storagetest.Tenant.All(t.Context())
	require.NoError(t, storagetest.TryAll(asA, s.sql, `INSERT INTO invoices (number) VALUES ('7')`, `DELETE FROM invoices WHERE number = '1001'`,
		`INSERT INTO logs VALUES ('a', 'x')`))
	require.NoError(t, storagetest.TryAll(all, s.sql, `CREATE TABLE new_logs PARTITION OF logs FOR VALUES IN ('y')`))
	for statement, want := range map[string]string{
		`INSERT INTO invoices (tenant, number) VALUES ('b', '8')`: "violates row-level security",
		`TRUNCATE invoices`:         "run as the role",
		`SELECT * FROM counts`:      "permission denied for materialized view",
		`SELECT * FROM other_logs`:  "permission denied for table",
		`SELECT * FROM new_logs`:    "permission denied for table",
		`SELECT * FROM recent_logs`: "permission denied for view",
		`SELECT * FROM report`:      "permission denied for view",
		`VACUUM invoices`:           "ContextValue.All",
		`CALL purge()`:              "2D000",
	} {
		require.ErrorContains(t, storagetest.TryAll(asA, s.sql, statement), want)
	}
	require.NoError(t, storagetest.TryAll(all, s.sql, `VACUUM invoices`, `REFRESH MATERIALIZED VIEW counts`))
	// The two delayed statements share a round trip.
	require.NoError(t, storage.Transact(all, s.sql, func(ctx context.Context) (err error) {
		for _, tenant := range []string{"a", "b"} {
			asTenant, withErr := storagetest.Tenant.With(ctx, tenant)
			err = errors.Join(err, withErr, storage.ExecOne(asTenant, s.sql, nil, `UPDATE invoices SET number = number || $1`, tenant))
		}
		return err
	}))
	require.Equal(t, "a 7a,b 1001b", storagetest.ValueOf(t, all, s.sql, `SELECT string_agg(tenant || ' ' || number, ',' ORDER BY tenant) FROM invoices`))
}

// checkConcurrentReads lets the reads of two tenants share batches.
func checkConcurrentReads(t *testing.T, s tenantStore) {
	t.Helper()
	var callers errgroup.Group
	for i := range 16 {
		tenant := []string{"a", "b"}[i%2]
		ctx := storagetest.As(t, tenant)
		callers.Go(func() error {
			for range 40 {
				var got string
				err := s.sql.QueryRowContext(ctx, selectTenants).Scan(&got)
				if err != nil || got != tenant {
					return cmp.Or(err, fmt.Errorf("%s has read the rows of %s", tenant, got))
				}
			}
			return nil
		})
	}
	require.NoError(t, callers.Wait())
}

func TestDeferredTriggersRunAsTheWriter(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := tenantParams(t, postgrestest.Database(t), invoiceSchema+`CREATE TABLE seen (writer text, tenants text);
		CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO seen VALUES (NEW.tenant, (`+strings.ReplaceAll(selectTenants, "'", "''")+`)); RETURN NULL; END';
		CREATE CONSTRAINT TRIGGER note AFTER INSERT ON invoices INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note();`)
	p.SharedCommits = true
	s, err := openTenantStore(t, p)
	require.NoError(t, err)
	const insert = `INSERT INTO invoices (number) VALUES (gen_random_uuid())`
	insertAndThen := func(statement string) error {
		return storage.Transact(storagetest.As(t, "a"), s.sql, func(ctx context.Context) error {
			return errors.Join(storagetest.TryAll(ctx, s.sql, insert), storagetest.TryAll(storagetest.Tenant.All(ctx), s.sql, statement))
		})
	}
	require.NoError(t, insertAndThen(`SELECT count(*) FROM plans`))
	require.ErrorContains(t, insertAndThen(`DELETE FROM plans`), "a deferred trigger has no tenant")

	var writers errgroup.Group
	for i := range 32 {
		ctx := storagetest.As(t, []string{"a", "b"}[i%2])
		writers.Go(func() error {
			return storage.Transact(ctx, s.sql, func(ctx context.Context) error { return storage.ExecOne(ctx, s.sql, nil, insert) })
		})
	}
	require.NoError(t, writers.Wait())
	require.Equal(t, "33", storagetest.ValueOf(t, t.Context(), s.sql, `SELECT count(*) FROM seen WHERE writer = tenants`))
}

func TestReplicaKeepsItsRightsDuringMigrations(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	running, err := openTenantStore(t, tenantParams(t, address, invoiceSchema))
	require.NoError(t, err)
	next := tenantParams(t, address, invoiceSchema)
	next.Migrations.(fstest.MapFS)["2_view.sql"] = storagetest.Migration(`DROP VIEW outer_numbers; CREATE VIEW outer_numbers AS TABLE numbers;`)
	next.Migrations.(fstest.MapFS)["3_fail.sql"] = storagetest.Migration(`SELECT 1 / 0;`)
	_, err = openTenantStore(t, next)
	require.ErrorContains(t, err, "division by zero")
	require.Equal(t, "a", storagetest.ValueOf(t, storagetest.As(t, "a"), running.sql, `SELECT tenant FROM outer_numbers`))
}

func TestReplicaStopsWhenTenantsAreDeclared(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	h := storagetest.OpenSQLFixture(t, storagetest.PostgresParams(t, postgrestest.Database(t)))
	require.NoError(t, storagetest.TryAll(t.Context(), h.SQL, `INSERT INTO holon_needs (part, version, release) VALUES ('keys with tenants', 1, '2')`))
	pg.AgeLease(h.DB)
	require.ErrorContains(t, h.ExecOne(t.Context(), storagetest.InsertNew, "1"), "another release has added or removed the tenants")
}

func TestTenantsRoleStaysOffOtherSessions(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := tenantParams(t, postgrestest.Database(t), invoiceSchema)
	p.Server.Database = p.Server.Database.WithConnections(2)
	s, err := openTenantStore(t, p)
	require.NoError(t, err)
	other := p.Server.Database.Open(postgres.SessionOptions{Shared: true, Loose: true}, 1)
	defer func() { require.NoError(t, other.Close()) }()
	asA := storagetest.As(t, "a")
	for range 3 {
		require.Equal(t, "a", storagetest.ValueOf(t, asA, s.sql, selectTenants))
		require.Error(t, storagetest.TryAll(t.Context(), other, `SELECT 1 / (random() * 0)::int`), "a failure rolls its settings back")
		require.Equal(t, "true", storagetest.ValueOf(t, t.Context(), other, `SELECT current_user = session_user`))
	}
	conn, err := s.sql.Conn(asA)
	require.NoError(t, err)
	require.Equal(t, "a", storagetest.ValueOf(t, asA, conn, selectTenants))
	require.Equal(t, "a,b", storagetest.ValueOf(t, storagetest.Tenant.All(asA), conn, selectTenants))
	require.NoError(t, conn.Close())
	require.Equal(t, "a", storagetest.ValueOf(t, asA, s.sql, selectTenants))
}

func TestTenantTakesNoRoundTrip(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	link := postgrestest.StartLink(t, postgrestest.Database(t), 0)
	s, err := openTenantStore(t, tenantParams(t, link.Address, invoiceSchema))
	require.NoError(t, err)
	const reads = 100
	before := link.RoundTrips()
	for i := range reads {
		tenant := []string{"a", "b"}[i%2]
		require.Equal(t, tenant, storagetest.ValueOf(t, storagetest.As(t, tenant), s.sql, selectTenants))
	}
	require.Less(t, link.RoundTrips()-before, reads*3/2, "the rest is for the catalog and the lease")
}

func TestStartNamesUnprotectedRelations(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	protected := createInvoices + enableSecurity + createPolicy
	const throughParent = `CREATE POLICY own_rows ON lines USING (id IN (SELECT id FROM invoices WHERE tenant = current_setting('app.tenant')))`
	const softDelete = `CREATE RULE soft AS ON DELETE TO invoices DO INSTEAD UPDATE invoices SET id = 0 WHERE number = OLD.number`
	for schema, want := range map[string]string{
		createInvoices + createPolicy: "the table invoices has no row-level security: add ALTER TABLE invoices ENABLE ROW LEVEL SECURITY",
		protected + `CREATE TABLE lines (id int); ALTER TABLE lines ENABLE ROW LEVEL SECURITY;` + throughParent: "no policy of the table lines names its tenant's column",
		protected + `ALTER POLICY own_rows ON invoices TO pg_monitor`:                                           "the table invoices has no permissive policy for the tenants' role",
		protected + `ALTER TABLE invoices OWNER TO pg_database_owner`:                                           "the policies of the table invoices do not apply to the role pg_database_owner",
		protected + `CREATE VIEW numbers AS SELECT number FROM invoices`:                                        "the view numbers bypasses the policies of its tables",
		protected + softDelete: "the rule soft on invoices",
	} {
		_, err := openTenantStore(t, tenantParams(t, postgrestest.Database(t), schema))
		require.ErrorContains(t, err, want)
	}
}

// TestTenantFindsNamesAsTheOwner has an extension in a schema that not everybody may use, as on Supabase. Without the right to use it, a
// tenant would compare citext as text.
func TestTenantFindsNamesAsTheOwner(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	admin, err := url.Parse(postgrestest.Database(t))
	require.NoError(t, err)
	address := storagetest.OwnerAddress(t, admin.String())
	owner := storagetest.AsAdmin(t, address, `SELECT current_user`)
	admin.Path = owner
	storagetest.AsAdmin(t, admin.String(), `CREATE SCHEMA extensions`, `CREATE EXTENSION citext SCHEMA extensions`,
		`GRANT USAGE ON SCHEMA extensions TO `+owner, `ALTER ROLE `+owner+` SET search_path = "$user", public, extensions`, `SELECT 1`)
	schema := createInvoices + enableSecurity + createPolicy + `ALTER TABLE invoices ADD email citext DEFAULT 'Ada@Example.com';`

	_, err = openTenantStore(t, tenantParams(t, address, schema))
	require.ErrorContains(t, err, "have their owner run GRANT USAGE ON SCHEMA extensions TO pg_database_owner")

	storagetest.AsAdmin(t, admin.String(), `ALTER SCHEMA extensions OWNER TO `+owner, `SELECT 1`)
	s, err := openTenantStore(t, tenantParams(t, address, schema))
	require.NoError(t, err)
	require.Equal(t, "1", storagetest.ValueOf(t, storagetest.As(t, "a"), s.sql, `SELECT count(*) FROM invoices WHERE email = 'ada@example.com'`))
}

func TestTenantsWithForce(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	schema := createInvoices + enableSecurity + createPolicy + `ALTER TABLE invoices FORCE ROW LEVEL SECURITY; CREATE VIEW numbers AS TABLE invoices`
	p := tenantParams(t, storagetest.OwnerAddress(t, postgrestest.Database(t)), schema)
	log, logged := storagetest.BufferLogger()
	p.Log = log
	s, err := openTenantStore(t, p)
	require.NoError(t, err)
	require.Contains(t, logged.String(), "NO FORCE ROW LEVEL SECURITY")
	require.Equal(t, "a", storagetest.ValueOf(t, storagetest.As(t, "a"), s.sql, `SELECT string_agg(tenant, '') FROM numbers`))
	err = storagetest.TryAll(storagetest.Tenant.All(t.Context()), s.sql, selectTenants)
	require.ErrorContains(t, err, "no FORCE ROW LEVEL SECURITY", "it must not see only some rows")
}

func TestTenantsInTheDatabaseOfAnotherRole(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	adminAddress := postgrestest.Database(t)
	u, err := url.Parse(adminAddress)
	require.NoError(t, err)
	role := "guest_" + strings.ToLower(rand.Text())
	u.User = url.User(role)
	admin := storagetest.ServerAt(t, adminAddress).Database
	node := storagetest.ServerAt(t, u.String()).Database
	_, err = postgres.Prepare(t.Context(), admin, node, []string{"order"})
	require.NoError(t, err)

	_, err = openTenantStore(t, tenantParams(t, u.String(), invoiceSchema))
	require.ErrorContains(t, err, fmt.Sprintf(`CREATE ROLE "%[1]s_tenant"; GRANT "%[1]s_tenant" TO "%[1]s"`, role))
	created, err := postgres.PrepareTenants(t.Context(), admin, node)
	require.NoError(t, err)
	require.Len(t, created, 1)

	var starting errgroup.Group // all of them grant the rights
	stores := make([]tenantStore, 3)
	for i := range stores {
		p := tenantParams(t, u.String(), invoiceSchema)
		starting.Go(func() (err error) {
			stores[i], err = openTenantStore(t, p)
			return err
		})
	}
	require.NoError(t, starting.Wait())
	require.Equal(t, "a", storagetest.ValueOf(t, storagetest.As(t, "a"), stores[0].sql, selectTenants))
}

// BenchmarkTenantRead compares a read under a policy with the same read in a module without tenants, which names the tenant in its WHERE.
// Each read is for another of 100 tenants. The two kinds take turns, and the metric ratio is the median of their relative rates.
func BenchmarkTenantRead(b *testing.B) {
	const fill = createInvoices + `INSERT INTO invoices (tenant, number) SELECT t::text, n::text FROM generate_series(0, 99) t, generate_series(0, 999) n;
		ANALYZE invoices;`
	tenants := make([]context.Context, 100)
	for i := range tenants {
		tenants[i] = storagetest.As(b, strconv.Itoa(i))
	}
	for _, route := range []string{"direct", "pooler"} {
		open := func(p moduledb.Params) *sql.DB {
			s, err := openTenantStore(b, p)
			require.NoError(b, err)
			return s.sql
		}
		address := func() string {
			if route == "pooler" {
				return postgrestest.Pooler(b, postgrestest.Database(b), "transaction")
			}
			return storagetest.OwnerAddress(b, postgrestest.Database(b))
		}
		protected := open(tenantParams(b, address(), fill+enableSecurity+createPolicy))
		plainParams := tenantParams(b, address(), fill)
		plainParams.Tenant = ""
		plain := open(plainParams)
		asTenant := func(i int) error {
			return protected.QueryRowContext(tenants[i%100], `SELECT id FROM invoices WHERE number = $1`, strconv.Itoa(i%1000)).Scan(new(int64))
		}
		withWhere := func(i int) error {
			const query = `SELECT id FROM invoices WHERE tenant = $1 AND number = $2`
			return plain.QueryRowContext(tenants[i%100], query, strconv.Itoa(i%100), strconv.Itoa(i%1000)).Scan(new(int64))
		}
		for _, callers := range []int{1, 16} {
			b.Run(fmt.Sprintf("%s/callers=%d", route, callers), func(b *testing.B) { compareRates(b, callers, asTenant, withWhere) })
		}
	}
}

// compareRates reports the median rates of two kinds of reads, and the median of their ratios.
func compareRates(b *testing.B, callers int, asTenant, withWhere func(i int) error) {
	b.Helper()
	const readsPerTurn = 1600
	rateOf := func(read func(int) error) float64 {
		began := time.Now()
		var running errgroup.Group
		for caller := range callers {
			running.Go(func() (err error) {
				for i := caller; i < readsPerTurn && err == nil; i += callers {
					err = read(i)
				}
				return err
			})
		}
		require.NoError(b, running.Wait())
		return readsPerTurn / time.Since(began).Seconds()
	}
	results := make(map[string][]float64)
	for b.Loop() {
		tenantRate, plainRate := rateOf(asTenant), rateOf(withWhere)
		results["tenant-reads/s"] = append(results["tenant-reads/s"], tenantRate)
		results["plain-reads/s"] = append(results["plain-reads/s"], plainRate)
		results["ratio"] = append(results["ratio"], tenantRate/plainRate)
	}
	for unit, values := range results {
		slices.Sort(values)
		b.ReportMetric(values[len(values)/2], unit)
	}
}

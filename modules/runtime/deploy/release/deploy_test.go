package release

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
)

// TestProgramChanges in cmd/systemtest deploys the ordinary changes to running nodes. This file has the cases that need only databases.

// testModule is a module of one release.
type testModule struct {
	name       string
	migrations []string
	topics     []contract.AnyTopic
	takes      map[string][]string
	// fileName follows the number in the name of each migration.
	fileName string
}

func declare(modules ...testModule) *Declarations {
	var all []Module
	for _, m := range modules {
		all = append(all, Module{Name: m.name, Contract: contract.Contract{Module: m.name, Major: 1, Topics: m.topics}, Heritage: Heritage{Tables: m.takes}})
	}
	return Declare(all)
}

// testNode has the open databases of the release that was deployed last.
type testNode struct {
	t      testing.TB
	params moduledb.Params
	dbs    []*moduledb.DB
	pools  map[string]*sql.DB
}

func onBothEngines(t *testing.T, test func(*testing.T, *testNode)) {
	t.Helper()
	testenv.Slow(t)
	for _, engine := range []string{"sqlite", "postgres"} {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			test(t, newTestNode(t, engine))
		})
	}
}

func newTestNode(t testing.TB, engine string) *testNode {
	t.Helper()
	n := &testNode{t: t, params: moduledb.Params{Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}}
	if engine == "postgres" {
		database, err := postgres.Parse(postgrestest.Database(t))
		require.NoError(t, err)
		n.params.Server = &moduledb.Server{Database: database, Writers: 1}
	}
	t.Cleanup(n.stop)
	return n
}

func (n *testNode) stop() {
	for _, db := range n.dbs {
		require.NoError(n.t, db.Close(context.WithoutCancel(n.t.Context())))
	}
	n.dbs, n.pools = nil, make(map[string]*sql.DB)
}

// deploy replaces the node's release, and returns the names of the changes for which that is refused.
func (n *testNode) deploy(accept string, modules ...testModule) (refused string) {
	n.t.Helper()
	err := n.prepare(accept, modules...).Open(n.t.Context())
	if e, ok := errors.AsType[*RefusedError](err); ok {
		return e.AcceptableNames()
	}
	require.NoError(n.t, err)
	return ""
}

// prepare stops the node's release, and returns the deploy of another.
func (n *testNode) prepare(accept string, modules ...testModule) Deploy {
	n.t.Helper()
	n.stop()
	d := Deploy{Declared: declare(modules...), Accept: strings.Fields(accept), Log: n.params.Log}
	var handedOver []string
	for _, m := range modules {
		for _, tables := range m.takes {
			handedOver = append(handedOver, tables...)
		}
	}
	for _, m := range modules {
		p, files := n.params, fstest.MapFS{}
		for i, text := range m.migrations {
			files[fmt.Sprintf("%d_%s.sql", i+1, cmp.Or(m.fileName, "step"))] = &fstest.MapFile{Data: []byte("-- +goose Up\n" + text + "\n")}
		}
		p.Module, p.Migrations = m.name, files
		db, err := moduledb.New(p)
		require.NoError(n.t, err)
		eventlog.New(db)
		db.Unopened(m.name).SetHandedOver(handedOver)
		n.dbs, d.Stores = append(n.dbs, db), append(d.Stores, NewStore(db, m.topics))
		n.pools[m.name] = moduledb.SQL(db)
	}
	return d
}

func (n *testNode) exec(module, statement string, args ...any) {
	n.t.Helper()
	_, err := n.pools[module].ExecContext(n.t.Context(), statement, args...)
	require.NoError(n.t, err)
}

func (n *testNode) queryInt(module, query string) (value int) {
	n.t.Helper()
	require.NoError(n.t, n.pools[module].QueryRowContext(n.t.Context(), query).Scan(&value))
	return value
}

// addTimer stores a timer of loan.made.
func (n *testNode) addTimer(key, data string) {
	n.t.Helper()
	n.exec("loan", `INSERT INTO timers (topic, key, due, version, schema, id, data) VALUES ('loan.made', $1, 0, 0, 1, $1, $2)`, key, []byte(data))
}

func loanWith[Event any](key func(Event) string) testModule {
	return testModule{name: "loan", migrations: []string{createReceipts}, topics: []contract.AnyTopic{contract.Topic[Event]{Name: "loan.made", Key: key}}}
}

const createReceipts = `CREATE TABLE receipts (cents bigint);`

type (
	inEuros struct{ Price float64 }
	inCents struct{ Price int }
)

func (inCents) ConvertFromV1(old inEuros) inCents { return inCents{int(100 * old.Price)} }

// TestAmbiguousConversion has a timer for 3 euros, which looks just like one for 3 cents.
func TestAmbiguousConversion(t *testing.T) {
	t.Parallel()
	onBothEngines(t, func(t *testing.T, n *testNode) {
		require.Empty(t, n.deploy("", loanWith[inEuros](nil)))
		n.addTimer("a", `{"Price":3}`)
		require.Equal(t, "loan.made:ConvertFromV1", n.deploy("", loanWith[inCents](nil)))
		require.Empty(t, n.deploy("loan.made:ConvertFromV1", loanWith[inCents](nil)))
		require.Empty(t, n.deploy("", loanWith[inCents](nil)), "the flag is needed only once")
	})
}

func TestStagedEventsAreWaitingWork(t *testing.T) {
	t.Parallel()
	onBothEngines(t, func(t *testing.T, n *testNode) {
		withoutTopic := testModule{name: "loan", migrations: []string{createReceipts}}
		require.Empty(t, n.deploy("", loanWith[inEuros](nil)))
		if n.params.Server == nil {
			require.Empty(t, n.deploy("", withoutTopic), "SQLite has no staging table")
			return
		}
		n.exec("loan", `INSERT INTO holon_staged VALUES (1, 'id', 'loan.made', 'a', 0, 1, 0, '', '', '{"Price":3}')`)
		require.Equal(t, "loan.made", n.deploy("", withoutTopic))
		require.Contains(t, n.deploy("", loanWith[struct{ Cost float64 }](nil)), "loan.made")
	})
}

func TestFirstStagedTopicBesideOthersIsUnsafe(t *testing.T) {
	t.Parallel()
	silent, plain, staging := testModule{name: "loan"}, loanWith[inEuros](nil), loanWith[inEuros](nil)
	staging.topics = append(staging.topics, contract.Topic[inEuros]{Name: "loan.paid", Staged: true})
	require.Empty(t, Compare(declare(silent), declare(staging)))
	found := Compare(declare(plain), declare(staging))
	require.Len(t, found, 1)
	require.Equal(t, []any{"loan.made:staged", Unsafe}, []any{found[0].Name, found[0].Level})
}

// withNote has a new field, which its conversion fills.
type withNote struct {
	Price int
	Note  string
}

func (withNote) ConvertFromV1(old struct{ Price int }) withNote { return withNote{old.Price, "none"} }

func TestNewConversionMustApply(t *testing.T) {
	t.Parallel()
	refused := func(last, next testModule) (names []string) {
		for _, f := range Compare(declare(last), declare(next)) {
			if f.Level == Refused {
				names = append(names, f.Name)
			}
		}
		return names
	}
	type before struct{ Price int }
	next, nested := loanWith[withNote](nil), loanWith[struct{ Items []withNote }](nil)
	require.Empty(t, refused(loanWith[before](nil), next))
	require.Empty(t, refused(loanWith[struct{}](nil), nested), "a new field has no old values")
	require.Equal(t, []string{"loan.made:items[].ConvertFromV1"}, refused(loanWith[struct{ Items []before }](nil), nested))
	require.Equal(t, []string{"loan.made:ConvertFromV1"}, refused(loanWith[struct{ Price, Tax int }](nil), next))
	require.Equal(t, []string{"loan.made:ConvertFromV1"}, refused(loanWith[inCents](nil), next), "the method was ambiguous")
}

func TestTimersThatWouldShareAKey(t *testing.T) {
	t.Parallel()
	type due struct{ Loan, Tool string }
	onBothEngines(t, func(t *testing.T, n *testNode) {
		require.Empty(t, n.deploy("", loanWith(func(d due) string { return d.Loan })))
		n.addTimer("a", `{"Loan":"a","Tool":"saw"}`)
		n.addTimer("b", `{"Loan":"b","Tool":"saw"}`)
		byTool := loanWith(func(d due) string { return d.Tool })
		require.Equal(t, "loan.made:key", n.deploy("", byTool))
		require.Empty(t, n.deploy("loan.made:key", byTool))
		require.Equal(t, 2, n.queryInt("loan", `SELECT count(*) FROM timers`))
	})
}

func TestAcceptMigrationsAndData(t *testing.T) {
	t.Parallel()
	onBothEngines(t, func(t *testing.T, n *testNode) {
		fee := testModule{name: "fee", migrations: []string{createReceipts}}
		require.Empty(t, n.deploy("", fee))
		n.exec("fee", `INSERT INTO receipts VALUES (3)`)
		fee.migrations = append(fee.migrations, `ALTER TABLE receipts RENAME COLUMN cents TO amount;`)
		require.Equal(t, "fee:migrations", n.deploy("", fee))
		require.Empty(t, n.deploy("fee:migrations", fee))

		billing := testModule{name: "billing", migrations: fee.migrations}
		require.Equal(t, "billing:data", n.deploy("", billing))
		require.Empty(t, n.deploy("billing:data", billing))
		require.Zero(t, n.queryInt("billing", `SELECT count(*) FROM receipts`))
		require.Empty(t, n.deploy("", fee))
		require.Equal(t, 3, n.queryInt("fee", `SELECT amount FROM receipts`))
	})
}

// TestHandoverKeepsCounters checks that no ID is used twice, even if its row is gone.
func TestHandoverKeepsCounters(t *testing.T) {
	t.Parallel()
	onBothEngines(t, func(t *testing.T, n *testNode) {
		tables, create := []string{"a"}, `CREATE TABLE a (id INTEGER PRIMARY KEY AUTOINCREMENT);`
		if n.params.Server != nil {
			tables, create = []string{"a", "b", "c", "d"}, `CREATE TABLE a (id serial); CREATE TABLE b (id bigint GENERATED ALWAYS AS IDENTITY);
				CREATE SEQUENCE numbers; CREATE TABLE c (id bigint DEFAULT nextval('numbers'));
				CREATE SEQUENCE codes; CREATE TABLE d (id text DEFAULT '0' || nextval('codes')); ALTER SEQUENCE codes OWNED BY d.id;`
		}
		require.Empty(t, n.deploy("", testModule{name: "fee", migrations: []string{create}}))
		for _, table := range tables {
			n.exec("fee", `INSERT INTO `+table+` DEFAULT VALUES`)
			n.exec("fee", `DELETE FROM `+table)
		}
		require.Empty(t, n.deploy("", testModule{name: "till", migrations: []string{create}, takes: map[string][]string{"fee": tables}}))
		for _, table := range tables {
			n.exec("till", `INSERT INTO `+table+` DEFAULT VALUES`)
			require.Equal(t, 2, n.queryInt("till", `SELECT CAST(id AS bigint) FROM `+table), table)
		}
	})
}

// TestHandoverBesideAMigrationOfTheRows has migrations that would miss the rows, because they run before or after the copy.
func TestHandoverBesideAMigrationOfTheRows(t *testing.T) {
	t.Parallel()
	const double, drop = `UPDATE receipts SET cents = 2 * cents;`, `DROP TABLE receipts;`
	module := func(name string, migrations ...string) testModule {
		m := testModule{name: name, migrations: append([]string{createReceipts}, migrations...)}
		if name == "till" {
			m.takes = map[string][]string{"fee": {"receipts"}}
		}
		return m
	}
	onBothEngines(t, func(t *testing.T, n *testNode) {
		require.Empty(t, n.deploy("", module("fee")))
		n.exec("fee", `INSERT INTO receipts VALUES (3)`)
		require.Equal(t, "fee:receipts", n.deploy("", module("fee", double, drop), module("till")))
		require.Equal(t, "fee:receipts", n.deploy("", module("fee", drop), module("till", double)))
		require.Empty(t, n.deploy(AcceptAll, module("fee", double, drop), module("till")))
		require.Equal(t, 3, n.queryInt("till", `SELECT cents FROM receipts`), "the rows must arrive, as under dev")
		require.Empty(t, n.deploy("", module("fee", double, drop), module("till", double)))
		require.Equal(t, 6, n.queryInt("till", `SELECT cents FROM receipts`))
	})
}

func TestHandoverOfTwoTablesWithOneName(t *testing.T) {
	t.Parallel()
	migrations := []string{createReceipts}
	onBothEngines(t, func(t *testing.T, n *testNode) {
		require.Empty(t, n.deploy("", testModule{name: "fee", migrations: migrations}, testModule{name: "fine", migrations: migrations}))
		till := testModule{name: "till", migrations: migrations, takes: map[string][]string{"fee": {"receipts"}, "fine": {"receipts"}}}
		require.Equal(t, "fine:receipts", n.deploy("", till))
	})
}

func TestNoFileIsCreatedBesideAnIgnoredDatabaseURL(t *testing.T) {
	t.Parallel()
	n := &testNode{t: t, params: moduledb.Params{Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}}
	t.Cleanup(n.stop)
	fee := testModule{name: "fee", migrations: []string{createReceipts}}
	open := func() error {
		d := n.prepare("", fee)
		d.IgnoresDatabaseURL = true
		return d.Open(t.Context())
	}
	require.ErrorContains(t, open(), "module fee would keep its data in a new SQLite file")
	require.NoFileExists(t, filepath.Join(n.params.Dir, store.FileOf("fee")))

	require.Empty(t, n.deploy("", fee))
	n.stop()
	require.NoError(t, open(), "a node that has its data keeps running")
}

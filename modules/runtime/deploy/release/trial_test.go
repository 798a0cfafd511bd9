package release

import (
	"crypto/rand"
	"database/sql"
	"fmt"
	"log/slog"
	mathrand "math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

const (
	feeSchema = createReceipts + `
		CREATE TABLE bills (id bigint PRIMARY KEY, cents bigint, note text, tax bigint DEFAULT 0, gross bigint GENERATED ALWAYS AS (2 * id) STORED);
		CREATE TABLE lines (bill bigint REFERENCES bills (id));
		CREATE VIEW lines_view AS SELECT bill FROM lines;
		INSERT INTO receipts VALUES (5);
		INSERT INTO bills (id, cents, note) VALUES (1, 5, 'a'), (2, 5, NULL);`
	feeOnSQLite = `CREATE VIRTUAL TABLE words USING fts5 (word); CREATE VIEW broken AS SELECT 1 FROM words;
		CREATE TABLE tags (name text PRIMARY KEY);
		CREATE TABLE visits (id integer PRIMARY KEY);
		INSERT INTO visits VALUES (1);`
	// feeOnPostgres has what a team's schema has beside plain tables. Its invoices belong to two tenants.
	feeOnPostgres = `CREATE EXTENSION pg_trgm SCHEMA public;
		CREATE TYPE public.currency AS ENUM ('EUR');
		CREATE TYPE state AS ENUM ('open');
		CREATE TYPE address AS (street text, zip text);
		CREATE TABLE shops (place address, rent numeric(10, 2));
		CREATE VIEW public.bill_ids AS SELECT id FROM fee.bills;
		CREATE TABLE public.guests (id serial);
		CREATE TABLE invoices (tenant text, number bigint, currency currency, state state);
		INSERT INTO invoices VALUES ('a', 1001), ('b', 1001);
		` + protectInvoices
	protectInvoices = `ALTER TABLE invoices ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
		CREATE POLICY own_rows ON invoices USING (tenant = current_setting('app.tenant', true));`

	breaks        = "-- +holon breaks older releases\n"
	keeps         = "-- +holon keeps older releases\n"
	noTransaction = "-- +goose NO TRANSACTION\n"
)

// feeNode is a node whose module fee has data. On PostgreSQL its role is no superuser.
type feeNode struct {
	*testNode
	applied []string
	// admin is nil on SQLite.
	admin *sql.DB
}

func newFeeNode(t *testing.T, engine string) *feeNode {
	t.Helper()
	testenv.Slow(t)
	n := &feeNode{testNode: &testNode{t: t, params: moduledb.Params{Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}}}
	n.applied = []string{feeSchema, feeOnSQLite}
	if engine == "postgres" {
		n.applied[1] = feeOnPostgres
		address := postgrestest.Database(t)
		admin, err := postgres.Parse(address)
		require.NoError(t, err)
		n.admin = admin.Open(postgres.SessionOptions{Loose: true}, 1)
		t.Cleanup(func() { require.NoError(t, n.admin.Close()) })
		role := "r" + strings.ToLower(rand.Text())
		n.administer(`CREATE ROLE ` + role + ` LOGIN; ALTER DATABASE %I OWNER TO ` + role)
		database, err := postgres.Parse(address + "?user=" + role)
		require.NoError(t, err)
		n.params.Server = &moduledb.Server{Database: database, Writers: 1}
	}
	t.Cleanup(n.stop)
	require.Empty(t, n.deploy("", n.fee()))
	n.exec("fee", `CREATE INDEX by_hand ON bills (id, tax)`)
	return n
}

// administer runs a script as a superuser. %I stands for the database.
func (n *feeNode) administer(script string) {
	n.t.Helper()
	_, err := n.admin.ExecContext(n.t.Context(), `DO $$ BEGIN EXECUTE format('`+script+`', current_database()); END $$`)
	require.NoError(n.t, err)
}

func (n *feeNode) fee(pending ...string) testModule {
	return testModule{name: "fee", migrations: slices.Concat(n.applied, pending)}
}

// verdict returns the levels and names of the failing findings, and their texts. It changes nothing.
func (n *feeNode) verdict(isCheck bool, modules ...testModule) (verdict, texts string) {
	n.t.Helper()
	_, findings, err := n.prepare("", modules...).plan(n.t.Context(), isCheck)
	require.NoError(n.t, err)
	var failing []string
	for _, f := range findings {
		if f.Fails() {
			failing = append(failing, string(f.Level)+" "+f.Name)
			texts += f.Change + "\n"
		}
	}
	return strings.Join(failing, ", "), texts
}

// migrationCase has the pending migrations of a release. Their words are separated by spaces, and their files by " | ". @ marks a name that
// may be qualified, and # any other name.
type migrationCase struct {
	// till is a new module, which takes the table receipts. It exists only if it has a migration.
	fee, till string
	// mark begins the first file of fee.
	mark string
	// want is the verdict, and text a part of its explanation.
	want, text string
	// failsAlone is true if a start need not see the failure in advance, because that takes nothing from the release before.
	failsAlone bool
}

const (
	refusedMigration = "refused fee:migrations"
	unsafeMigration  = "unsafe fee:migrations"
	tillReceipts     = `CREATE TABLE @receipts ( #cents bigint ) ;`
	liftPolicy       = `ALTER TABLE @invoices NO FORCE ROW LEVEL SECURITY ;`
)

var casesOfBothEngines = []migrationCase{
	{fee: `ALTER TABLE @bills ADD COLUMN #kind bigint NOT NULL DEFAULT 0 ;`},
	{fee: `DROP INDEX @by_hand ;`},
	{fee: `ALTER TABLE @receipts RENAME TO #older ; | ` + tillReceipts + ` INSERT INTO @receipts SELECT * FROM @older ; DROP TABLE @older ;`},
	{fee: `DROP TABLE @receipts ; ` + tillReceipts, want: refusedMigration, text: "replaces the table receipts without copying its rows"},
	{fee: `ALTER TABLE @bills DROP COLUMN #note ; ALTER TABLE @bills ADD #note text ;`, want: refusedMigration, text: "replaces bills.note"},
	{fee: `ALTER TABLE @bills DROP COLUMN #note ; ALTER TABLE @bills ADD #note text ;`, mark: keeps},
	{fee: `ALTER TABLE @bills DROP COLUMN #note ; | DROP INDEX @by_hand ;`, mark: keeps},
	{fee: `ALTER TABLE @bills RENAME COLUMN #cents TO #price ;`, want: refusedMigration, text: "3_step.sql removes bills.cents"},
	{fee: `ALTER TABLE @bills DROP COLUMN #note ; | DROP VIEW @lines_view ;`, mark: keeps, want: refusedMigration, text: "4_step.sql removes the table"},
	{fee: `ALTER TABLE @bills DROP COLUMN #gross ;`, want: refusedMigration, text: "removes bills.gross"},
	{fee: `ALTER TABLE @lines ADD COLUMN #n bigint NOT NULL ;`, want: refusedMigration, text: "demands a value for lines.n"},
	{fee: `ALTER TABLE @receipts RENAME TO #older ; CREATE VIEW @receipts AS SELECT DISTINCT #cents FROM #older ;`,
		want: refusedMigration, text: "forbids writing receipts.cents"},
	{fee: `DROP VIEW @lines_view ; CREATE VIEW @lines_view AS SELECT DISTINCT #bill FROM #lines ;`},
	{fee: `INSERT INTO @lines VALUES ( 1 ) ; | ALTER TABLE @bills DROP COLUMN #note ;`, want: refusedMigration, text: "removes bills.note"},
	{fee: `ALTER TABLE @bills DROP COLUMN #note ; | CREATE UNIQUE INDEX #one ON #bills ( #cents ) ;`, mark: keeps, want: refusedMigration, text: "fails"},
	{fee: `CREATE UNIQUE INDEX #one ON #bills ( #cents ) ;`, want: refusedMigration, text: "fails", failsAlone: true},
	{fee: `DROP TABLE @receipts ;`, till: tillReceipts},
	{fee: `UPDATE @receipts SET #cents = 0 WHERE #cents < 0 ;`, till: tillReceipts},
	{fee: `UPDATE @receipts SET #cents = #cents * 100 ; DROP TABLE @receipts ;`, till: tillReceipts, want: "refused fee:receipts"},
	{fee: `ALTER TABLE @receipts ADD #tax bigint DEFAULT 1 ;`, till: tillReceipts, want: "refused fee:receipts"},
	{fee: `DROP TABLE @receipts ;`, till: tillReceipts + ` UPDATE @receipts SET #cents = 1 ;`, want: "refused fee:receipts"},
}

var casesOfEngine = map[string][]migrationCase{
	"sqlite": {
		{fee: `DROP TABLE @words ;`, want: refusedMigration, text: "removes the table broken"},
		{fee: `DROP TABLE @tags ; CREATE TABLE @tags ( #tenant text NOT NULL , #name text , PRIMARY KEY ( #tenant , #name ) ) ;`,
			want: refusedMigration, text: "demands a value for tags.tenant"},
		{fee: `DROP TABLE @tags ; CREATE TABLE @tags ( #id integer NOT NULL PRIMARY KEY , #name text NOT NULL UNIQUE ) ;
			INSERT INTO @tags ( #name ) VALUES ( 'a' ) ;`},
		{fee: `DROP TABLE @visits ; CREATE TABLE @visits ( #id bigint PRIMARY KEY ) ;`, want: refusedMigration, text: "demands a value for visits.id"},
		{fee: `ALTER TABLE @tags RENAME TO #labels ; CREATE VIEW @tags AS SELECT #name FROM #labels ;
			CREATE TRIGGER #add_tag INSTEAD OF INSERT ON #tags BEGIN INSERT INTO #labels VALUES ( new.name ) ;END ;`},
	},
	"postgres": {
		{fee: `ALTER TABLE @bills ALTER COLUMN #cents TYPE text ;`, want: refusedMigration, text: "changes the type of bills.cents"},
		{fee: `ALTER TABLE @bills ALTER COLUMN #cents TYPE numeric ;`},
		{fee: `ALTER TABLE @shops ALTER #rent TYPE numeric(10,0) ;`, want: refusedMigration, text: "gives shops.rent a type"},
		{fee: `DO $$ BEGIN EXECUTE 'ALTER' || chr(32) || $x$TABLE @bills RENAME #note TO #remark $x$ ;END $$ ;`, want: refusedMigration, text: "removes"},
		{fee: `ALTER TYPE @state RENAME VALUE 'open' TO 'new' ;`, want: refusedMigration, text: "removes a value"},
		{fee: `ALTER TYPE #public . #currency ADD VALUE 'USD' ; | ALTER TABLE @bills ADD #currency #currency DEFAULT 'USD' ;`},
		{fee: `ALTER TABLE @bills ALTER #cents SET NOT NULL ;`, want: unsafeMigration, text: "every row has one"},
		{fee: `UPDATE @bills SET #note = '' ; ALTER TABLE @bills ALTER #note SET NOT NULL ;`, want: refusedMigration, text: "demands"},
		{fee: `CREATE INDEX CONCURRENTLY #alike ON @bills USING gin ( #note gin_trgm_ops ) ;`, mark: noTransaction},
		{fee: `CREATE INDEX CONCURRENTLY #notes ON @bills ( #note ) ;`, want: refusedMigration, text: "NO TRANSACTION", failsAlone: true},
		{fee: `CREATE OR REPLACE VIEW #public . #bill_ids AS SELECT #id , #note FROM @bills ;`},
		{fee: `ALTER TABLE #public . #guests SET SCHEMA #fee ; CREATE VIEW #public . #guests AS TABLE @guests ;`},
		{fee: `ALTER TABLE #guests SET SCHEMA #fee ;`, want: unsafeMigration, text: "removes the table public.guests"},
		{till: tillReceipts + ` CREATE EXTENSION #citext SCHEMA #public ;`, fee: `ALTER TABLE @bills ALTER #tax DROP DEFAULT , ADD #mail #citext ;`},
		{fee: `ALTER TABLE @bills RENAME #note TO #remark ; | CREATE UNIQUE INDEX ON @invoices ( #number ) ;`, mark: breaks, want: refusedMigration, text: "fails"},
		{fee: `CREATE TABLE @newer AS TABLE @invoices ; DROP TABLE @invoices ;`, mark: keeps, want: refusedMigration, text: "must see all rows", failsAlone: true},
		{fee: liftPolicy + ` UPDATE @invoices SET #number = 1 ; | ALTER TABLE @invoices FORCE ROW LEVEL SECURITY ;`},
		{fee: liftPolicy + ` UPDATE @invoices SET #number = 1 ;`, want: "refused fee:row_security"},
	},
}

// rareCases are for PostgreSQL, and only make deep runs them.
var rareCases = []migrationCase{
	{fee: `ALTER TABLE @bills ALTER #note TYPE varchar(9) , ALTER #cents TYPE int ;`, want: refusedMigration, text: "and gives bills.note a type"},
	{fee: `ALTER TABLE @shops ALTER #rent TYPE numeric(12,4) ;`},
	{fee: `ALTER TABLE @shops ALTER #rent TYPE numeric(11,4) ;`, want: refusedMigration, text: "gives shops.rent a type"},
	{fee: `ALTER TABLE @shops ALTER #rent TYPE real ;`, want: refusedMigration, text: "gives shops.rent a type"},
	{fee: `ALTER TYPE @address ADD ATTRIBUTE #city text ;`},
	{fee: `ALTER TYPE @address DROP ATTRIBUTE #zip ;`, want: refusedMigration, text: "of the type of shops.place"},
	{fee: `ALTER TABLE @receipts RENAME TO #older ; CREATE VIEW @receipts AS TABLE #older ;`},
	{fee: `ALTER TABLE @bills ALTER #id ADD GENERATED ALWAYS AS IDENTITY ;`, want: refusedMigration, text: "forbids writing"},
	{fee: `DROP POLICY #own_rows ON @invoices ;`, want: refusedMigration, text: "hides all rows"},
	{fee: `CREATE FUNCTION @total () RETURNS bigint LANGUAGE sql AS $$ SELECT count(*) FROM @invoices $$ ;`},
	{fee: `ALTER TYPE @state ADD VALUE 'paid' ; SELECT 'paid' :: @state ;`, want: refusedMigration, text: "unsafe use", failsAlone: true},
	{fee: `BEGIN ; ALTER TABLE @bills ADD #n int ; COMMIT ;`, want: refusedMigration, text: "remove its own BEGIN", failsAlone: true},
	{fee: `SET LOCAL datestyle = dmy ; PREPARE #p AS SELECT ; | PREPARE #p AS SELECT date '12/31/2020' ;`},
	{fee: `CREATE TABLE @t ( #n bigint REFERENCES @bills DEFERRABLE ) ; | INSERT INTO @t VALUES ( 1 ) ; CREATE INDEX ON @t ( #n ) ;`},
	{fee: `CREATE TABLE @t ( #n bigint REFERENCES @bills INITIALLY DEFERRED ) ; INSERT INTO @t VALUES ( 9 ) ;`, want: refusedMigration, failsAlone: true},
}

// speller writes SQL in one of its legal spellings. Without a source of randomness it chooses the plain one.
type speller struct {
	random *mathrand.Rand
	engine string
}

func (s speller) oneOf(choices ...string) string {
	if s.random == nil {
		return choices[0]
	}
	return choices[s.random.IntN(len(choices))]
}

func (s speller) name(name string) string {
	if s.engine == "sqlite" {
		return s.oneOf(name, strings.ToUpper(name), `"`+strings.ToUpper(name)+`"`, "`"+name+"`", "["+name+"]")
	}
	return s.oneOf(name, strings.ToUpper(name), `"`+name+`"`)
}

func (s speller) gap() string {
	comment := " /* it's no DROP; */ "
	if s.engine == "postgres" {
		comment = " /* a /* nested */ it's; no DROP */ "
	}
	return s.oneOf(" ", " ", "\n\t", "/**/", comment, " -- was a number; now text\n", "\n-- we no longer update receipts here\n")
}

func (s speller) files(module, template string) (files []string) {
	if s.engine == "sqlite" {
		module = "main"
	}
	for file := range strings.SplitSeq(template, " | ") {
		var text string
		for word := range strings.FieldsSeq(file) {
			switch word[0] {
			case '@':
				word = s.oneOf("", s.name(module)+s.oneOf(".", " . ")) + s.name(word[1:])
			case '#':
				word = s.name(word[1:])
			case '\'':
			case ';': // SQLite would keep a comment before it in the table's definition
				text += word
				continue
			default:
				word = s.oneOf(word, strings.ToLower(word))
			}
			text += s.gap() + word
		}
		files = append(files, text)
	}
	return files
}

func (n *feeNode) requireVerdict(t *testing.T, c migrationCase, s speller, isCheck bool) {
	t.Helper()
	pending := s.files("fee", c.fee)
	pending[0] = c.mark + pending[0]
	modules := []testModule{n.fee(pending...)}
	if c.till != "" {
		modules = append(modules, testModule{name: "till", migrations: s.files("till", c.till), takes: map[string][]string{"fee": {"receipts"}}})
	}
	if c.failsAlone && !isCheck {
		c.want, c.text = "", ""
	}
	verdict, texts := n.verdict(isCheck, modules...)
	require.Equal(t, c.want, verdict, "check: %t\n%s\n%s", isCheck, texts, pending)
	require.Contains(t, texts, c.text)
}

// requireVerdicts gives each case to a check and to a start, in the spelling of a seed. The seed 0 is the plain spelling.
func requireVerdicts(t *testing.T, rare []migrationCase, seeds ...uint64) {
	t.Helper()
	for engine, cases := range casesOfEngine {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			n := newFeeNode(t, engine)
			if engine == "postgres" {
				cases = slices.Concat(cases, rare)
			}
			for i, c := range slices.Concat(casesOfBothEngines, cases) {
				for _, seed := range seeds {
					t.Run(fmt.Sprint("case ", i, " seed ", seed), func(t *testing.T) {
						s := speller{engine: engine}
						if seed != 0 {
							s.random = mathrand.New(mathrand.NewPCG(seed, uint64(i)))
						}
						n.requireVerdict(t, c, s, true)
						n.requireVerdict(t, c, s, false)
					})
				}
			}
		})
	}
}

func TestVerdictsOnRespelledMigrations(t *testing.T) {
	t.Parallel()
	requireVerdicts(t, nil, 1)
}

func TestVerdictsInManySpellings(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	requireVerdicts(t, rareCases, 0, 2, 3, 4, 5, 6)
}

func (n *feeNode) start(accept string, modules ...testModule) error {
	return n.prepare(accept, modules...).Open(n.t.Context())
}

func (n *feeNode) sumOfInvoices(schema string) (sum int) {
	n.t.Helper()
	require.NoError(n.t, n.admin.QueryRowContext(n.t.Context(), `SELECT coalesce(sum(number), 0)::int FROM `+schema+`.invoices`).Scan(&sum))
	return sum
}

func TestMigrationSeesAllRowsOrFails(t *testing.T) {
	t.Parallel()
	n := newFeeNode(t, "postgres")
	const backfill = `UPDATE invoices SET number = number + 1;`
	const rebuild = `CREATE TABLE newer AS TABLE invoices; DROP TABLE invoices; ALTER TABLE newer RENAME TO invoices;` + protectInvoices
	for _, migration := range []string{rebuild, backfill, noTransaction + backfill} {
		require.ErrorContains(t, n.start(AcceptAll, n.fee(migration)), "NO FORCE ROW LEVEL SECURITY")
	}
	const ofOneTenant = `SET LOCAL row_security = on; SET LOCAL app.tenant = 'a';`
	n.applied = append(n.applied, `ALTER TABLE invoices NO FORCE ROW LEVEL SECURITY;`+rebuild, ofOneTenant+backfill)
	require.NoError(t, n.start("", n.fee()))
	require.Equal(t, 1002+1001, n.sumOfInvoices("fee"))

	create := `CREATE TABLE invoices (tenant text, number bigint, currency currency, state text);` + protectInvoices
	seed := `SELECT set_config('app.tenant', 'a', true); INSERT INTO invoices VALUES ('a', 1);`
	err := n.start("", n.fee(), testModule{name: "fresh", migrations: []string{create, backfill, seed, seed, rebuild}})
	require.ErrorContains(t, err, "5_step.sql", "a first run fails only where rows would be hidden")
	require.Equal(t, 2, n.sumOfInvoices("fresh"))

	require.NoError(t, n.start("", n.fee(), testModule{name: "till", migrations: []string{create}, takes: map[string][]string{"fee": {"invoices"}}}))
	require.Equal(t, 1002+1001, n.sumOfInvoices("till"))
}

func TestBreakingMigrationDoesNotRunWithoutATrial(t *testing.T) {
	t.Parallel()
	n := newFeeNode(t, "postgres")
	const rename = `ALTER TABLE bills RENAME cents TO price;`
	const onlyWithRows = `DO $$ BEGIN IF EXISTS (TABLE bills) THEN ` + rename + ` END IF; END $$;`
	require.ErrorContains(t, n.start("", n.fee(onlyWithRows)), "rolled back, because it removes bills.cents")
	const renamingFunction = `CREATE FUNCTION migrate() RETURNS bigint LANGUAGE sql AS $$ ` + rename + ` SELECT 1 $$;`
	const callWithoutTransaction = noTransaction + `INSERT INTO receipts SELECT migrate();`
	require.Equal(t, "fee:migrations", n.deploy("", n.fee(renamingFunction, callWithoutTransaction)), "no rollback could undo it")

	n.administer(`ALTER DATABASE %I OWNER TO CURRENT_USER`) // the role can no longer create a schema
	report, err := n.prepare("", n.fee(rename)).Check(t.Context())
	require.NoError(t, err)
	require.False(t, report.Safe)
	require.Contains(t, report.Findings[0].Change, "permission denied")
	require.Equal(t, []string{"the declarations and the stored work of fee"}, report.Checked)
	require.Equal(t, []string{"the pending migrations of fee"}, report.NotChecked)
	var refusal interface{ AcceptableNames() string } // a node then exits with 65
	require.ErrorAs(t, n.start("", n.fee(rename)), &refusal)
	require.Equal(t, "fee:migrations", refusal.AcceptableNames())
	require.Equal(t, "fee:migrations", n.deploy("", n.fee(noTransaction+rename)))

	n.applied = append(n.applied, `ALTER TABLE bills ALTER cents TYPE numeric;`, noTransaction+`CREATE INDEX CONCURRENTLY ON bills (cents);`)
	require.NoError(t, n.start("", n.fee()))
	require.NoError(t, n.start("", n.fee(keeps+rename)))
}

func TestTrialInASchemaOfAnotherOwner(t *testing.T) {
	t.Parallel()
	n := newFeeNode(t, "postgres")
	n.administer(`ALTER SCHEMA fee OWNER TO CURRENT_USER; GRANT ALL ON SCHEMA fee TO PUBLIC`)
	_, texts := n.verdict(true, n.fee(`CREATE TABLE fee.extra (n int); UPDATE extra SET n = 1; ALTER TABLE fee.bills DROP note;`))
	require.Contains(t, texts, "removes bills.note")
}

// A replica may copy a schema that another has migrated meanwhile, where the same migrations would fail.
func TestReplicasTryTheirMigrationsAtOnce(t *testing.T) {
	t.Parallel()
	n := newFeeNode(t, "postgres")
	next := n.fee(keeps+`ALTER TABLE bills DROP note;`, noTransaction+"ALTER TABLE bills ADD n int;\nCREATE INDEX CONCURRENTLY by_n ON bills (n);")
	var starting sync.WaitGroup
	errs := make([]error, 3)
	for i := range errs {
		replica := &testNode{t: t, params: n.params}
		replica.params.Dir = t.TempDir()
		t.Cleanup(replica.stop)
		deploy := replica.prepare("", next, testModule{name: "till", migrations: []string{createReceipts}})
		starting.Go(func() { errs[i] = deploy.Open(t.Context()) })
	}
	starting.Wait()
	require.Equal(t, make([]error, 3), errs)
}

func TestMigrationsRunByTheirNumbers(t *testing.T) {
	t.Parallel()
	onBothEngines(t, func(t *testing.T, n *testNode) {
		fee := testModule{name: "fee", migrations: []string{createReceipts + `INSERT INTO receipts VALUES (1);`}}
		for number := 2; number <= 10; number++ {
			fee.migrations = append(fee.migrations, fmt.Sprintf(`UPDATE receipts SET cents = %d;`, number))
		}
		require.Empty(t, n.deploy("", fee))
		require.Equal(t, 10, n.queryInt("fee", `SELECT cents FROM receipts`))
	})
}

// BenchmarkStart opens a module with 50 migrations, and with one that is pending.
func BenchmarkStart(b *testing.B) {
	for _, engine := range []string{"sqlite", "postgres"} {
		for _, change := range []string{"unchanged", "new column"} {
			b.Run(engine+"/"+change, func(b *testing.B) {
				n := newTestNode(b, engine)
				fee := testModule{name: "fee"}
				for i := range 50 {
					fee.migrations = append(fee.migrations, fmt.Sprintf(`CREATE TABLE t%d (id bigint PRIMARY KEY, name text NOT NULL, cents bigint);`, i))
				}
				require.Empty(b, n.deploy("", fee))
				for b.Loop() {
					if change != "unchanged" {
						fee.migrations = append(fee.migrations, fmt.Sprintf(`ALTER TABLE t0 ADD c%d bigint;`, len(fee.migrations)))
					}
					require.Empty(b, n.deploy("", fee))
				}
			})
		}
	}
}

// SQLite changes a column's type only by rebuilding its table, and a portable column rounds what is copied into it.
func TestRebuildThatRoundsNeedsAMark(t *testing.T) {
	t.Parallel()
	n := &feeNode{testNode: &testNode{t: t, params: moduledb.Params{Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}}}
	n.applied = []string{portableLine + `CREATE TABLE prices (price numeric(10, 2)); INSERT INTO prices VALUES (19.99);`}
	t.Cleanup(n.stop)
	require.Empty(t, n.deploy("", n.fee()))
	for columnType, want := range map[string]string{"numeric(10, 0)": refusedMigration, "numeric(12, 4)": "", "numeric": ""} {
		verdict, texts := n.verdict(false, n.fee(portableLine+`CREATE TABLE newer (price `+columnType+`); INSERT INTO newer SELECT * FROM prices;
			DROP TABLE prices; ALTER TABLE newer RENAME TO prices;`))
		require.Equal(t, want, verdict, "%s: %s", columnType, texts)
	}
}

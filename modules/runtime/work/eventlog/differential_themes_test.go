package eventlog_test

import (
	"database/sql"
	"slices"
)

// sqlTheme is the material for one family of programs. Each theme has a subtest and a database of its own, so the name of a failed
// subtest tells which kind of behaviour differs.
//
// In a statement, :owner, :id and :amount become parameters, and {owner} becomes a literal. The id and the amount are random.
// Statements that are joined by " ;; " become consecutive steps.
type sqlTheme struct {
	// burstsShareRows gives all events of a burst the same rows, so that their order matters.
	burstsShareRows bool
	name, schema    string
	// tables are emptied before a program, in this order, and finalQueries are compared after it.
	tables, finalQueries []string
	// units are the kinds of step that a caller runs outside a transaction.
	units []stepKind
	// lengthFactor, if it is set, multiplies the number of steps of concurrent callers.
	lengthFactor int

	// The statements in anywhere run inside and outside transactions, and those in inTransaction only inside.
	anywhere, inTransaction []string
	// sessionState has statements whose effect would outlast a transaction on the plain driver.
	sessionState []string
	// probes read the state that other statements set. Many transactions begin with a probe, to notice inherited state.
	probes []string
	// outside has statements that a function runs outside its transaction, by outsideRoute.
	outside      []string
	outsideRoute outsideRoute
	// locks has the statements with which a stepLocked can take its lock. All callers of a program use the same one.
	locks []string
	// level is the isolation level of holon's module.
	level sql.IsolationLevel

	// foreignErrors makes functions return errors that resemble a lost connection.
	foreignErrors bool
	// txOptions adds isolation levels and read-only transactions.
	txOptions bool
	// refusals adds the statements that holon refuses on purpose.
	refusals bool
	// execOne adds calls of execOneFunc. It suits only themes in which a rollback to a savepoint undoes every statement.
	execOne bool

	onSQLite, connIsRefused bool
}

var (
	requestUnits = []stepKind{stepStatement, stepStatement, stepTransact, stepTransact, stepTransact, stepBeginTx}
	handlerUnits = []stepKind{stepBurst}
	connUnits    = []stepKind{stepConn, stepConn, stepStatement}
	pooledUnits  = slices.Concat(requestUnits, handlerUnits)
	allUnits     = slices.Concat(pooledUnits, []stepKind{stepConn})
)

// Every theme has this table and these statements. Each owner starts with the accounts 1 and 2, and :id is 1, 2 or 3.
const accountsSchema = `CREATE TABLE accounts (
	owner bigint, id bigint, balance bigint NOT NULL CHECK (balance >= 0), note text, PRIMARY KEY (owner, id));`

var (
	accountWrites = []string{
		`UPDATE accounts SET balance = balance - :amount WHERE owner = :owner AND id = :id AND balance >= :amount`,
		`UPDATE accounts SET balance = balance + :amount WHERE owner = :owner AND id = :id`,
		`UPDATE accounts SET note = 'checked' WHERE owner = :owner`,
		`INSERT INTO accounts (owner, id, balance) VALUES (:owner, :id, :amount) ON CONFLICT DO NOTHING`,
		`INSERT INTO accounts (owner, id, balance) VALUES (:owner, :id, :amount) ON CONFLICT (owner, id) DO UPDATE SET balance = excluded.balance`,
		`DELETE FROM accounts WHERE owner = :owner AND id = :id`,
	}
	accountQueries = []string{
		`SELECT id, balance, note FROM accounts WHERE owner = :owner`,
		`SELECT count(*), max(balance) FROM accounts WHERE owner = :owner AND id >= :id`,
		`UPDATE accounts SET balance = balance + 1 WHERE owner = :owner AND id >= :id RETURNING id, balance`,
		`INSERT INTO accounts (owner, id, balance) VALUES (:owner, :id, :amount) ON CONFLICT DO NOTHING RETURNING balance, note`,
	}
	// riskyWrites often violate a constraint.
	riskyWrites = []string{
		`INSERT INTO accounts (owner, id, balance) VALUES (:owner, :id, :amount)`,
		`UPDATE accounts SET balance = balance - :amount WHERE owner = :owner`,
		`UPDATE accounts SET balance = NULL WHERE owner = :owner AND id = :id`,
	}
)

// commonThemes returns the themes for both engines.
func commonThemes() []sqlTheme {
	return []sqlTheme{
		{name: "counts", units: requestUnits, execOne: true},
		{name: "plain handlers", units: handlerUnits, execOne: true},
		{name: "own errors", units: pooledUnits, foreignErrors: true, execOne: true},
		{
			name: "deferred keys", units: pooledUnits, tables: []string{"cards"}, finalQueries: []string{`SELECT * FROM cards`}, execOne: true,
			schema: `CREATE TABLE cards (owner bigint, id bigint, PRIMARY KEY (owner, id),
				FOREIGN KEY (owner, id) REFERENCES accounts DEFERRABLE INITIALLY DEFERRED);`,
			anywhere: []string{
				`INSERT INTO cards VALUES (:owner, :id) ON CONFLICT DO NOTHING`,
				`INSERT INTO cards VALUES (:owner, 3) ON CONFLICT DO NOTHING ;; INSERT INTO accounts VALUES (:owner, 3, 0, NULL) ON CONFLICT DO NOTHING`,
				`DELETE FROM cards WHERE owner = :owner AND id = :id`,
			},
		},
	}
}

const (
	useTempTable = `CREATE TEMP TABLE IF NOT EXISTS scratch (owner bigint) ;; INSERT INTO scratch VALUES (:owner) ;; SELECT owner FROM scratch`
	// shadowAccounts hides the real table from the later statements of the session.
	shadowAccounts = `CREATE TEMP TABLE IF NOT EXISTS accounts (owner bigint, id bigint, balance bigint, note text, PRIMARY KEY (owner, id))`
	// insertPayment makes SQLite roll back the whole transaction if the amount is large.
	insertPayment = `INSERT INTO payments VALUES (:owner, :amount)`
)

func sqliteThemes() []sqlTheme {
	state := []string{
		useTempTable, shadowAccounts, `PRAGMA recursive_triggers = ON`, `PRAGMA ignore_check_constraints = ON`, `PRAGMA case_sensitive_like = ON`,
	}
	probes := []string{
		`SELECT name FROM sqlite_temp_master WHERE name IN ('scratch', 'accounts')`,
		`SELECT 'a' LIKE 'A', * FROM pragma_recursive_triggers, pragma_ignore_check_constraints`,
	}
	return completeThemes(true, []sqlTheme{
		{name: "session state", units: pooledUnits, sessionState: state, probes: probes},
		{name: "refusals", units: allUnits, sessionState: state, probes: probes, refusals: true, txOptions: true},
		{
			name: "triggers", units: allUnits, anywhere: []string{insertPayment}, txOptions: true,
			tables: []string{"payments"}, finalQueries: []string{`SELECT * FROM payments`},
			schema: `CREATE TABLE payments (owner bigint, amount bigint);
				CREATE TRIGGER pay BEFORE INSERT ON payments BEGIN
					SELECT RAISE(ROLLBACK, 'too much') WHERE new.amount > 120;
					SELECT RAISE(IGNORE) WHERE new.amount < 20;
					UPDATE accounts SET balance = balance + new.amount WHERE owner = new.owner;
				END;`,
		},
	})
}

// rolesSchema has a role that sees only the documents of the current tenant, and a second schema with a table of the same name.
const rolesSchema = `
	DO $$ BEGIN CREATE ROLE clerk; EXCEPTION WHEN duplicate_object THEN NULL; END $$;
	CREATE TABLE documents AS SELECT n::text AS tenant FROM generate_series(1, 200) n;
	ALTER TABLE documents ENABLE ROW LEVEL SECURITY;
	CREATE POLICY own_tenant ON documents USING (tenant = current_setting('app.tenant', true));
	CREATE SCHEMA branch;
	CREATE TABLE branch.documents AS SELECT 'branch' AS tenant;
	GRANT USAGE ON SCHEMA bank, branch TO clerk;
	GRANT SELECT, INSERT, UPDATE ON accounts, documents, branch.documents TO clerk;`

// historySchema keeps one row of history for each transaction that updates an owner's accounts.
const historySchema = `
	CREATE TABLE history (txid bigint PRIMARY KEY, owner bigint, tenant text);
	CREATE FUNCTION keep_history() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
		INSERT INTO history VALUES (txid_current(), new.owner, coalesce(current_setting('app.tenant', true), '')) ON CONFLICT DO NOTHING;
		RETURN new;
	END $$;
	CREATE TRIGGER keep_history AFTER UPDATE ON accounts FOR EACH ROW EXECUTE FUNCTION keep_history();`

// functionsSchema has functions whose effects the calling statement does not show.
const functionsSchema = `
	CREATE FUNCTION open_account(bigint, bigint) RETURNS boolean LANGUAGE plpgsql AS $$ BEGIN
		INSERT INTO accounts VALUES ($1, $2, 0, 'opened');
		RETURN true;
	EXCEPTION
		WHEN serialization_failure OR deadlock_detected THEN RAISE;
		WHEN OTHERS THEN RETURN false;
	END $$;
	CREATE FUNCTION deposit(bigint, bigint) RETURNS bigint LANGUAGE sql AS $$
		UPDATE accounts SET balance = balance + $2 WHERE owner = $1 AND id = 1 RETURNING balance $$;
	CREATE FUNCTION become_tenant(bigint) RETURNS text LANGUAGE sql AS $$ SELECT set_config('app.tenant', $1::text, true) $$;`

func postgresThemes() []sqlTheme {
	// A custom setting that was never set is NULL, and one that was reset is empty.
	const tenant = `coalesce(current_setting('app.tenant', true), '')`
	settings := []string{
		`SET LOCAL app.tenant = '{owner}'`, `SELECT set_config('app.tenant', '{owner}', true)`, `SET LOCAL work_mem = '1{owner}MB'`,
	}
	// The first key of the advisory locks, 7, tells them from holon's own locks.
	localState := slices.Concat(settings, []string{`SELECT true FROM pg_advisory_xact_lock(7, {owner})`})
	sessionState := []string{
		`SET app.tenant = '{owner}'`, `SELECT set_config('app.tenant', '{owner}', false)`, `SET work_mem = '2{owner}MB'`,
		`SELECT pg_try_advisory_lock(7, {owner})`, useTempTable,
	}
	probes := []string{
		`SELECT ` + tenant + `, current_setting('work_mem'), to_regclass('pg_temp.scratch') IS NOT NULL`,
		`SELECT objid::bigint FROM pg_locks WHERE locktype = 'advisory' AND classid = 7 AND pid = pg_backend_pid()`,
		`SELECT pg_try_advisory_xact_lock(7, {owner})`,
		`UPDATE accounts SET note = ` + tenant + ` WHERE owner = :owner AND id = 1`,
	}
	return completeThemes(false, []sqlTheme{
		{
			// Concurrent executions of these queries share round trips. For some arguments, the last three fail, or are slow or large.
			name: "batched reads", units: []stepKind{stepStatement}, lengthFactor: 10,
			anywhere: []string{
				accountQueries[0], accountQueries[0], accountQueries[0],
				`SELECT id, balance / (:amount % 9) FROM accounts WHERE owner = :owner`,
				`SELECT count(*) FROM (SELECT generate_series(0, CASE WHEN :amount % 29 = 1 THEN 1000000 ELSE 1 END)) numbers`,
				`SELECT repeat(balance::text, CASE WHEN :amount % 29 = 2 THEN 500000 ELSE 1 END) FROM accounts WHERE owner = :owner`,
			},
		},
		{name: "handler state", units: handlerUnits, inTransaction: localState, probes: probes},
		{name: "conn", units: connUnits, inTransaction: localState, sessionState: sessionState, probes: probes},
		{name: "session state", units: pooledUnits, inTransaction: localState, sessionState: sessionState, probes: probes},
		{name: "refusals", units: pooledUnits, sessionState: sessionState, probes: probes, refusals: true},
		{
			name: "temporary tables", units: allUnits, probes: probes[:1], inTransaction: []string{shadowAccounts + ` ON COMMIT DROP`},
			sessionState: []string{
				useTempTable, shadowAccounts,
				`CREATE TEMP TABLE IF NOT EXISTS staging (owner bigint) ON COMMIT DELETE ROWS ;; ` +
					`INSERT INTO staging VALUES (:owner) ;; SELECT owner FROM staging`,
			},
		},
		{
			name: "isolation", units: allUnits, txOptions: true, execOne: true,
			inTransaction: []string{
				`SELECT current_setting('transaction_isolation'), current_setting('transaction_read_only')`,
				`SELECT id FROM accounts WHERE owner = :owner FOR UPDATE`,
				`SET LOCAL statement_timeout = '60s' ;; SELECT current_setting('statement_timeout')`,
			},
		},
		{
			name: "roles", units: allUnits, schema: rolesSchema, execOne: true,
			inTransaction: []string{
				`SET LOCAL ROLE clerk`, `SET LOCAL ROLE clerk ;; SET LOCAL app.tenant = '{owner}'`,
				`SET LOCAL search_path = branch`, `SET LOCAL search_path = branch, bank`,
			},
			sessionState: []string{`SET ROLE clerk`, `SET search_path = branch, bank`},
			probes:       []string{`SELECT current_user = 'clerk', count(*), min(tenant) FROM documents`},
		},
		{
			name: "triggers", units: pooledUnits, schema: historySchema, execOne: true, anywhere: accountWrites[:3], inTransaction: settings[:1],
			tables: []string{"history"}, finalQueries: []string{`SELECT owner, tenant, count(*) FROM history GROUP BY owner, tenant`},
		},
		{
			name: "default times", units: pooledUnits, tables: []string{"visits"}, execOne: true,
			schema:   `CREATE TABLE visits (owner bigint, at timestamptz DEFAULT now());`,
			anywhere: []string{`INSERT INTO visits (owner) VALUES (:owner)`},
			finalQueries: []string{
				`SELECT owner, count(*), count(DISTINCT at) FROM visits GROUP BY owner`,
				// Two transactions can begin in the same microsecond by chance.
				`SELECT count(DISTINCT owner) FROM visits GROUP BY at HAVING count(DISTINCT owner) > 2`,
			},
		},
		{
			name: "functions", units: pooledUnits, schema: functionsSchema, probes: []string{probes[0], probes[3]}, execOne: true,
			anywhere: []string{
				`SELECT open_account(:owner, :id)`, `SELECT deposit(:owner, :amount)`, `SELECT become_tenant(:owner)`,
				`UPDATE accounts SET note = become_tenant(owner) WHERE owner = :owner AND id = :id`,
				`WITH closed AS (DELETE FROM accounts WHERE owner = :owner AND id = :id RETURNING balance) SELECT balance FROM closed`,
			},
		},
	})
}

// completeThemes adds the common themes to those of an engine, and gives each theme the table of accounts.
func completeThemes(onSQLite bool, themes []sqlTheme) []sqlTheme {
	themes = append(commonThemes(), themes...)
	for i := range themes {
		themes[i].complete(onSQLite)
	}
	return themes
}

// complete sets the theme's engine, and adds the table of accounts.
func (theme *sqlTheme) complete(onSQLite bool) {
	theme.onSQLite = onSQLite
	theme.schema = accountsSchema + theme.schema
	theme.tables = append(theme.tables, "accounts")
	theme.finalQueries = append(theme.finalQueries, `SELECT * FROM accounts`)
}

// isConflictFree reports whether transactions on different rows never conflict. At SERIALIZABLE on PostgreSQL, they sometimes do.
func (theme *sqlTheme) isConflictFree() bool {
	return theme.onSQLite || theme.level == sql.LevelReadCommitted
}

//go:build linux

package systemtest

import "fmt"

// The marks of a migration, and statements on grantsBudgetTables.
const (
	breaksOlder = "-- +holon breaks older releases\n"
	keepsOlder  = "-- +holon keeps older releases\n"

	addDonorNote         = "ALTER TABLE donors ADD COLUMN note text;"
	renameDonorName      = "ALTER TABLE donors RENAME COLUMN name TO title;"
	dropDonorName        = "ALTER TABLE donors DROP COLUMN name;"
	indexOneDonorPerCity = "CREATE UNIQUE INDEX one_per_city ON donors (city);" // fails, because both donors live in Bern

	liftPolicy      = "ALTER TABLE pledges NO FORCE ROW LEVEL SECURITY;\n"
	backfillPledges = "UPDATE pledges SET cents = cents + 1;\n"
	forcePolicy     = "ALTER TABLE pledges FORCE ROW LEVEL SECURITY;\n"
)

const rebuildDonorsWithText = `
CREATE TABLE new_donors (id bigint PRIMARY KEY, name text, city text DEFAULT 'Bern', cents text);
INSERT INTO new_donors SELECT id, name, city, CAST(cents AS text) FROM donors;
DROP TABLE donors;
ALTER TABLE new_donors RENAME TO donors;`

const rebuildPledges = `
CREATE TABLE new_pledges (tenant text NOT NULL, donor_id bigint NOT NULL, cents bigint NOT NULL);
INSERT INTO new_pledges SELECT * FROM pledges;
DROP TABLE pledges;
ALTER TABLE new_pledges RENAME TO pledges;` + grantsPledgesPolicy

// inBudget returns the next migrations of module budget, which on PostgreSQL has the policy and the objects in the schema public.
func inBudget(migrations ...string) migrationFiles {
	files := migrationFiles{}
	for i, statements := range migrations {
		files[fmt.Sprintf("budget/%05d_change.sql", i+3)] = statements
	}
	return files
}

// inGiver returns the migrations of a release in which module audit runs statements, and gives its receipts to the new module ledger.
func inGiver(statements string) migrationFiles {
	return migrationFiles{"audit/00002_change.sql": statements, "ledger/00001_receipts.sql": createGrantsReceipts}
}

var grantsTableChanges = []grantsChange{
	{name: "add a column", isQuick: true, migrations: inBudget(addDonorNote)},
	{name: "mark a migration", migrations: inBudget(breaksOlder + renameDonorName)},
	{name: "drop an unused column", migrations: inBudget(keepsOlder + dropDonorName)},
	{name: "fail the only migration", unsafe: "budget:migrations", isRefused: true, migrationError: "00003_change.sql",
		migrations: inBudget(indexOneDonorPerCity)},
	{name: "fail the second migration", isQuick: true, unsafe: "budget:migrations", isRefused: true,
		migrations: inBudget(breaksOlder+renameDonorName, indexOneDonorPerCity)},
	{name: "fail the migration of another module", unsafe: "application:migrations", isRefused: true, migrations: migrationFiles{
		"budget/00003_change.sql":      breaksOlder + renameDonorName,
		"application/00003_change.sql": "CREATE UNIQUE INDEX one_per_owner ON applications (owner);",
	}},
	{name: "forget the mark", unsafe: "budget:migrations", isRefused: true, migrations: inBudget(renameDonorName)},
	{name: "forget the mark beside a second migration", unsafe: "budget:migrations", isRefused: true,
		migrations: inBudget(renameDonorName, addDonorNote)},
	{name: "forget the mark in another spelling", unsafe: "budget:migrations", isRefused: true,
		migrations: inBudget(`alter/* ; */table "donors" rename"name"to title;`)},
	{name: "mark only one of two", unsafe: "budget:migrations", isRefused: true,
		migrations: inBudget(keepsOlder+dropDonorName, "ALTER TABLE donors DROP COLUMN cents;")},
	{name: "retype a column by a rebuild", unsafe: "budget:migrations", isRefused: true, migrations: inBudget(rebuildDonorsWithText)},
	{name: "retype a column", onlyOn: grantsOnPostgres, unsafe: "budget:migrations", isRefused: true,
		migrations: inBudget("ALTER TABLE donors ALTER COLUMN cents TYPE text;")},
	{name: "retype a column around a comment", onlyOn: grantsOnPostgres, unsafe: "budget:migrations", isRefused: true,
		migrations: inBudget("ALTER TABLE donors ALTER COLUMN cents -- was a number; now text\nTYPE text;")},
	{name: "retype a column of a plain schema around a comment", onlyOn: grantsOnPostgres, unsafe: "audit:migrations", isRefused: true,
		migrations: migrationFiles{"audit/00002_change.sql": "ALTER TABLE receipts ALTER COLUMN cents -- was a number; now text\nTYPE text;"}},
	{name: "demand a value that all rows have", onlyOn: grantsOnPostgres, unsafe: "budget:migrations",
		migrations: inBudget("ALTER TABLE donors ALTER COLUMN name SET NOT NULL;")},
	{name: "drop the hand-made index", onlyOn: grantsOnPostgres, migrations: inBudget("DROP INDEX made_by_hand;")},
	{name: "create an extension that another module uses", onlyOn: grantsOnPostgres, migrations: migrationFiles{
		"archive/00002_change.sql": "CREATE EXTENSION citext SCHEMA public;\nALTER TABLE boxes ALTER COLUMN room DROP DEFAULT;",
		"bank/00002_change.sql":    "ALTER TABLE bank_accounts ADD COLUMN email citext;",
	}},

	{name: "backfill without a policy", onlyOn: grantsOnSQLite, addedToPledges: 2, migrations: inBudget(backfillPledges)},
	{name: "backfill under the policy", onlyOn: grantsOnPostgres, unsafe: "budget:migrations", isRefused: true,
		migrationError: "row-level security", migrations: inBudget(backfillPledges)},
	{name: "rebuild under the policy", onlyOn: grantsOnPostgres, unsafe: "budget:migrations", isRefused: true,
		migrationError: "row-level security", migrations: inBudget(rebuildPledges)},
	{name: "add a foreign key under the policy", onlyOn: grantsOnPostgres, unsafe: "budget:migrations", isRefused: true,
		migrationError: "row-level security",
		migrations:     inBudget("ALTER TABLE pledges ADD FOREIGN KEY (donor_id) REFERENCES donors (id);")},
	{name: "backfill between NO FORCE and FORCE", onlyOn: grantsOnPostgres, addedToPledges: 2,
		migrations: inBudget(liftPolicy + backfillPledges + forcePolicy)},
	{name: "forget the closing FORCE", onlyOn: grantsOnPostgres, unsafe: "budget:row_security", isRefused: true,
		migrations: inBudget(liftPolicy + backfillPledges)},
	{name: "disable the policy", onlyOn: grantsOnPostgres, unsafe: "budget:policies budget:row_security", isRefused: true,
		migrations: inBudget("ALTER TABLE pledges DISABLE ROW LEVEL SECURITY;")},
	{name: "add a foundation's table without a policy", unsafe: "budget:policies", isRefused: true,
		migrations: inBudget("CREATE TABLE patrons (org uuid NOT NULL, name text NOT NULL);")},

	{name: "squash the migrations", squashesBudget: true, unsafe: "budget:00001_funds.sql", isRefused: true},
	{name: "reuse a number after squashing", squashesBudget: true,
		unsafe: "budget:00001_funds.sql budget:00002_note.sql", isRefused: true,
		migrations: migrationFiles{"budget/00002_note.sql": addDonorNote}},

	{name: "merge two modules", variant: "merge two modules", unsafe: "audit", removesSchedule: true,
		migrations: migrationFiles{"archive/00002_receipts.sql": createGrantsReceipts}},
	{name: "cut a module", variant: "cut a module", migrations: inGiver("DROP TABLE receipts;")},
	{name: "mention a given table in a comment", variant: "cut a module",
		migrations: inGiver("-- we no longer update receipts here\nCREATE TABLE visits (id bigint PRIMARY KEY);")},
	{name: "update a given table", variant: "cut a module", unsafe: "audit:receipts", isRefused: true,
		migrations: inGiver("UPDATE receipts SET cents = cents * 100;")},
	{name: "update a given table in backticks", variant: "cut a module", onlyOn: grantsOnSQLite, unsafe: "audit:receipts", isRefused: true,
		migrations: inGiver("UPDATE `receipts` SET cents = cents * 100;")},
	{name: "update a given table around a comment", variant: "cut a module", unsafe: "audit:receipts", isRefused: true,
		migrations: inGiver(`update /* all; of them */ "receipts" set cents = cents * 100;`)},
	{name: "update a given table by its qualified name", variant: "cut a module", onlyOn: grantsOnPostgres,
		unsafe: "audit:receipts", isRefused: true,
		migrations: inGiver("UPDATE audit.receipts SET cents = cents * 100;")},
}

package release

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	addTax        = `ALTER TABLE receipts ADD tax bigint;`
	addVAT        = `ALTER TABLE receipts ADD vat bigint;`
	addTaxAlike   = "-- for later\r\nalter table \"receipts\" /* soon */ add tax bigint ; -- in cents\r\n-- +goose Down\r\nSELECT 1;"
	portableLine  = "-- +holon portable\n"
	secondFile    = "fee:2_step.sql"
	refusedSecond = "refused " + secondFile
)

// feeWith returns the module fee with the table receipts, and further migrations.
func feeWith(more ...string) testModule {
	return testModule{name: "fee", migrations: append([]string{createReceipts}, more...)}
}

// checkFee returns the verdict of the command check.
func checkFee(n *testNode, m testModule) string {
	n.t.Helper()
	verdict, _ := (&feeNode{testNode: n}).verdict(true, m)
	return verdict
}

func TestChangedMigrationIsRefusedUntilAccepted(t *testing.T) {
	t.Parallel()
	onBothEngines(t, func(t *testing.T, n *testNode) {
		require.Empty(t, n.deploy("", feeWith(addTax)))
		require.Empty(t, n.deploy("", feeWith(keeps+addTaxAlike)))
		require.Equal(t, refusedSecond, checkFee(n, feeWith(addVAT)))
		require.Equal(t, secondFile, n.deploy("", feeWith(addVAT)))

		require.Empty(t, n.deploy("", feeWith()), "the release before")
		require.Equal(t, refusedSecond, checkFee(n, feeWith(addVAT)), "going back has not undone the migration")

		require.Empty(t, n.deploy(secondFile, feeWith(addVAT)))
		for _, text := range []string{addVAT, addTaxAlike, addVAT} { // as when replicas of two releases restart
			require.Empty(t, n.deploy("", feeWith(text)))
		}
		require.Equal(t, refusedSecond, checkFee(n, feeWith(addTax+addVAT)))
	})
}

func TestCombinedMigrations(t *testing.T) {
	t.Parallel()
	onBothEngines(t, func(t *testing.T, n *testNode) {
		require.Empty(t, n.deploy("", feeWith(addTax)))
		combined := testModule{name: "fee", fileName: "new", migrations: []string{createReceipts + addTax}}
		reusing := combined
		reusing.migrations = []string{combined.migrations[0], `UPDATE receipts SET tax = 0;`}
		require.Equal(t, "refused fee:1_new.sql, refused fee:2_new.sql", checkFee(n, reusing))
		require.Empty(t, n.deploy("fee:1_new.sql", combined))
		require.Equal(t, "refused fee:2_new.sql", checkFee(n, reusing))
		require.Empty(t, checkFee(n, feeWith(addTax)), "the release before")
	})
}

// Only SQLite runs other statements for a portable migration.
func TestAppliedMigrationBecomesPortable(t *testing.T) {
	t.Parallel()
	onBothEngines(t, func(t *testing.T, n *testNode) {
		want := ""
		if n.params.Server == nil {
			want = refusedSecond
		}
		require.Empty(t, n.deploy("", feeWith(addTax)))
		require.Equal(t, want, checkFee(n, feeWith(portableLine+addTax)))
		deployAsEarlierHolon(n, "known_migrations")
		require.Equal(t, want, checkFee(n, feeWith(portableLine+addTax)))
	})
}

func TestChangedMigrationOfAFailedStart(t *testing.T) {
	t.Parallel()
	onBothEngines(t, func(t *testing.T, n *testNode) {
		const fill = `INSERT INTO receipts (cents) VALUES (1), (1);`
		require.Empty(t, n.deploy("", feeWith()))
		failing := feeWith(fill, `CREATE UNIQUE INDEX one ON receipts (cents);`)
		require.Error(t, n.prepare("fee:migrations", failing).Open(t.Context()))
		require.Empty(t, checkFee(n, feeWith(fill+" -- two rows")))
		require.Equal(t, refusedSecond, checkFee(n, feeWith(`INSERT INTO receipts (cents) VALUES (1), (2);`)))
	})
}

// deployAsEarlierHolon leaves the data of feeWith(addTax) with a digest of its whole text, and without some fields of the record.
func deployAsEarlierHolon(n *testNode, missingFields ...string) {
	n.t.Helper()
	require.Empty(n.t, n.deploy("", feeWith(addTax)))
	digest := sha256.Sum256([]byte(strings.Join(strings.Fields("-- +goose Up "+addTax), " ")))
	n.exec("fee", `UPDATE holon_migrations SET digest = $1 WHERE version = 2`, fmt.Sprintf("%x", digest))
	for _, field := range missingFields {
		n.exec("fee", `UPDATE holon_release SET digest = '', history = replace(history, $1, $2)`, `"`+field+`"`, `"no_`+field+`"`)
	}
}

func TestMigrationsThatAnEarlierHolonHasApplied(t *testing.T) {
	t.Parallel()
	onBothEngines(t, func(t *testing.T, n *testNode) {
		deployAsEarlierHolon(n, "known_migrations") // 0.6
		require.Empty(t, checkFee(n, feeWith(addTaxAlike)))
		require.Equal(t, refusedSecond, checkFee(n, feeWith(addVAT)))

		deployAsEarlierHolon(n, "known_migrations", "migrations") // 0.5
		require.Empty(t, checkFee(n, feeWith("-- for later\r\n"+addTax)))
		require.Equal(t, "unsafe "+secondFile, checkFee(n, feeWith(addTaxAlike)))
		require.Empty(t, n.deploy("", feeWith(addTaxAlike)))
		require.Equal(t, refusedSecond, checkFee(n, feeWith(addVAT)))
	})
}

func TestCheckNamesATypeThatSQLiteMishandles(t *testing.T) {
	t.Parallel()
	n := newTestNode(t, "sqlite")
	require.Empty(t, n.deploy("", feeWith()))
	verdict, texts := (&feeNode{testNode: n}).verdict(true, feeWith(`ALTER TABLE receipts ADD paid datetime;`))
	require.Equal(t, "refused fee:migrations", verdict)
	require.Contains(t, texts, "column receipts.paid has the type datetime")
}

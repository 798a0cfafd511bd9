package eventlog_test

// The differential tests run random SQL programs on holon's *sql.DB and on the plain driver, and require the same values, counts, errors
// and final tables. They are in this package because event handlers need the event log.
//
// A program has several callers. Each caller runs a list of units: single statements, transactions, sessions on a sql.Conn, and bursts
// of events. Every caller and every event owns its rows and locks, so the results do not depend on timing. The plain driver runs one
// unit at a time, each in a clean session. holon runs the callers at once, so any state that passes between them is a difference.
// Where transactions cannot conflict, a function that succeeds must also run as often as on the plain driver: once.
//
//   - differential_themes_test.go has the schemas and statements. Add new SQL there.
//   - differential_program_test.go generates and prints programs.
//   - differential_run_test.go runs a program, and compares the results.
//   - differential_backends_test.go connects to holon and to the plain drivers.
//   - differential_outside_test.go adds statements outside the running transaction, and locks that callers share.
//
// A failure prints its seed. To repeat it, or to try other seeds:
//
//	HOLON_TEST_SEEDS=3,100-200 go test -run TestDifferentialPostgres/direct/counts ./modules/runtime/work/eventlog

import (
	"cmp"
	"context"
	"database/sql"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// Programs contain these calls only if the variables are set.
var (
	// execOneFunc changes exactly one row. Otherwise the innermost transaction fails with errIfNotOne or with the statement's error.
	execOneFunc func(ctx context.Context, db *sql.DB, errIfNotOne error, query string, args ...any) error
	// transactAtFunc is storage.Transact with an isolation level.
	transactAtFunc func(ctx context.Context, db *sql.DB, level sql.IsolationLevel, fn func(context.Context) error) error
)

func TestDifferentialQuick(t *testing.T) {
	t.Parallel()
	quickThemes := []string{"counts", "deferred keys", "session state"}
	themes := slices.DeleteFunc(sqliteThemes(), func(theme sqlTheme) bool { return !slices.Contains(quickThemes, theme.name) })
	compareOnSQLite(t, themes, programSeeds(t, "2", "2"), openHolonOnSQLite)
}

func TestDifferentialSQLite(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	compareOnSQLite(t, sqliteThemes(), programSeeds(t, "1-6", "1-200"), openHolonOnSQLite)
}

func TestDifferentialPostgres(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	server := postgrestest.Start(t)
	reference := server.Database(t)
	seeds := programSeeds(t, "1-2", "1-30")
	// Each theme needs a new database, so the short form runs only these behind a pooler.
	poolerThemes := []string{"counts", "handler state", "conn", "session state"}
	allThemes := testenv.Proving() || os.Getenv("HOLON_TEST_SEEDS") != ""
	for _, route := range []struct{ name, poolMode string }{{"direct", ""}, {"transaction pooler", "transaction"}, {"session pooler", "session"}} {
		t.Run(route.name, func(t *testing.T) {
			if route.poolMode != "" && !allThemes {
				testenv.Deep(t)
			}
			for _, theme := range postgresThemes() {
				if route.poolMode != "" && !allThemes && !slices.Contains(poolerThemes, theme.name) {
					continue
				}
				t.Run(theme.name, func(t *testing.T) {
					theme.connIsRefused = route.poolMode == "transaction"
					holon := openBankOnPostgres(t, server.Database(t), route.poolMode, bankOptions{schema: theme.schema})
					comparePrograms(t, theme, seeds, openPlainPostgres(t, reference, theme.schema), holon)
				})
			}
		})
	}
}

// TestDifferentialOneKey gives the events of each burst one event key and the same rows, and sends them through a relay.
func TestDifferentialOneKey(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	server := postgrestest.Start(t)
	reference, seeds := server.Database(t), programSeeds(t, "1-2", "1-30")
	hasNoEvents := func(theme sqlTheme) bool { return !slices.Contains(theme.units, stepBurst) }
	for _, theme := range slices.DeleteFunc(sqliteThemes(), hasNoEvents) {
		t.Run("sqlite/"+theme.name, func(t *testing.T) {
			theme.burstsShareRows = true
			comparePrograms(t, theme, seeds, openPlainSQLite(t, theme.schema), withRelay(t, openHolonOnSQLite(t, theme.schema)))
		})
	}
	for _, theme := range slices.DeleteFunc(postgresThemes(), hasNoEvents) {
		t.Run("postgres/"+theme.name, func(t *testing.T) {
			theme.burstsShareRows = true
			holon := withRelay(t, openBankOnPostgres(t, server.Database(t), "", bankOptions{schema: theme.schema}))
			comparePrograms(t, theme, seeds, openPlainPostgres(t, reference, theme.schema), holon)
		})
	}
}

// TestDifferentialPlainDrivers checks the programs themselves: on a plain driver, concurrent callers get the same results as callers
// that take turns.
func TestDifferentialPlainDrivers(t *testing.T) {
	testenv.LongProof(t)
	t.Parallel()
	seeds := programSeeds(t, "1-10", "1-10")
	t.Run("sqlite", func(t *testing.T) {
		compareOnSQLite(t, append(sqliteThemes(), locksTheme(sqliteEngine)), seeds, openPlainSQLite)
	})
	t.Run("postgres", func(t *testing.T) {
		server := postgrestest.Start(t)
		first, second := server.Database(t), server.Database(t)
		for _, theme := range append(postgresThemes(), locksTheme(postgresEngine)) {
			t.Run(theme.name, func(t *testing.T) {
				comparePrograms(t, theme, seeds, openPlainPostgres(t, first, theme.schema), openPlainPostgres(t, second, theme.schema))
			})
		}
	})
}

func compareOnSQLite(t *testing.T, themes []sqlTheme, seeds []uint64, openTested func(t *testing.T, schema string) sqlBackend) {
	for _, theme := range themes {
		t.Run(theme.name, func(t *testing.T) {
			comparePrograms(t, theme, seeds, openPlainSQLite(t, theme.schema), openTested(t, theme.schema))
		})
	}
}

// comparePrograms stops at the first seed with a difference, because leaked state would spoil the results of later seeds.
func comparePrograms(t *testing.T, theme sqlTheme, seeds []uint64, reference, tested sqlBackend) {
	for _, seed := range seeds {
		program := generateProgram(theme, seed)
		want := runProgram(t, reference, program, false)
		got := runProgram(t, tested, program, true)
		if differences := compareResults(program, want, got); len(differences) > 0 {
			t.Fatalf("HOLON_TEST_SEEDS=%d differs from the plain driver:\n%s\n\nThe program:\n%s", seed, strings.Join(differences, "\n"), program)
		}
	}
}

// programSeeds returns the seeds and ranges of seeds in HOLON_TEST_SEEDS, or else those for the usual or the long form of a test.
func programSeeds(t *testing.T, usual, long string) (seeds []uint64) {
	list := usual
	if testenv.Proving() {
		list = long
	}
	for item := range strings.SplitSeq(cmp.Or(os.Getenv("HOLON_TEST_SEEDS"), list), ",") {
		from, to, _ := strings.Cut(item, "-")
		first, err := strconv.ParseUint(from, 10, 63)
		require.NoError(t, err)
		last, err := strconv.ParseUint(cmp.Or(to, from), 10, 63)
		require.NoError(t, err)
		for seed := first; seed <= last; seed++ {
			seeds = append(seeds, seed)
		}
	}
	return seeds
}

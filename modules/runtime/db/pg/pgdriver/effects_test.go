package pgdriver

import (
	"testing"

	"github.com/stretchr/testify/require"
)

var effectsByText = map[string]effects{
	`UPDATE t SET known = DEFAULT -- now()`:            0,
	`(SELECT 1) UNION TABLE t`:                         0,
	`ROLLBACK TO a;`:                                   0,
	`SELECT PG_ADVISORY_XACT_LOCK(1)`:                  0,
	`SELECT 1 FROM t FOR NO KEY UPDATE`:                0,
	`LOCK TABLE ONLY t`:                                0,
	`SELECT "pg_advisory_lock"(1)`:                     changesSession | takesSessionLock,
	`SELECT 1; listen x`:                               changesSession,
	`SET TRANSACTION READ ONLY`:                        changesSettings | asksForReadOnly,
	`SELECT set_config('statement_timeout', $1, true)`: changesSettings | changesTimeout,
	`SELECT set_config('a.b', f(1, true), false)`:      changesSession,
	`SELECT set_config('a.b', '', $1 AND true)`:        changesSession,
}

func TestScanEffects(t *testing.T) {
	t.Parallel()
	for text, want := range effectsByText {
		got, _ := scanEffects(text)
		require.Equal(t, want, got, text)
	}
	_, names := scanEffects(`SELECT F('x', 1) FROM s."T"`)
	require.Equal(t, sqlNames{all: "T\nf\nfrom\ns\nselect", called: "f"}, names)
}

func FuzzScanEffects(f *testing.F) {
	for text := range effectsByText {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		alone, _ := scanEffects(text)
		second, _ := scanEffects("/* now() */ SELECT 1; " + text)
		require.Equal(t, alone, second, "a harmless statement and a comment change nothing")
	})
}

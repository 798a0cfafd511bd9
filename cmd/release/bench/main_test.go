package bench

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) {
	if database := os.Getenv(plainDatabaseVariable); database != "" {
		fmt.Fprintln(os.Stderr, servePlain(database))
		os.Exit(1)
	}
	m.Run()
	if err := printSummary(os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// intFromEnv returns the positive number in an environment variable, or fallback if the variable is not set.
func intFromEnv(t testing.TB, name string, fallback int) int {
	text := os.Getenv(name)
	if text == "" {
		return fallback
	}
	n, err := strconv.Atoi(text)
	require.True(t, err == nil && n > 0, "%s is %q: use a whole number above 0", name, text)
	return n
}

// loadDuration returns how long a load lasts: HOLON_BENCH_SECONDS, or else the default.
func loadDuration(t testing.TB, defaultSeconds int) time.Duration {
	return time.Duration(intFromEnv(t, "HOLON_BENCH_SECONDS", defaultSeconds)) * time.Second
}

// await polls done until it returns true. The interval grows to 2 % of the time waited, so that polling is cheap and adds little to a
// measured time.
func await(t testing.TB, what string, limit time.Duration, done func() bool) {
	t.Helper()
	for began := time.Now(); !done(); {
		waited := time.Since(began)
		require.Less(t, waited, limit, "waited too long for %s", what)
		<-time.After(max(10*time.Millisecond, waited/50))
	}
}

// cleanupScope is a testing.TB that collects cleanup functions instead of running them at the end of the test.
type cleanupScope struct {
	testing.TB
	cleanups []func()
}

func (s *cleanupScope) Cleanup(f func()) { s.cleanups = append(s.cleanups, f) }

// withOwnCleanups runs measure and then its cleanups, so that no process of one measurement still runs during the next.
func withOwnCleanups(t testing.TB, measure func(testing.TB) figures) figures {
	s := &cleanupScope{TB: t}
	defer func() {
		for _, f := range slices.Backward(s.cleanups) {
			f()
		}
	}()
	return measure(s)
}

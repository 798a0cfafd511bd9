package bench

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// built is the folder of the programs that this run builds.
var built string

func TestMain(m *testing.M) {
	var err error
	if built, err = os.MkdirTemp("", "holon-bench-"); err == nil {
		m.Run()
		err = errors.Join(printTable(os.Stdout), os.RemoveAll(built))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// The programs under test, each built when it is first needed.
var (
	holonBinary  = program("../../holon", os.Getenv("HOLON_TEST_BINARY"))
	peerBinary   = program("peer", "")
	ledgerBinary = program("ledger", "")
)

func program(dir, given string) func(testing.TB) string {
	build := sync.OnceValues(func() (string, error) {
		if given != "" {
			return filepath.Abs(given)
		}
		file := filepath.Join(built, filepath.Base(dir))
		if out, err := exec.Command("go", "build", "-C", dir, "-trimpath", "-ldflags", "-s -w", "-o", file).CombinedOutput(); err != nil {
			return "", fmt.Errorf("build %s: %w\n%s", dir, err, out)
		}
		return file, nil
	})
	return func(t testing.TB) string {
		file, err := build()
		require.NoError(t, err)
		return file
	}
}

// setting returns the positive number in an environment variable, or usual if it is not set.
func setting(t testing.TB, name string, usual int) int {
	text := os.Getenv(name)
	if text == "" {
		return usual
	}
	n, err := strconv.Atoi(text)
	require.True(t, err == nil && n > 0, "%s is %q: use a whole number above 0", name, text)
	return n
}

// length is how long a load lasts.
func length(t testing.TB, usualSeconds int) time.Duration {
	return time.Duration(setting(t, "HOLON_BENCH_SECONDS", usualSeconds)) * time.Second
}

// await returns when done says so. It asks less often the longer it waits, so that asking costs little and is late by 2 % at most.
func await(t testing.TB, what string, limit time.Duration, done func() bool) {
	t.Helper()
	for began := time.Now(); !done(); {
		waited := time.Since(began)
		require.Less(t, waited, limit, "waited too long for %s", what)
		<-time.After(max(10*time.Millisecond, waited/50))
	}
}

// scope is a testing.TB with cleanups of its own.
type scope struct {
	testing.TB
	cleanups []func()
}

func (s *scope) Cleanup(f func()) { s.cleanups = append(s.cleanups, f) }

// scoped ends what measure has started before it returns, so that nothing of it runs during the next measurement.
func scoped(t testing.TB, measure func(testing.TB) figures) figures {
	s := &scope{TB: t}
	defer func() {
		for _, f := range slices.Backward(s.cleanups) {
			f()
		}
	}()
	return measure(s)
}

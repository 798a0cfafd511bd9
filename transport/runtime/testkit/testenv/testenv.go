// Package testenv has the marks with which a test of holon declares its tier. A mark is the first statement of a test or subtest:
//
//   - no mark: a quick test, which make test runs (go test -short);
//   - [Slow] or [Concurrent]: make check runs it, and so does a plain go test;
//   - [Deep]: make deep runs it (HOLON_TEST_DEEP=1);
//   - [LongProof]: make prove runs it (HOLON_TEST_LONG=1).
//
// Each tier includes the ones before it. The package serves holon's own tests; module authors do not need it.
package testenv

import (
	"os"
	"testing"
)

// Slow marks a test that needs a server or many processes, or that takes more than half a second of CPU time. It also marks property
// tests, which rapid would shorten under -short.
func Slow(t testing.TB) {
	t.Helper()
	if testing.Short() && !runsDeepTests() {
		t.Skip("left out: make check runs it, or go test without -short")
	}
}

// Concurrent marks a slow test that make check also runs with the race detector. Other slow tests get the detector only in make deep.
// The test's package must be in the Makefile's SHARED_STATE, and its helpers must not call Slow.
func Concurrent(t testing.TB) {
	t.Helper()
	if !Race {
		Slow(t)
	}
}

// Deep marks a slow variant: a quick or slow test already shows the same mechanism with another input, engine, placement or fault.
func Deep(t testing.TB) {
	t.Helper()
	if !runsDeepTests() {
		t.Skip("left out: make deep runs it, or go test with HOLON_TEST_DEEP=1")
	}
}

// LongProof marks a very slow test that runs before a release, and whose code other tests also cover.
func LongProof(t testing.TB) {
	t.Helper()
	if !Proving() {
		t.Skip("left out: make prove runs it, or go test with HOLON_TEST_LONG=1")
	}
}

// Proving reports whether the tests run under make prove. A test of any tier may then do more work.
func Proving() bool { return os.Getenv("HOLON_TEST_LONG") != "" }

func runsDeepTests() bool { return os.Getenv("HOLON_TEST_DEEP") != "" || Proving() }

// SkipIfRace skips a test that cannot work under the race detector. It does not change the test's tier, because every tier runs all its
// tests without the race detector.
func SkipIfRace(t testing.TB) {
	t.Helper()
	if Race {
		t.Skip("left out: it runs without the race detector only")
	}
}

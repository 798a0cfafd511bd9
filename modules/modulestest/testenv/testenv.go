// Package testenv assigns tests to the three test runs of holon's Makefile:
//
//   - make test (go test -short) runs the quick tests of every package;
//   - make check adds the tests that call SkipIfShort, with the race detector unless they also call SkipIfRace;
//   - make prove runs the tests that call LongProof, and the longer form of the tests that call Proof.
//
// A proof is a slow test that runs before a release. The package serves holon's own tests; module authors do not need it.
package testenv

import (
	"os"
	"strings"
	"sync"
	"testing"
)

// SkipIfShort skips the test under -short. Use it for a test that needs a server or many processes, or that takes more than half a
// second of CPU time. make check finds such tests by the words "left out by" in the skip message.
func SkipIfShort(t testing.TB) {
	t.Helper()
	if _, proof := proofTests.Load(topLevelName(t)); testing.Short() && !proof {
		t.Skip("left out by -short: make check runs it")
	}
}

// SkipIfRace skips the test under the race detector, where it would be too slow. Other tests must cover the same concurrent code with
// the race detector.
func SkipIfRace(t testing.TB) {
	t.Helper()
	if Race {
		t.Skip("left out by -race: make check runs it without the race detector")
	}
}

// Proof marks a slow test that should also run in "make prove", the long and thorough test run. Like SkipIfShort, it skips the test
// under -short. But it does not skip in "make prove", although that target passes -short too. The test can call Proving to decide
// whether to do more work.
func Proof(t testing.TB) {
	t.Helper()
	if Proving() {
		proofTests.Store(topLevelName(t), true)
	}
	SkipIfShort(t)
}

// LongProof skips the test except under "make prove", the long test run. Use it for a very slow test whose code other tests also
// cover.
func LongProof(t testing.TB) {
	t.Helper()
	if !Proving() {
		t.Skip("a long proof: make prove runs it")
	}
	Proof(t)
}

// Proving reports whether the tests run under "make prove", the long test run, which sets HOLON_TEST_LONG.
func Proving() bool { return os.Getenv("HOLON_TEST_LONG") != "" }

// proofTests holds the names of the tests that have opted in to the long test run, "make prove", by calling Proof. SkipIfShort must
// not skip these tests, although that run passes -short.
var proofTests sync.Map

// topLevelName returns the name of the top-level test that t belongs to.
func topLevelName(t testing.TB) string {
	name, _, _ := strings.Cut(t.Name(), "/")
	return name
}

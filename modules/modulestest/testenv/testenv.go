// Package testenv tells tests which run they are in. There are three:
//
//   - make test (go test -short) runs the quick tests of every package;
//   - make check adds the tests that call SkipIfShort, with the race detector unless they also call SkipIfRace;
//   - make prove runs the tests that call LongProof, and the longer form of those that call Proof.
package testenv

import (
	"os"
	"strings"
	"sync"
	"testing"
)

// SkipIfShort leaves a test out of make test: one that needs a server or many processes, or takes more than half a second of CPU time.
// make check finds such tests by the words "left out by" in their output.
func SkipIfShort(t testing.TB) {
	t.Helper()
	if _, proof := proofTests.Load(topLevelName(t)); testing.Short() && !proof {
		t.Skip("left out by -short: make check runs it")
	}
}

// SkipIfRace leaves a test out of make race, where it would be too slow. Other tests must run its goroutines there.
func SkipIfRace(t testing.TB) {
	t.Helper()
	if Race {
		t.Skip("left out by -race: make check runs it without the race detector")
	}
}

// Proof is SkipIfShort for a test that has a longer form. The test calls Proving to choose its form.
func Proof(t testing.TB) {
	t.Helper()
	if Proving() {
		proofTests.Store(topLevelName(t), true)
	}
	SkipIfShort(t)
}

// LongProof leaves a test to make prove: one that takes long, and whose code other tests run too.
func LongProof(t testing.TB) {
	t.Helper()
	if !Proving() {
		t.Skip("a long proof: make prove runs it")
	}
	Proof(t)
}

// Proving reports whether this is make prove.
func Proving() bool { return os.Getenv("HOLON_TEST_LONG") != "" }

// proofTests has the names of the tests that have called Proof under make prove. That run uses -short to leave out the other slow tests,
// and a helper that calls SkipIfShort must not skip a proof.
var proofTests sync.Map

// topLevelName returns the name of the test that t is, or is a subtest of.
func topLevelName(t testing.TB) string {
	name, _, _ := strings.Cut(t.Name(), "/")
	return name
}

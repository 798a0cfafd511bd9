// Package testenv tells tests which run they are in. There are three:
//
//   - make test (go test -short) is for the change at hand and takes about a minute;
//   - make check runs all tests but the long proofs, most also with the race detector;
//   - make prove runs the long proofs, and the longer form of the tests that have one.
package testenv

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

// SkipIfShort leaves a test out of make test: one that needs a server or many processes, or takes more than a second of CPU time.
func SkipIfShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		if err := noteSkipped(t.Name()); err != nil {
			t.Fatal(err)
		}
		t.Skip("left out by -short: make check runs it")
	}
}

// packageDir is where go test has started the tests, before one of them can change the working directory.
var packageDir, errPackageDir = os.Getwd()

// noteSkipped appends a line to the file that HOLON_TEST_SKIPPED names: the package's folder, a tab, and a -run pattern for the test.
// make full runs these tests after make test.
func noteSkipped(test string) error {
	list := os.Getenv("HOLON_TEST_SKIPPED")
	if list == "" {
		return nil
	}
	f, err := os.OpenFile(list, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, "%s\t^%s$\n", packageDir, strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^"))
	return errors.Join(errPackageDir, err, f.Close())
}

// SkipIfRace leaves a test to the run without the race detector, where it would take minutes with it. What it has run,
// others run too.
func SkipIfRace(t testing.TB) {
	t.Helper()
	if Race {
		t.Skip("left out by -race: make check runs it without, too")
	}
}

// Proof is SkipIfShort for a test that has a longer form. It asks Proving how long it is to be.
func Proof(t testing.TB) {
	t.Helper()
	if !Proving() {
		SkipIfShort(t)
	}
}

// LongProof leaves a test to make prove: one that takes half a minute by itself, and whose code others run too.
func LongProof(t testing.TB) {
	t.Helper()
	if !Proving() {
		t.Skip("a long proof: make prove runs it")
	}
}

// Proving reports whether this is make prove.
func Proving() bool { return os.Getenv("HOLON_TEST_LONG") != "" }

package main

import (
	"bytes"
	"os/exec"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// TestReport reads what the real go test prints for packages that end in different ways.
func TestReport(t *testing.T) {
	testenv.Slow(t)
	archive, err := txtar.ParseFile("testdata/packages.txtar")
	require.NoError(t, err)
	goTest := exec.CommandContext(t.Context(), "go", "test", "-json", "-vet=off", "./...")
	goTest.Dir = t.TempDir()
	require.NoError(t, txtar.Write(archive, goTest.Dir))
	events, err := goTest.Output()
	require.EqualError(t, err, "exit status 1")

	var out strings.Builder
	r := newReport(&out, "make slow")
	require.NoError(t, r.read(bytes.NewReader(events)))
	r.printSummary()

	for _, want := range []string{
		"ok  \tsample/passing",
		"wrong total",
		"panic: in the background",
		"panic: after a verdict",
		"a goroutine has leaked",
		"undefined: missing",
		"\nskipped: sample/passing.TestServer and 1 more: no server is installed\n",
		"\nskipped: sample/skipping: no browser is installed\n",
		"\n4 passed, 7 failed, 3 skipped\n",
		"\nrepeat: make slow PKG=sample/failing RUN='TestTable|TestOther'\n",
		"\nrepeat: make slow PKG=sample/crashing\n",
		"\nrepeat: make slow PKG=sample/leaking\n",
		"\nrepeat: make slow PKG=sample/broken\n",
	} {
		require.Contains(t, out.String(), want)
	}
	for _, unwanted := range []string{"all is well", "TestVariant", "PKG=sample/passing"} {
		require.NotContains(t, out.String(), unwanted)
	}
}

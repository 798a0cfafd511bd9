package main

import (
	"bytes"
	"encoding/json"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"

	"shop/bank"
)

// seededFaults are defects, each a patch in testdata/seeded_faults, and how shop chaos must name them.
var seededFaults = []struct {
	name string
	// kind and subject are those of the finding, cause and words those of the narrowing.
	kind, subject, cause, causeText string
}{
	{name: "repeat", kind: "check", cause: "repeat:payment.charges", causeText: "a side effect that is not safe to repeat"},
	{name: "memory", kind: "check", cause: "restart:payment", causeText: "state kept in memory"},
	{name: "order", kind: "check", cause: "reorder:payment.charges", causeText: "events of different keys in order"},
	{name: "loop", kind: "loop", subject: "order.get"},
	{name: "dependency", kind: "dependency", subject: "user"},
}

// TestChaos requires that chaos names each planted defect, and finds nothing in the shop as it is. Chaos gets no hint: all runs have
// the same flags. A minute is enough for each kind of fault.
func TestChaos(t *testing.T) {
	testenv.LongProof(t)
	var runs sync.WaitGroup // not t.Parallel, which allows few at a time: these mostly wait
	defer runs.Wait()
	runs.Go(func() { t.Run("no defect", func(t *testing.T) { runChaos(t, os.Args[0], 0) }) })
	for _, fault := range seededFaults {
		runs.Go(func() {
			t.Run(fault.name, func(t *testing.T) {
				dir := copyWithFault(t, fault.name)
				holon, err := filepath.Abs("../../..")
				require.NoError(t, err)
				runIn(t, dir, "go", "mod", "edit", "-replace", "holon="+holon)
				runIn(t, dir, "go", "test", "-c", "-vet=off", "-o", "shop.test")

				r := runChaos(t, filepath.Join(dir, "shop.test"), 1)
				require.Len(t, r.Findings, 1)
				require.Equal(t, fault.kind, r.Findings[0].Kind)
				require.Equal(t, fault.subject, r.Findings[0].Subject)
				require.Equal(t, fault.cause, r.Cause.Faults)
				require.Contains(t, r.Cause.Text, fault.causeText)
			})
		})
	}
}

// TestSeededFaultsApply tells of a change that outdates a patch long before make prove does.
func TestSeededFaultsApply(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	for _, fault := range seededFaults {
		copyWithFault(t, fault.name)
	}
}

// copyWithFault returns a copy of this program with a patch.
func copyWithFault(t *testing.T, name string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(".")))
	runIn(t, dir, "git", "apply", filepath.Join("testdata", "seeded_faults", name+".patch"))
	return dir
}

func runIn(t *testing.T, dir, program string, args ...string) {
	t.Helper()
	c := exec.CommandContext(t.Context(), program, args...)
	c.Dir = dir
	c.Env = append(c.Environ(), "GIT_CEILING_DIRECTORIES="+filepath.Dir(dir)) // inside a repository, git apply would skip the files
	output, err := c.CombinedOutput()
	require.NoError(t, err, "%s", output)
}

type chaosReport struct {
	Findings []struct{ Kind, Subject, Text string }
	Cause    struct{ Faults, Text string }
}

// runChaos runs a test binary as the shop, as the load and as the check, and requires the exit code.
func runChaos(t *testing.T, binary string, code int) (r chaosReport) {
	t.Helper()
	server := httptest.NewServer(&bank.Bank{MaxAmount: bankMaxAmount})
	defer server.Close()
	c := exec.Command(binary, "chaos", "--seed", "1", "--for", "1m", "-o", "json", "--set", "payment.bank="+server.URL,
		"--check", runAsShopEnv+`= "$SHOP_TEST" -test.run '^TestChargesMatchOrders$'`, "--", "env", runAsShopEnv+"=", binary, "-test.run", "^TestLoad$")
	c.Env = append(os.Environ(), runAsShopEnv+"=1", "SHOP_TEST="+binary, "BANK_URL="+server.URL)
	var progress bytes.Buffer
	c.Stderr = &progress
	out, err := c.Output()
	require.Equal(t, code, c.ProcessState.ExitCode(), "%v\n%s\n%s", err, &progress, out)
	require.NoError(t, json.Unmarshal(out, &r))
	t.Logf("%+v", r)
	return r
}

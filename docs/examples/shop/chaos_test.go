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

	"holon/transport/runtime/testkit/testenv"

	"shop/bank"
)

// seededFaults lists deliberate defects of the shop, and what "shop chaos" must report for each. Each defect is a patch in
// testdata/seeded_faults.
var seededFaults = []struct {
	name string
	// kind and subject are the expected finding. cause is the injected fault that chaos must blame, and causeText a part of its
	// explanation.
	kind, subject, cause, causeText string
}{
	{name: "repeat", kind: "check", cause: "repeat:payment.jobs", causeText: "a side effect that is not safe to repeat"},
	{name: "memory", kind: "check", cause: "restart:payment", causeText: "state kept in memory"},
	{name: "order", kind: "check", cause: "reorder:payment.events", causeText: "events of different keys in order"},
	{name: "loop", kind: "loop", subject: "order.get"},
	{name: "dependency", kind: "dependency", subject: "user"},
}

// TestChaos checks that "shop chaos" reports each seeded fault, and reports nothing for the unchanged shop. All runs have the same flags,
// so that none is tuned to its defect. One minute is enough to inject each kind of fault.
func TestChaos(t *testing.T) {
	testenv.LongProof(t)
	t.Setenv("GOWORK", "off") // the copies of the shop are in no workspace
	var runs sync.WaitGroup   // t.Parallel would limit how many run at once, and these tests mostly wait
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

// TestSeededFaultsApply checks that each patch still applies. TestChaos would notice too, but only make prove runs it.
func TestSeededFaultsApply(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, fault := range seededFaults {
		copyWithFault(t, fault.name)
	}
}

// copyWithFault copies the shop's source to a temporary folder, and applies the named patch there.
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

// runChaos runs "shop chaos", checks its exit code and returns its report. The test binary serves as the shop, as the workload and as the
// final check.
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

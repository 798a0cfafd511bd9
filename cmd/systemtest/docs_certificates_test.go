//go:build linux

package systemtest

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/transport/runtime/testkit/testenv"
)

// TestCertificateCommands checks that the commands for secrets and certificates in docs/cluster.md succeed, including those in its table
// and those for bundles in the reference. Nodes only validate their settings here. Other tests run them, and use the files for
// Kubernetes.
func TestCertificateCommands(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	_, page, _ := strings.Cut(readPage(t, "docs/cluster.md"), "## One secret for all replicas\n")
	page, _, _ = strings.Cut(page, "## Addresses\n")
	_, bundles, found := strings.Cut(readPage(t, "docs/reference/membership.md"), "## Bundles\n")
	require.True(t, found)
	bundles, _, _ = strings.Cut(bundles, "\n## ")
	page += bundles
	script := `holon() { if [ "$1" = run ]; then shift; set -- config validate "$@"; fi; "` + binary + `" "$@"; }; kubectl() { :; }` + "\n"
	for _, block := range commandBlock.FindAllStringSubmatch(page, -1) {
		script += block[2]
	}
	for _, command := range regexp.MustCompile("`(holon cluster [^`]*--data-dir ca)`").FindAllStringSubmatch(page, -1) {
		script += command[1] + "\n"
	}
	require.Greater(t, strings.Count(script, "holon cluster"), 7)
	onMachine(t, func(m *machine) {
		c := exec.Command("bash", "-e", "-c", script+"wc -l < cluster.secret")
		c.Dir, c.Env = t.TempDir(), append(nodetest.CleanEnv(), "PATH="+os.Getenv("PATH"))
		out, err := c.CombinedOutput()
		if err != nil || !strings.HasSuffix(string(out), "\n1\n") {
			m.fail("%v: %s", err, out)
		}
	})
}

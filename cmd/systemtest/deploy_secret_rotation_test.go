//go:build linux

package systemtest

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// TestRotationOfAMountedSecret runs the commands of docs/cluster.md on a file that replicas mount as under Compose. No request may fail,
// and afterwards a node with only the old secret must not join. The replicas must warn if the file is then replaced.
func TestRotationOfAMountedSecret(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	takeCore(t)
	inOwnNetwork(t, func() {
		const replacedWarning = "a mounted file was replaced on the host"
		pl := deploy(t, binary, filepath.Join(shippedDeploy, "compose.yaml"))
		pl.secrets["old-secret"] = pl.secrets["cluster-secret"]
		pl.scale(2)
		pl.requireOneCluster()
		replicas := pl.activePods(pl.templates[0].name)
		shell := func(commands ...string) {
			script := strings.ReplaceAll(strings.Join(commands, "\n"), "cluster.secret", "cluster-secret")
			out, code := execInDir(t, pl.secretsDir, []string{"binary=" + binary}, "sh", "-ec", `holon() { "$binary" "$@"; }; `+script)
			require.Zero(t, code, out)
		}
		steps := documentedCommands(t, "cluster.md", "Rotate the secret")

		load := startLoad(t, burstLoad(), platformURL)
		shell(steps[0]...)
		awaitPodOutput(t, `using the new secrets.*"added":1`, replicas...)
		shell(steps[1]...)
		awaitPodOutput(t, `using the new secrets.*"dropped":1|`+replacedWarning, replicas...)

		// The outsider knows the replicas' DNS name, but neither they nor the proxy know the outsider.
		outsider := pl.templates[0]
		outsider.name, outsider.names, outsider.secrets = "outsider", nil, maps.Clone(outsider.secrets)
		outsider.secrets["/run/secrets/cluster-secret"] = "old-secret"
		pl.add(&outsider)
		refused := pl.activePods(outsider.name)[0]
		require.Eventually(t, func() bool {
			return strings.Contains(refused.output.String(), "another cluster_secret") || refused.countMembers(t) > 1
		}, time.Minute, 50*time.Millisecond)
		require.LessOrEqual(t, refused.countMembers(t), 1, "a node with only the old secret has joined")
		load.awaitOrders(50)
		load.stop()
		load.requireNoFailures()
		t.Logf("responses: %s", load)
		for _, p := range replicas {
			require.Equal(t, len(replicas), p.countMembers(t))
			require.NotContains(t, p.output.String(), replacedWarning)
			require.NotContains(t, p.output.String(), "cannot use the new secrets")
		}

		file := filepath.Join(pl.secretsDir, "cluster-secret")
		require.NoError(t, os.WriteFile(file+".next", runBinary(t, binary, "cluster", "secret"), 0o644))
		require.NoError(t, os.Rename(file+".next", file))
		awaitPodOutput(t, replacedWarning+".*cluster_secret", replicas...)
	})
}

// awaitPodOutput waits until the log of each pod matches a regular expression.
func awaitPodOutput(t *testing.T, pattern string, pods ...*pod) {
	t.Helper()
	wanted := regexp.MustCompile(pattern)
	for _, p := range pods {
		require.Eventually(t, func() bool { return wanted.MatchString(p.output.String()) }, time.Minute, 50*time.Millisecond, "%s does not log %q", p.host, pattern)
	}
}

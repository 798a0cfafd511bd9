package systemtest

import (
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/backup/continuous/target/targettest"
	"holon/cmd/internal/process/nodetest"
)

// bucketEnv returns the environment of a node that backs up to a bucket. It overrides any keys and endpoint of this machine.
func bucketEnv(b *targettest.Bucket) []string {
	return slices.Concat(b.Env, []string{"AWS_SESSION_TOKEN=", "HOLON_BACKUP_TO=" + b.Address, "HOLON_BACKUP_S3_ENDPOINT=" + b.Settings.S3.Endpoint})
}

// runWithEnv runs a command that must succeed, and returns what it has printed.
func runWithEnv(t testing.TB, env []string, args ...string) string {
	t.Helper()
	c := exec.CommandContext(t.Context(), binary, args...)
	c.Env = append(nodetest.CleanEnv(), env...)
	out, err := c.CombinedOutput()
	require.NoError(t, err, "%v: %s", args, out)
	return string(out)
}

// backupStatus returns the state of the continuous backup, nil where it is off.
func (p *process) backupStatus() *admin.ContinuousBackup {
	p.t.Helper()
	var s admin.NodeStatus
	p.GetAdminJSON("/status", &s)
	return s.ContinuousBackup
}

// awaitBackedUp waits until the continuous backup has all that the node has committed so far. Under load its lag may never be zero.
func (p *process) awaitBackedUp() {
	p.t.Helper()
	began := time.Now()
	require.Eventually(p.t, func() bool {
		var s admin.NodeStatus
		waited := time.Since(began)
		err := admin.Client{AdminAddr: p.Admin}.Get(p.t.Context(), "/status", &s)
		b := s.ContinuousBackup
		return err == nil && b != nil && b.Generation != "" && b.Lag() <= waited && len(b.UnsavedModules) == 0
	}, time.Minute, 10*time.Millisecond, "the backup does not catch up: %s", p)
}

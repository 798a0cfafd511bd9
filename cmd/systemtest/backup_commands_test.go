package systemtest

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/backup"
	"holon/transport/runtime/testkit/testenv"
)

// TestBackupUnderLoad checks that a backup taken under load is consistent and has every order that was acknowledged before it.
// Idempotency keys survive the restore too.
func TestBackupUnderLoad(t *testing.T) {
	testenv.Concurrent(t)
	t.Parallel()
	const clients, backups = 16, 3
	dir := t.TempDir()
	node := start(t, dir)
	load := startLoad(t, loadOptions{perSecond: saturatingRate, maxClients: clients, signUps: 3}, node.URL)
	var lost restoreLoss
	var to string
	var taken admin.BackupReply
	for n := range backups {
		load.awaitOrders(clients)
		to = filepath.Join(t.TempDir(), fmt.Sprint("backup", n))
		lost.backup = timed(func() {
			require.NoError(t, json.Unmarshal([]byte(runHolon(t, "backup", "--to", to, "--data-dir", dir, "-o", "json")), &taken))
		})
		require.Equal(t, []string{"order", "user"}, taken.Modules())
	}
	load.awaitOrders(2 * clients) // some of these began after the backup
	lost.stop = timed(load.stop)

	elsewhere := t.TempDir()
	out := runHolon(t, "restore", "--from", to, "--data-dir", elsewhere, "-o", "json")
	var restored backup.RestoreResult
	require.NoError(t, json.Unmarshal([]byte(out), &restored))
	other := start(t, elsewhere)
	load.setGateway(other.URL) // the tokens are still valid: the backup has the signing keys
	load.requireExactAfter(lost, other)
	first := load.purchases[0]
	again := load.customer().expect(201, "POST", "/orders", first.body, "Idempotency-Key", first.key)
	require.Equal(t, first.id, again.field(t, "id"))
	require.Equal(t, "true", again.header.Get("Idempotent-Replayed"))
	t.Logf("%d events waited in the backup for user; writers stood still for %d µs", restored.Stores[0].Prepared["open"], taken.HeldMicros)
}

// TestRestoreCommand checks that a node with a damaged file prints a restore command, and that holon restore repairs the file.
func TestRestoreCommand(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	node := start(t, dir)
	ada := &apiClient{t: t, url: node.URL}
	id := ada.register("ada@example.com")
	ada.expect(201, "POST", "/orders", oneBookOrder)
	node.AwaitEventsDelivered()
	to := filepath.Join(t.TempDir(), "back up")
	try := func(code int, args ...string) string {
		t.Helper()
		var out lockedBuffer
		require.Equal(t, code, cli.Run(t.Context(), append(args, "--config", "none"), program.CommandEnvironment{Program: testedProgram, Out: &out, Err: &out}), "%s", &out)
		return out.String()
	}
	require.Contains(t, try(exit.Usage, "backup", "--data-dir", dir), "needs --to DIR")
	require.Contains(t, try(exit.OK, "backup", "--to", to, "--data-dir", dir), "verified; writes paused for")
	require.Contains(t, try(exit.Failed, "backup", "--to", to, "--data-dir", dir), "it is not empty")
	require.Contains(t, try(exit.InUse, "restore", "--from", to, "--data-dir", dir), "stop node n1")
	node.Stop() // a clean stop moves the journal into the file
	node = start(t, dir)
	ada.url = node.URL
	ada.expect(201, "POST", "/orders", oneBookOrder) // after the backup
	node.AwaitEventsDelivered()
	node.Kill()

	require.Contains(t, try(exit.Usage, "restore", "--data-dir", dir), "needs --from DIR")
	require.Contains(t, try(exit.OK, "restore", "--from", to, "--dry-run", "--data-dir", dir), "is good")
	require.Contains(t, try(exit.Failed, "restore", "--from", to, "--data-dir", dir), "--replace")
	require.Contains(t, try(exit.Failed, "restore", "--from", to, "--data-dir", dir, "--only", "gateway"), `no module "gateway"`)

	file := filepath.Join(dir, "user.db")
	damaged, err := os.ReadFile(file)
	require.NoError(t, err)
	copy(damaged[8192:], make([]byte, 8*4096))
	require.NoError(t, os.WriteFile(file, damaged, 0o600))
	node = launch(t, dir)
	require.Equal(t, exit.Corrupt, node.Wait())
	node.AwaitOutput(fmt.Sprintf("→ holon restore --from '%s' --replace --data-dir %s", to, dir))
	after, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, damaged, after, "a damaged file is not touched")

	// The file of order is intact. Only user is restored, and it catches up on the missed events by itself.
	out := try(exit.OK, "restore", "--from", to, "--replace", "--data-dir", dir, "--only", "user")
	require.Contains(t, out, "correct it: order.customers, user.orders")
	node = start(t, dir)
	ada.url = node.URL
	ada.awaitCounted(id)
	node.AwaitEventsDelivered()
	require.Len(t, ada.requireCounted(id), 2)
	node.Kill()

	copy(damaged, "no manifest of a backup")
	require.NoError(t, os.WriteFile(filepath.Join(to, "manifest.json"), damaged[:100], 0o600))
	require.Contains(t, try(exit.Corrupt, "restore", "--from", to, "--replace", "--data-dir", dir), "is damaged: read manifest.json")
}

package shop

import (
	"encoding/json"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"shop/bank"

	"holon/transport/runtime/testkit/testenv"
)

// TestRestoreWarnsAboutCharges restores the module order from a backup that lacks ten charged orders. The restore must warn the
// operator about these charges, also with --dry-run.
func TestRestoreWarnsAboutCharges(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	server := httptest.NewServer(&bank.Bank{MaxAmount: bankLimit})
	defer server.Close()
	shop := startShop(t, server.URL, [][]string{{"gateway", "order", "payment", "registry", "user"}})
	dir, early, late := shop.dir, filepath.Join(t.TempDir(), "early"), filepath.Join(t.TempDir(), "late")
	runCommand := func(dir string, args ...string) string {
		t.Helper()
		out, err := shop.program.Command(append(args, "--config", "none", "--data-dir", dir)...).CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	buyer := signUp(t, shop.url)
	buyer.placeOrder("first", 100)
	shop.awaitAllEffects()
	runCommand(dir, "backup", "--to", early)
	for i := range 10 {
		buyer.placeOrder(strconv.Itoa(i), 100)
	}
	shop.awaitAllEffects()
	runCommand(dir, "backup", "--to", late)
	shop.nodes[0].Kill()

	page, err := os.ReadFile(filepath.Join("..", "..", "..", "..", "docs", "backups.md"))
	require.NoError(t, err)
	const charged = "payment.events has handled 10 events of order that the backup does not have.\n"
	const stays = charged + "  It CANNOT be corrected: the effects of such events stay, in its data and outside the program. Check them yourself.\n"
	require.Contains(t, string(page), stays)

	require.NotContains(t, runCommand(dir, "restore", "--from", late, "--only", "order", "--dry-run"), "has handled")
	require.Contains(t, runCommand(dir, "restore", "--from", early, "--dry-run"), charged+"  Its own data goes back with the backup. What it did outside")
	elsewhere := runCommand(t.TempDir(), "restore", "--from", early, "--only", "order")
	require.Regexp(t, `payment.events may have handled .* has no file of payment; .* on a database server.\n  It CANNOT be corrected`, elsewhere)
	require.Regexp(t, `user.orders may have handled .*\n  It will be corrected`, elsewhere)

	type subscriber struct {
		Subscriber string
		Events     int
		Corrected  bool
	}
	var report struct {
		Ahead []subscriber `json:"subscribers_ahead"`
	}
	require.NoError(t, json.Unmarshal([]byte(runCommand(dir, "restore", "--from", early, "--only", "order", "--dry-run", "-o", "json")), &report))
	require.ElementsMatch(t, []subscriber{{"payment.events", 10, false}, {"user.orders", 20, true}}, report.Ahead)
	for _, how := range []string{"--dry-run", "--replace"} {
		require.Contains(t, runCommand(dir, "restore", "--from", early, "--only", "order", how), stays)
	}
}

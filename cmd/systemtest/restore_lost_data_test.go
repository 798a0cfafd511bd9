package systemtest

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cmd/internal/node/homecheck"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/store"
	"holon/transport/runtime/testkit/testenv"
)

// TestLostStore checks that a node whose module data is missing starts only with --new-store or after a restore, and creates nothing
// before.
func TestLostStore(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	node := start(t, dir)
	ada := &apiClient{t: t, url: node.URL}
	ada.register("ada@example.com")
	to := filepath.Join(t.TempDir(), "backup")
	runHolon(t, "backup", "--to", to, "--data-dir", dir)
	node.Stop()
	file := filepath.Join(dir, store.FileOf("user"))
	require.NoError(t, os.Remove(file))

	refused := func(want ...string) {
		t.Helper()
		p := launch(t, dir)
		require.Equal(t, exit.Corrupt, p.Wait())
		for _, w := range want {
			p.AwaitOutput(w)
		}
	}
	refused("user.db is missing", "holon restore --from "+to+" --replace", "holon run --new-store user")
	require.NoFileExists(t, file)
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	refused("holon run --new-store user")

	node = start(t, dir, "--new-store", "user")
	bob := &apiClient{t: t, url: node.URL}
	bob.register("ada@example.com") // the new store does not have that address
	node.Stop()
	node = start(t, dir) // --new-store is needed only once
	node.Stop()

	runHolon(t, "restore", "--from", to, "--replace", "--data-dir", dir)
	node = start(t, dir)
	ada.url = node.URL
	ada.expect(201, "POST", "/sessions", `{"email":"ada@example.com","password":"correct horse"}`)
	node.Stop()

	p := launch(t, dir, "-m", "order", "--new-store", "user")
	require.Equal(t, exit.Usage, p.Wait())
	p.AwaitOutput("this node runs order")
}

// TestReplacedHomeListsItsEvents checks that a node which loses a module to another node after a partition lists the events that only
// it may have.
func TestReplacedHomeListsItsEvents(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	dir := t.TempDir()
	one := start(t, dir)
	ada := &apiClient{t: t, url: one.URL}
	ada.register("ada@example.com")
	id := ada.expect(201, "POST", "/orders", oneBookOrder).field(t, "id")
	one.AwaitEventsDelivered()
	one.Stop()

	taken := &cluster.TakenError{
		Module: "order",
		Winner: cluster.Home{Module: "order", StoreID: "s2", Node: "second", Addr: "10.0.0.2:7947", Epoch: uint32(time.Now().Add(-time.Minute).Unix())},
		Lost:   cluster.Home{Module: "order", StoreID: "s1", Node: "n1", Addr: "10.0.0.1:7947"},
	}
	err := homecheck.ExplainModuleTakeover(t.Context(), taken, []*cluster.TakenError{taken}, dir)
	text, code := exit.MessageAndCode(err)
	require.Equal(t, exit.InUse, code)
	for _, wantText := range []string{
		"node second at 10.0.0.2:7947 now runs module order, in place of this node", "store s2, which replaced the one here at ", "keeps its own data, in ",
		"Its 1 events that may be missing there", "leave this node stopped", "--new-store order",
	} {
		require.Contains(t, text, wantText)
	}
	_, path, _ := strings.Cut(text, "listed in ")
	path, _, _ = strings.Cut(path, "\n")
	list, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Contains(t, string(list), id)
	require.Contains(t, string(list), `"topic":"order.created"`)

	other := errors.New("something else")
	require.Equal(t, other, homecheck.ExplainModuleTakeover(t.Context(), other, nil, dir))
}

//go:build linux

package systemtest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal/exit"
	"holon/modules/modulestest/testenv"
)

// TestCopiesOfAStore moves a module's data to other nodes, by a restore and by a copy of the folder. Whoever comes with what
// it was copied from is refused: what was written since is not in there.
func TestCopiesOfAStore(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	s := startSplit(t, t.TempDir())
	ada := &person{t: t, url: s.gateway.URL}
	ada.register("ada@example.com")
	ada.ask(201, "POST", "/orders", oneBook)
	to, restored := filepath.Join(t.TempDir(), "backup"), t.TempDir()
	holon(t, "backup", "--to", to, "--node", "order", "--data-dir", s.dir)
	s.order.Stop()

	second := func(dir string) *process {
		t.Helper()
		return launch(t, dir, "--name", "second", "-m", "order", "--join", s.gossip())
	}
	write := func(p *process) {
		t.Helper()
		p.AwaitStarted()
		ada.ask(201, "POST", "/orders", oneBook)
		p.Stop()
	}
	holon(t, "restore", "--from", to, "--data-dir", restored)
	write(second(restored))
	write(second(restored))
	p := s.launch("order")
	require.Equal(t, exit.Corrupt, p.Wait(), "%s", p)
	p.AwaitOutput("on node second at ")

	copied := filepath.Join(t.TempDir(), "copied")
	require.NoError(t, os.CopyFS(copied, os.DirFS(restored)))
	write(second(copied))
	p = second(restored)
	require.Equal(t, exit.Corrupt, p.Wait(), "%s", p)
	p.AwaitOutput("and what was written there is missing here", "the same command with --new-store order")
	second(copied).AwaitStarted()
	require.Len(t, ada.allOrders(), 4)
}

// TestRestoreIsKnownToAllGroupings restores a monolith's data, and runs it on other nodes of the folder and back.
func TestRestoreIsKnownToAllGroupings(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	dir := t.TempDir()
	s := startSplit(t, dir)
	ada := &person{t: t, url: s.gateway.URL}
	ada.register("ada@example.com")
	ada.ask(201, "POST", "/orders", oneBook)
	s.order.AwaitDelivered()
	s.stop()

	to := filepath.Join(t.TempDir(), "backup")
	whole := start(t, dir)
	holon(t, "backup", "--to", to, "--data-dir", dir)
	whole.Stop()
	holon(t, "restore", "--from", to, "--replace", "--data-dir", dir)
	start(t, dir).Stop()

	s = startSplit(t, dir)
	ada.url = s.gateway.URL
	ada.signIn("ada@example.com")
	require.Len(t, ada.allOrders(), 1)
	s.stop()
	start(t, dir).Stop()
}

// TestCopyOfARunningNode is missing what was written after it was made, so it is refused once the node has gone.
func TestCopyOfARunningNode(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	s := startSplit(t, t.TempDir())
	ada := &person{t: t, url: s.gateway.URL}
	ada.register("ada@example.com")
	ada.ask(201, "POST", "/orders", oneBook)
	copied := filepath.Join(t.TempDir(), "copied")
	require.NoError(t, os.CopyFS(copied, os.DirFS(s.dir)))
	ada.ask(201, "POST", "/orders", oneBook)
	s.order.Stop()
	p := launch(t, copied, "--name", "second", "-m", "order", "--join", s.gossip())
	require.Equal(t, exit.Corrupt, p.Wait(), "%s", p)
	p.AwaitOutput("and what was written there is missing here")
	s.launch("order").AwaitStarted()
	require.Len(t, ada.allOrders(), 2)
}

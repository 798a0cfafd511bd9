//go:build linux

package systemtest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/testkit/testenv"
)

// TestCopiesOfAStore checks that a node with an older copy of a module's data is refused once a restored or copied store has taken
// writes.
func TestCopiesOfAStore(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	s := startSplit(t, t.TempDir())
	ada := &apiClient{t: t, url: s.gateway.URL}
	ada.register("ada@example.com")
	ada.expect(201, "POST", "/orders", oneBookOrder)
	to, restored := filepath.Join(t.TempDir(), "backup"), t.TempDir()
	runHolon(t, "backup", "--to", to, "--node", "order", "--data-dir", s.dir)
	s.order.Stop()

	second := func(dir string) *process {
		t.Helper()
		return launch(t, dir, "--name", "second", "-m", "order", "--join", s.gossipAddr())
	}
	write := func(p *process) {
		t.Helper()
		p.AwaitStarted()
		ada.expect(201, "POST", "/orders", oneBookOrder)
		p.Stop()
	}
	runHolon(t, "restore", "--from", to, "--data-dir", restored)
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

// TestRestoreIsKnownToAllGroupings checks that restored data works both on a single node and on split nodes in the same data dir.
func TestRestoreIsKnownToAllGroupings(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	dir := t.TempDir()
	s := startSplit(t, dir)
	ada := &apiClient{t: t, url: s.gateway.URL}
	ada.register("ada@example.com")
	ada.expect(201, "POST", "/orders", oneBookOrder)
	s.order.AwaitEventsDelivered()
	s.stop()

	to := filepath.Join(t.TempDir(), "backup")
	whole := start(t, dir)
	runHolon(t, "backup", "--to", to, "--data-dir", dir)
	whole.Stop()
	runHolon(t, "restore", "--from", to, "--replace", "--data-dir", dir)
	start(t, dir).Stop()

	s = startSplit(t, dir)
	ada.url = s.gateway.URL
	ada.signIn("ada@example.com")
	require.Len(t, ada.allOrders(), 1)
	s.stop()
	start(t, dir).Stop()
}

// TestCopyOfARunningNode checks that a copy of a running node's folder is refused later, because it lacks the writes after the copy.
func TestCopyOfARunningNode(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	s := startSplit(t, t.TempDir())
	ada := &apiClient{t: t, url: s.gateway.URL}
	ada.register("ada@example.com")
	ada.expect(201, "POST", "/orders", oneBookOrder)
	copied := filepath.Join(t.TempDir(), "copied")
	require.NoError(t, os.CopyFS(copied, os.DirFS(s.dir)))
	ada.expect(201, "POST", "/orders", oneBookOrder)
	s.order.Stop()
	p := launch(t, copied, "--name", "second", "-m", "order", "--join", s.gossipAddr())
	require.Equal(t, exit.Corrupt, p.Wait(), "%s", p)
	p.AwaitOutput("and what was written there is missing here")
	s.launch("order").AwaitStarted()
	require.Len(t, ada.allOrders(), 2)
}

// TestFrozenNodeComesBack checks that a suspended node whose module was restored elsewhere exits when it resumes, without
// acknowledging any write.
func TestFrozenNodeComesBack(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	pauses := []time.Duration{6 * time.Second}
	if testenv.Proving() {
		pauses = []time.Duration{6 * time.Second, 20 * time.Second, 40 * time.Second, 70 * time.Second}
	}
	var runs sync.WaitGroup // not t.Parallel, which would keep other tests from running while these only wait
	for i, pause := range pauses {
		module := [...]string{"order", "user"}[i%2]
		runs.Go(func() {
			t.Run(fmt.Sprint(module, " for ", pause), func(t *testing.T) { checkFrozenNode(t, module, pause) })
		})
	}
	runs.Wait()
}

func checkFrozenNode(t *testing.T, module string, frozen time.Duration) {
	busy := testDuration(time.Second, 4*time.Second) // how long the load runs before the node resumes
	s := startSplit(t, t.TempDir())
	old := map[string]*process{"order": s.order, "user": s.user}[module]
	load := newLoad(t, loadOptions{perSecond: 200}, s.gateway.URL)
	old.AwaitEventsDelivered()
	to, restored := filepath.Join(t.TempDir(), "backup"), t.TempDir()
	runHolon(t, "backup", "--to", to, "--node", module, "--data-dir", s.dir)

	require.NoError(t, old.Freeze())
	woken := time.Now().Add(frozen)
	runHolon(t, "restore", "--from", to, "--data-dir", restored)
	second := start(t, restored, "--name", "second", "-m", module, "--join", s.gossipAddr())
	require.Eventually(t, func() bool { // otherwise an order might go to the frozen node, with an unknown outcome
		var seen admin.MemberList
		require.NoError(t, admin.Client{Name: "g", AdminAddr: s.gateway.Admin}.Get(t.Context(), "/members", &seen))
		return slices.ContainsFunc(seen.Homes, func(h admin.ModuleDataLocation) bool { return h.Module == module && h.Node == "second" }) &&
			!slices.ContainsFunc(seen.Nodes, func(n admin.Member) bool { return n.Node == module }) // calls follow the view, which lags behind homes
	}, time.Minute, 10*time.Millisecond)

	load.requireOrder()
	<-time.After(time.Until(woken) - busy)
	load.start()
	<-time.After(time.Until(woken))
	old.Signal(syscall.SIGCONT)
	require.Equal(t, exit.InUse, old.Wait(), "%s", old)
	old.AwaitOutput("node second at "+second.RPCAddr()+" now runs module "+module, "events that may be missing there are listed in "+s.dir)
	old.RequireOutputLacks("panic")
	load.awaitOrders(50)
	load.requireExact(slices.DeleteFunc([]*process{s.order, s.user, second}, func(p *process) bool { return p == old })...)
}

// TestFrozenNodeMeetsItsCopy checks that a suspended node exits when a copy of it, as from a machine snapshot, runs under its name. It
// resumes at the worst moment, when the copy has just taken over the module.
func TestFrozenNodeMeetsItsCopy(t *testing.T) {
	testenv.Slow(t)
	times := 1
	if testenv.Proving() {
		times = 5
	}
	for i := range times {
		t.Run(fmt.Sprint(i), checkFrozenNodeWithCopy)
	}
}

func checkFrozenNodeWithCopy(t *testing.T) {
	s := &splitCluster{t: t, dir: t.TempDir()}
	s.gateway = start(t, s.dir, "--name", "g", "-m", "gateway,registry")
	s.user = s.launch("user")
	s.user.AwaitStarted()
	run := func(dir string) *process {
		p := launch(t, dir, "--name", "order", "-m", "order", "--join", s.gossipAddr())
		p.URL = s.gateway.URL
		return p
	}
	first, second := t.TempDir(), filepath.Join(t.TempDir(), "copy")
	old := run(first)
	old.AwaitStarted()
	load := startLoad(t, loadOptions{perSecond: saturatingRate}, s.gateway.URL)
	load.awaitOrders(50)

	require.NoError(t, old.Freeze())
	require.NoError(t, os.CopyFS(second, os.DirFS(first)))
	heir := run(second)
	heir.AwaitStarted()
	old.Signal(syscall.SIGCONT)
	require.Equal(t, exit.InUse, old.Wait(), "%s", old)
	load.awaitOrders(50)
	load.requireExact(heir)
}

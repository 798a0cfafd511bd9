//go:build linux

package systemtest

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli"
	"holon/cmd/internal/cli/inspect"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/registry"
	"holon/transport/runtime/testkit/testenv"
)

// TestDrain checks that a draining node is shown as such everywhere and still serves, and that it can be undrained or stopped.
func TestDrain(t *testing.T) {
	testenv.Concurrent(t)
	t.Parallel()
	s := startSplit(t, t.TempDir())
	command := func(code int, args ...string) string { t.Helper(); return runCLIInDir(t, s.dir, code, args...) }
	ada := &apiClient{t: t, url: s.gateway.URL}
	id := ada.register("ada@example.com")

	require.Contains(t, command(exit.Failed, "drain"), "several nodes run")
	require.Contains(t, command(exit.Failed, "drain", "nobody"), `unknown node "nobody"`)
	dry := command(exit.OK, "drain", "order", "--dry-run")
	require.Contains(t, dry, "be chosen last, fail")
	require.Contains(t, dry, "order      is ready on no other node")
	command(exit.OK, "health", "--node", "order")

	// The watcher must start from the state "ready", which gossip brings to its node a little later.
	require.Eventually(t, func() bool {
		var members admin.MemberList
		err := admin.Client{Name: "g", AdminAddr: s.gateway.Admin}.Get(t.Context(), "/members", &members)
		return err == nil && slices.ContainsFunc(members.Nodes, func(m admin.Member) bool { return m.Node == "order" && m.State == "ready" })
	}, time.Minute, 10*time.Millisecond)
	ctx, stop := context.WithCancel(t.Context())
	var watched lockedBuffer
	watch := make(chan int, 1)
	go func() {
		watch <- cli.Run(ctx, []string{"members", "-w", "--node", "g", "--config", "none", "--data-dir", s.dir}, program.CommandEnvironment{Program: testedProgram, Out: &watched, Err: &watched})
	}()
	require.Eventually(t, func() bool { return strings.Contains(watched.String(), "HOME OF") }, time.Minute, time.Millisecond)

	require.Contains(t, command(exit.OK, "drain", "order"), "→ holon undrain order")
	command(exit.OK, "drain", "order") // the command is idempotent
	require.Contains(t, command(exit.Failed, "health", "--node", "order"), "node: the node is draining since")
	require.Contains(t, command(exit.OK, "describe", "--node", "order"), "is DRAINING since")
	require.Eventually(t, func() bool { return strings.Contains(watched.String(), "order  draining (was ready)") }, time.Minute, time.Millisecond, "%s", &watched)
	require.Regexp(t, `order +remote +\S+ +draining +0 +- +last +it is draining`, command(exit.OK, "explain", "POST", "/orders"))
	require.Regexp(t, `order +1 +order +remote +\S+ +draining`, command(exit.OK, "services", "--node", "g"))
	reader := &apiClient{t: t, url: ada.url, token: createLeaseKey(t, s.dir)}
	require.Equal(t, "draining", instanceState(reader, "order"))
	require.Equal(t, "ready", instanceState(reader, "user"))

	ada.expect(201, "POST", "/orders", oneBookOrder)
	require.Eventually(t, func() bool {
		var now admin.NodeStatus
		require.NoError(t, admin.Client{Name: "order", AdminAddr: s.order.Admin}.Get(t.Context(), "/status", &now))
		return slices.ContainsFunc(inspect.FindModuleStatus(&now, "order").Problems, func(why string) bool { return strings.Contains(why, "draining and delivers no events") })
	}, time.Minute, 10*time.Millisecond, "its events wait, and say why")
	require.Contains(t, command(exit.OK, "drain", "order", "--dry-run"), "waits here  1 event for user.orders")
	require.Contains(t, command(exit.OK, "undrain", "order"), "is back in service")
	require.Contains(t, command(exit.OK, "undrain", "order"), "was not draining")
	s.order.AwaitEventsDelivered()
	require.Len(t, ada.requireCounted(id), 1)
	command(exit.OK, "health", "--node", "order")

	ada.expect(200, "GET", "/health?ready=true", "")
	command(exit.OK, "drain", "g")
	require.Equal(t, "not_ready", ada.expect(503, "GET", "/health?ready=true", "").field(t, "code"))
	ada.expect(200, "GET", "/health", "")
	command(exit.OK, "undrain", "g")
	ada.expect(200, "GET", "/health?ready=true", "")

	stopped := command(exit.OK, "drain", "order", "--exit")
	require.Contains(t, stopped, "node order has stopped")
	require.Equal(t, exit.OK, s.order.Wait())
	require.Regexp(t, `order +- +nobody`, command(exit.OK, "services", "--node", "g"))
	require.Contains(t, command(exit.OK, "explain", "POST", "/orders"), "none: the response would be 503")
	require.Eventually(t, func() bool { // on a slow machine the watcher may miss the drain, and prints "gone"
		return strings.Contains(watched.String(), "order  left") || strings.Contains(watched.String(), "order  gone")
	}, time.Minute, time.Millisecond)
	stop()
	require.Equal(t, exit.OK, <-watch)
}

// instanceState returns the state of a service's only instance, as the public API reports it.
func instanceState(p *apiClient, service string) string {
	p.t.Helper()
	var l registry.Listing
	require.NoError(p.t, json.Unmarshal(p.expect(200, "GET", "/registry/services/"+service, "").body, &l))
	require.Len(p.t, l.Instances, 1)
	return l.Instances[0].State
}

// TestCommandsReachOtherDataDirs checks that commands reach a node with another data dir through a local node, whose token they can
// read.
func TestCommandsReachOtherDataDirs(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	s := startSplit(t, t.TempDir())
	far := start(t, t.TempDir(), "--name", "far", "-m", "registry", "--join", s.gossipAddr())
	seen := func() bool {
		return strings.Contains(runCLIInDir(t, s.dir, exit.OK, "describe", "--cluster"), "node far (holon "+testedProgram.Version+") is ready")
	}
	require.Eventually(t, seen, time.Minute, 10*time.Millisecond)
	require.Contains(t, runCLIInDir(t, s.dir, exit.OK, "drain", "far"), "registry   goes on with g")
	require.Contains(t, runCLIInDir(t, far.Dir, exit.Failed, "health"), "draining")
	require.Contains(t, runCLIInDir(t, s.dir, exit.OK, "describe", "--cluster"), "node far (holon "+testedProgram.Version+") is DRAINING")
	require.Contains(t, runCLIInDir(t, s.dir, exit.OK, "undrain", "far"), "node far is back in service")
	runCLIInDir(t, far.Dir, exit.OK, "health")
	require.Contains(t, runCLIInDir(t, t.TempDir(), exit.Failed, "drain", "far", "--admin", s.gateway.Admin), "need the token")

	require.NoError(t, far.Freeze())
	whole := runCLIInDir(t, s.dir, exit.OK, "describe", "--cluster")
	far.Signal(syscall.SIGCONT)
	require.Regexp(t, `node far on 127.0.0.1:\d+ is ready and did not report its status\n  !! no answer on 127.0.0.1:\d+ within 3s`, whole)
	require.Regexp(t, `node user .* is ready, up .*\n  user +ready since`, whole)

	require.Eventually(t, seen, time.Minute, 10*time.Millisecond, "it may have been taken for dead")
	require.Contains(t, runCLIInDir(t, s.dir, exit.OK, "drain", "far", "--exit"), "node far has stopped")
	require.Equal(t, exit.OK, far.Wait())
}

package systemtest

import (
	"net"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// TestNothingIsShedBelowCapacity checks that a node with one core sheds none of 600 cheap requests a second. The requests close their
// connections or take 200 ms, and sign-ins keep the core busy at first. The test is not parallel, because beside other tests the node
// might really lack CPU.
func TestNothingIsShedBelowCapacity(t *testing.T) {
	testenv.Deep(t)
	slow := newFakeUpstream(t, func(w http.ResponseWriter, r *http.Request) {
		<-time.After(200 * time.Millisecond)
		respondOK(w, r)
	})
	dir := t.TempDir()
	file := writeConfig(t, dir, "gateway: {routes: [{name: slow, path: /slow, auth: none, upstreams: [{url: '"+slow.URL+"'}]}]}")
	node := startWithEnv(t, []string{"GOMAXPROCS=1"}, dir, "--config", file)
	ada := &apiClient{t: t, url: node.URL}
	ada.register("ada@example.com")
	closing, keeping := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}, &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1000}}
	defer keeping.CloseIdleConnections()

	var closed, kept statusCounts
	var running sync.WaitGroup
	running.Go(func() {
		for range 4 {
			_, _ = ada.send("POST", "/sessions", `{"email":"ada@example.com","password":"a wrong guess"}`) // it costs a hash
		}
	})
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for range testDuration(4*time.Second, 30*time.Second) / (10 * time.Millisecond) {
		<-tick.C
		for range 3 {
			running.Go(func() { closed.add(getOnce(closing, node.URL+"/orders")) })
			running.Go(func() { kept.add(getOnce(keeping, node.URL+"/slow")) })
		}
	}
	running.Wait()
	codes := closed.take()
	t.Logf("closed connections: %v, slow route: %v", codes, kept.take())
	require.Len(t, codes, 1)
	require.Positive(t, codes[http.StatusUnauthorized])
	node.RequireOutputLacks("this node is overloaded")
}

// TestFewDescriptors checks that a node keeps working when clients open more connections than it has file descriptors.
func TestFewDescriptors(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	limited := func(c *exec.Cmd) {
		c.Args = append([]string{"sh", "-c", `ulimit -n 300; exec "$0" "$@"`, c.Path}, c.Args[1:]...)
		c.Path = "/bin/sh"
	}
	node := launchWith(t, t.TempDir(), limited)
	node.AwaitStarted()
	node.AwaitOutput("fewer connections than configured")
	ada := &apiClient{t: t, url: node.URL}
	ada.register("ada@example.com")

	var idleConns []net.Conn
	leave := func() {
		for _, c := range idleConns {
			_ = c.Close()
		}
		idleConns = nil
	}
	t.Cleanup(leave)
	for range 400 {
		c, err := net.Dial("tcp", strings.TrimPrefix(node.URL, "http://"))
		require.NoError(t, err)
		idleConns = append(idleConns, c)
	}
	admin := &apiClient{t: t, url: "http://" + node.Admin}
	admin.expect(200, "GET", "/readyz", "")
	admin.expect(200, "GET", "/status", "")
	// The node closes an idle connection to accept a new one.
	fresh := &http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	require.True(t, ada.sendOnce(fresh, "GET", "/orders", "", 200))
	leave()
	ada.expect(201, "POST", "/orders", oneBookOrder)
	node.RequireOutputLacks("too many open files")
}

package systemtest

import (
	"net"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
)

// TestFewDescriptors opens more connections than the process may have files. Those beyond wait for idle ones to make room; the node
// goes on and looks after its own files.
func TestFewDescriptors(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	limited := func(c *exec.Cmd) {
		c.Args = append([]string{"sh", "-c", `ulimit -n 300; exec "$0" "$@"`, c.Path}, c.Args[1:]...)
		c.Path = "/bin/sh"
	}
	node := launchWith(t, t.TempDir(), limited)
	node.AwaitStarted()
	node.AwaitOutput("fewer connections than configured")
	ada := &person{t: t, url: node.URL}
	ada.register("ada@example.com")

	var crowd []net.Conn
	leave := func() {
		for _, c := range crowd {
			_ = c.Close()
		}
		crowd = nil
	}
	t.Cleanup(leave)
	for range 400 {
		c, err := net.Dial("tcp", strings.TrimPrefix(node.URL, "http://"))
		require.NoError(t, err)
		crowd = append(crowd, c)
	}
	admin := &person{t: t, url: "http://" + node.Admin}
	admin.ask(200, "GET", "/readyz", "")
	admin.ask(200, "GET", "/status", "")
	// Whoever has nothing to say makes room for somebody who has.
	fresh := &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	require.True(t, ada.once(fresh, "GET", "/orders", "", 200))
	leave()
	ada.ask(201, "POST", "/orders", oneBook)
	node.RequireNoOutput("too many open files")
}

//go:build linux

package systemtest

import (
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// greeting opens a connection as a node of any release does, by bash, which every user of the machine has.
const greeting = `exec 3<>/dev/tcp/$0/$1 && printf 'HOLON/1\n\0\0\0\3\1\0\0\0\0\0\0\0\0\1\1\1' >&3 && head -c 200 <&3 | tr -c '[:print:]' ' '`

// TestStrangersOnTheMachine: the port between nodes takes calls in anybody's name from processes of the node's user, who could read
// its token anyway, and none from other users.
func TestStrangersOnTheMachine(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("only root can run a program as another user")
	}
	node := start(t, t.TempDir())
	host, port, err := net.SplitHostPort(node.NodeAddr())
	require.NoError(t, err)
	say := func(who uint32, script string) string {
		c := exec.CommandContext(t.Context(), "bash", "-c", script, host, port)
		c.Dir = "/"
		c.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: who, Gid: who}}
		out, err := c.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	require.Contains(t, say(0, greeting), "order.cancel")
	refused := say(65534, greeting)
	require.NotContains(t, refused, "order.cancel")
	require.Contains(t, refused, "belongs to user 65534 and this node to user 0")
	web := say(65534, `exec 3<>/dev/tcp/$0/$1 && printf 'GET / HTTP/1.1\r\nHost: a\r\n\r\n' >&3 && cat <&3`)
	require.Contains(t, web, "HTTP/1.1 403 Forbidden")
	require.Contains(t, web, "belongs to user 65534")
	node.AwaitOutput("reason=unproved")
	node.Stop()
}

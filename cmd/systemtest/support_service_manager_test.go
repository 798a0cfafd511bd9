package systemtest

import (
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// serviceManager hears what processes say to whoever started them, as systemd does.
type serviceManager struct {
	socketPath string
	messages   chan string
}

func startServiceManager(t testing.TB) *serviceManager {
	t.Helper()
	m := &serviceManager{socketPath: filepath.Join(t.TempDir(), "notify"), messages: make(chan string, 16)}
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: m.socketPath, Net: "unixgram"})
	require.NoError(t, err)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		buf := make([]byte, 1024)
		for {
			n, err := conn.Read(buf)
			if err != nil {
				return
			}
			m.messages <- string(buf[:n])
		}
	}()
	t.Cleanup(func() {
		require.NoError(t, conn.Close())
		<-ended
	})
	return m
}

// attach tells a command where to say it.
func (m *serviceManager) attach(c *exec.Cmd) { c.Env = append(c.Env, "NOTIFY_SOCKET="+m.socketPath) }

// nextMessage is what was said next, but for how far a start is, which a slow one tells.
func (m *serviceManager) nextMessage(t testing.TB) string {
	t.Helper()
	late := time.After(30 * time.Second)
	for {
		select {
		case s := <-m.messages:
			if !strings.HasPrefix(s, "STATUS=") {
				return s
			}
		case <-late:
			require.FailNow(t, "nothing was said")
		}
	}
}

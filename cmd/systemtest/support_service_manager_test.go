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

// serviceManager receives the notifications that processes send to NOTIFY_SOCKET, as systemd does.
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

// attach makes a command send its notifications to this manager.
func (m *serviceManager) attach(c *exec.Cmd) { c.Env = append(c.Env, "NOTIFY_SOCKET="+m.socketPath) }

// nextMessage returns the next notification. It skips STATUS= messages, which a slow start sends.
func (m *serviceManager) nextMessage(t testing.TB) string {
	t.Helper()
	late := time.After(time.Minute)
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

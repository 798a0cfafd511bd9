package pgserver

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// nobodyID is the user and group ID under which PostgreSQL's programs run if the test runs as root, because they refuse to run as
// root.
const nobodyID = 65534

// TempDir creates a temporary folder to which a program started by Command can write. The caller must remove it, because the shared
// server outlives the test that starts it.
func TempDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "holon-postgres-")
	require.NoError(t, err)
	if os.Geteuid() == 0 {
		if err := os.Chown(dir, nobodyID, nobodyID); err != nil {
			t.Fatal(errors.Join(err, os.Remove(dir)))
		}
	}
	return dir
}

// Command returns a command that runs in dir. If the test runs as root, the command runs as the user nobody.
func Command(dir, path string, args ...string) *exec.Cmd {
	c := exec.CommandContext(context.Background(), path, args...)
	c.Dir, c.Env = dir, append(os.Environ(), "LC_ALL=C", "HOME="+dir)
	if os.Geteuid() == 0 {
		c.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobodyID, Gid: nobodyID}}
	}
	return c
}

// Listen listens on a free port of the loopback address.
func Listen() (net.Listener, error) {
	return new(net.ListenConfig).Listen(context.Background(), "tcp", "127.0.0.1:0")
}

// FreePort returns a free TCP port for a server that is about to start.
//
// It reserves the port by leaving a closed connection in the state TIME_WAIT. For about a minute, the system then does not assign the
// port to another test. A server can still bind the port explicitly.
func FreePort() (int, error) {
	listener, err := Listen()
	if err != nil {
		return 0, err
	}
	client, err := new(net.Dialer).DialContext(context.Background(), "tcp", listener.Addr().String())
	if err != nil {
		return 0, errors.Join(err, listener.Close())
	}
	server, err := listener.Accept()
	if err == nil {
		err = server.Close() // the side that closes first gets TIME_WAIT
	}
	return listener.Addr().(*net.TCPAddr).Port, errors.Join(err, client.Close(), listener.Close())
}

package pgserver

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"syscall"
)

// nobody is whom the programs run as when the test is root: they refuse to run as root.
const nobody = 65534

// TempDir makes a folder that the programs may write to.
func TempDir() (string, error) {
	dir, err := os.MkdirTemp("", "holon-postgres-")
	if err != nil || os.Geteuid() != 0 {
		return dir, err
	}
	if err := os.Chown(dir, nobody, nobody); err != nil {
		return "", errors.Join(err, os.Remove(dir))
	}
	return dir, nil
}

// Command returns a command that runs in dir, and not as root.
func Command(dir, path string, args ...string) *exec.Cmd {
	c := exec.CommandContext(context.Background(), path, args...)
	c.Dir, c.Env = dir, append(os.Environ(), "LC_ALL=C", "HOME="+dir)
	if os.Geteuid() == 0 {
		c.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	}
	return c
}

// Listen listens on a free port of the loopback address.
func Listen() (net.Listener, error) {
	return new(net.ListenConfig).Listen(context.Background(), "tcp", "127.0.0.1:0")
}

// FreePort returns a port that was free a moment ago.
func FreePort() (int, error) {
	free, err := Listen()
	if err != nil {
		return 0, err
	}
	return free.Addr().(*net.TCPAddr).Port, free.Close()
}

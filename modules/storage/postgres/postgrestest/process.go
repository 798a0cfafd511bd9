package postgrestest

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

// tempDir makes a folder that the programs may write to.
func tempDir() (string, error) {
	dir, err := os.MkdirTemp("", "holon-postgres-")
	if err != nil || os.Geteuid() != 0 {
		return dir, err
	}
	if err := os.Chown(dir, nobody, nobody); err != nil {
		return "", errors.Join(err, os.Remove(dir))
	}
	return dir, nil
}

func command(dir, path string, args ...string) *exec.Cmd {
	c := exec.CommandContext(context.Background(), path, args...)
	c.Dir, c.Env = dir, append(os.Environ(), "LC_ALL=C", "HOME="+dir)
	if os.Geteuid() == 0 {
		c.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	}
	return c
}

func listen() (net.Listener, error) {
	return new(net.ListenConfig).Listen(context.Background(), "tcp", "127.0.0.1:0")
}

func freePort() (int, error) {
	free, err := listen()
	if err != nil {
		return 0, err
	}
	return free.Addr().(*net.TCPAddr).Port, free.Close()
}

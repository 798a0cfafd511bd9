package dev

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"holon/cmd/internal/process"
)

// stopWithin is how long a node has to finish its requests before it is killed. A stream would hold up each restart for much longer.
const stopWithin = 5 * time.Second

// node is one process of the program. Dev is its service manager: it passes the socket (sd_listen_fds) and hears when the node is ready
// (sd_notify).
type node struct {
	// title names it in messages.
	title string
	// public says that it serves the socket.
	public bool

	process      *exec.Cmd
	ready, ended chan struct{}
}

// launch starts a command. The socket may be nil. exited is called when the process and its children are gone.
func (n *node) launch(c *exec.Cmd, socket *os.File, exited func()) error {
	g, err := process.New("", "holon-dev-")
	if err != nil {
		return err
	}
	notices, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(g.Dir, "notify")})
	if err != nil {
		_ = g.Close() // its folder is temporary
		return fmt.Errorf("listen for the start of %s: %w", n.title, err)
	}
	c.Env = append(slices.Clone(c.Env), "NOTIFY_SOCKET="+notices.LocalAddr().String())
	if n.public = socket != nil; n.public {
		c.Env, c.ExtraFiles = append(c.Env, "LISTEN_FDS=1", "LISTEN_FDNAMES=http"), []*os.File{socket}
		// LISTEN_PID must be the id of the new process, which only that process knows.
		c.Path, c.Args = "/bin/sh", append([]string{"sh", "-c", `LISTEN_PID=$$ exec "$0" "$@"`}, c.Args...)
	}
	g.Adopt(c)
	if err := c.Start(); err != nil {
		_ = notices.Close() // nothing was written
		_ = g.Close()       // its folder is temporary
		return fmt.Errorf("start %s: %w", n.title, err)
	}
	n.process, n.ready, n.ended = c, make(chan struct{}), make(chan struct{})
	var listening sync.WaitGroup
	listening.Go(func() { n.listen(notices) })
	go func() {
		defer close(n.ended)
		_ = c.Wait()        // ProcessState has the outcome
		_ = notices.Close() // nothing was written
		listening.Wait()
		_ = g.Close() // its folder is temporary
		exited()
	}()
	return nil
}

// listen reads until the end, because a node blocks when its notices are not read.
func (n *node) listen(notices io.Reader) {
	ready := sync.OnceFunc(func() { close(n.ready) })
	for notice := make([]byte, 4096); ; {
		size, err := notices.Read(notice)
		if err != nil {
			return
		}
		if slices.Contains(strings.Split(string(notice[:size]), "\n"), "READY=1") {
			ready()
		}
	}
}

// await returns when the node is ready.
func (n *node) await(ctx context.Context) error {
	select {
	case <-n.ready:
		return nil
	case <-n.ended:
		return fmt.Errorf("%s did not start (%s)", n.title, n.process.ProcessState)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// stop returns when the process is gone, and reports whether it had to be killed.
func (n *node) stop() (killed bool) {
	_ = n.process.Process.Signal(syscall.SIGTERM) // it may have ended already
	select {
	case <-n.ended:
		return false
	case <-time.After(stopWithin):
		_ = n.process.Process.Kill() // likewise
		<-n.ended
		return true
	}
}

package dev

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// guardScript waits for the end of its standard input, which comes also when dev is killed. Then it ends its process group, and removes
// the folder $0. Linux has a signal for the death of a parent, but macOS does not, and that signal would not reach a compiler.
const guardScript = `trap '' TERM; read -r _; kill -TERM 0; rm -rf "$0"; kill -KILL 0`

// group is a process group that does not outlive dev. A Ctrl-C in the terminal does not reach it.
type group struct {
	// scratch is a folder that lasts as long as the group.
	scratch string
	guard   *exec.Cmd
}

// newGroup makes the scratch folder in parent, or in the system's place for temporary files if parent is empty.
func newGroup(parent string) (*group, error) {
	scratch, err := os.MkdirTemp(parent, "holon-dev-")
	if err != nil {
		return nil, fmt.Errorf("make a temporary folder: %w", err)
	}
	guard := exec.CommandContext(context.Background(), "/bin/sh", "-c", guardScript, scratch) // close ends it
	guard.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if _, err = guard.StdinPipe(); err == nil {
		err = guard.Start()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start a shell: %w", err), os.Remove(scratch))
	}
	return &group{scratch: scratch, guard: guard}, nil
}

// adopt makes a command start in the group.
func (g *group) adopt(c *exec.Cmd) {
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pgid: g.guard.Process.Pid}
	c.WaitDelay = time.Second // a child of the command may hold its output open
}

// kill ends all processes of the group. It must not be called after close, when another group may have the id.
func (g *group) kill() error { return syscall.Kill(-g.guard.Process.Pid, syscall.SIGKILL) }

// close kills what is left of the group.
func (g *group) close() {
	_ = g.kill()                // it may be empty already
	_ = g.guard.Wait()          // it was killed
	_ = os.RemoveAll(g.scratch) // it is temporary
}

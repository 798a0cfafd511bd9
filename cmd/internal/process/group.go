package process

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

// guardScript waits for the end of its standard input, which comes also when its parent is killed. Then it ends its process group, and removes
// the folder $0. Linux has a signal for the death of a parent, but macOS does not, and that signal would not reach a compiler. The kernel
// sends SIGHUP to an orphaned group that has a stopped process.
const guardScript = `trap '' TERM HUP; read -r _; kill -TERM 0; rm -rf "$0" || rm -rf "$0"; kill -KILL 0`

// Group is a process group. A Ctrl-C in the terminal does not reach it.
type Group struct {
	// Dir is a folder that lasts as long as the group.
	Dir   string
	guard *exec.Cmd
}

// NewGroup starts a group. It makes Dir as os.MkdirTemp(parent, pattern) does.
func NewGroup(parent, pattern string) (*Group, error) {
	dir, err := os.MkdirTemp(parent, pattern)
	if err != nil {
		return nil, fmt.Errorf("make a temporary folder: %w", err)
	}
	guard := exec.CommandContext(context.Background(), "/bin/sh", "-c", guardScript, dir) // Close ends it
	guard.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if _, err = guard.StdinPipe(); err == nil {
		err = guard.Start()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("cannot start /bin/sh, which ends child processes when this one dies: %w", err), os.Remove(dir))
	}
	return &Group{Dir: dir, guard: guard}, nil
}

// Command returns a command that starts in the group. When ctx ends, all processes of the group are killed.
func (g *Group) Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.SysProcAttr, cmd.Cancel = &syscall.SysProcAttr{Setpgid: true, Pgid: g.guard.Process.Pid}, g.kill
	cmd.WaitDelay = time.Second // a child of the command may hold its output open
	return cmd
}

// Terminate sends SIGTERM to all processes of the group. It must not be called after Close, when another group may have the id.
func (g *Group) Terminate() error { return syscall.Kill(-g.guard.Process.Pid, syscall.SIGTERM) }

// kill is Terminate with SIGKILL.
func (g *Group) kill() error { return syscall.Kill(-g.guard.Process.Pid, syscall.SIGKILL) }

// Close kills what is left of the group, and removes Dir.
func (g *Group) Close() error {
	_ = g.kill()       // it may be empty already
	_ = g.guard.Wait() // it was killed
	if os.RemoveAll(g.Dir) == nil {
		return nil
	}
	// A command may have left read-only folders, as Go's module cache has.
	_ = filepath.WalkDir(g.Dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			_ = os.Chmod(path, 0o700) //nolint:gosec // it is a folder; RemoveAll reports what stays
		}
		return nil
	})
	return os.RemoveAll(g.Dir)
}

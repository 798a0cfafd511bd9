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

// cleanupScript is a shell script that kills a process group and removes its folder, $0, when this process dies. The script detects the
// death by the end of its standard input, which works even after kill -9.
//
// Linux has a signal for the death of a parent, but macOS does not. That signal would also miss grandchildren, such as a compiler. The
// script ignores SIGHUP, which the kernel sends to an orphaned group that has a paused process.
const cleanupScript = `trap '' TERM HUP; read -r _; kill -TERM 0; rm -rf "$0" || rm -rf "$0"; kill -KILL 0`

// Group is a process group that does not outlive this process, not even after kill -9. A Ctrl-C in the terminal does not reach the
// group.
type Group struct {
	// Dir is a temporary folder that is removed when the group ends.
	Dir          string
	cleanupShell *exec.Cmd
}

// NewGroup starts an empty process group with a temporary folder. The arguments name the folder, as for os.MkdirTemp. The caller must
// call Close.
func NewGroup(parentDir, dirPattern string) (*Group, error) {
	dir, err := os.MkdirTemp(parentDir, dirPattern)
	if err != nil {
		return nil, fmt.Errorf("make a temporary folder: %w", err)
	}
	cleanupShell := exec.CommandContext(context.Background(), "/bin/sh", "-c", cleanupScript, dir) // Close ends the shell
	cleanupShell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if _, err = cleanupShell.StdinPipe(); err == nil {
		err = cleanupShell.Start()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("cannot start /bin/sh, which ends child processes when this one dies: %w", err), os.Remove(dir))
	}
	return &Group{Dir: dir, cleanupShell: cleanupShell}, nil
}

// Command returns a command that starts in the group. When ctx ends, all processes of the group are killed.
func (g *Group) Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.SysProcAttr, cmd.Cancel = &syscall.SysProcAttr{Setpgid: true, Pgid: g.cleanupShell.Process.Pid}, g.kill
	cmd.WaitDelay = time.Second // a child of the command may hold its output open
	return cmd
}

// Terminate sends SIGTERM to all processes of the group. Do not call it after Close, when another group may have the same ID.
func (g *Group) Terminate() error { return syscall.Kill(-g.cleanupShell.Process.Pid, syscall.SIGTERM) }

// kill sends SIGKILL to all processes of the group.
func (g *Group) kill() error { return syscall.Kill(-g.cleanupShell.Process.Pid, syscall.SIGKILL) }

// Close kills the remaining processes of the group, and removes Dir.
func (g *Group) Close() error {
	_ = g.kill()              // the group may be empty already
	_ = g.cleanupShell.Wait() // the shell was killed
	if os.RemoveAll(g.Dir) == nil {
		return nil
	}
	// Make all folders writable, so that they can be removed. A command may have created read-only folders, such as Go's module cache.
	_ = filepath.WalkDir(g.Dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			_ = os.Chmod(path, 0o700) //nolint:gosec // it is a folder; RemoveAll reports what stays
		}
		return nil
	})
	return os.RemoveAll(g.Dir)
}

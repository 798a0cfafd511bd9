package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"holon/transport/runtime/wake"
)

// minPollInterval and maxPollInterval limit the pause between the polls of Child.Await. The pause starts short, so that tests are
// quick, and grows during a long wait.
const minPollInterval, maxPollInterval = 5 * time.Millisecond, 250 * time.Millisecond

// ErrStopTimeout is the error of Stop if the process had to be killed because it took too long to exit.
var ErrStopTimeout = errors.New("the process did not stop in time")

// Child is a child process that is running or has exited. Its methods are safe for concurrent use.
type Child struct {
	// Cmd is the started command. Callers must not call its Wait method.
	Cmd  *exec.Cmd
	done chan struct{}
	// ending is true once the process has exited, or Stop or Kill has signaled it.
	ending atomic.Bool
}

// Start starts a command as a child process. It calls onExit once the process has exited and its output is complete. The channel Done
// is closed after onExit returns. unexpected is true if neither Stop nor Kill caused the exit.
func Start(cmd *exec.Cmd, onExit func(unexpected bool)) (*Child, error) {
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	c := &Child{Cmd: cmd, done: make(chan struct{})}
	go func() {
		defer close(c.done)
		_ = cmd.Wait() // ProcessState has the outcome
		onExit(!c.ending.Swap(true))
	}()
	return c, nil
}

// PID returns the process ID.
func (c *Child) PID() int { return c.Cmd.Process.Pid }

// Running reports whether the process is alive, and is not being ended by Stop or Kill. A process paused by SIGSTOP counts as running.
func (c *Child) Running() bool { return !c.ending.Load() }

// Done returns a channel that is closed when the process has exited and its output is complete.
func (c *Child) Done() <-chan struct{} { return c.done }

// Exited reports whether the process has exited and its output is complete.
func (c *Child) Exited() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// Wait waits until the process has exited and its output is complete, and returns the exit status.
func (c *Child) Wait() *os.ProcessState {
	<-c.done
	return c.Cmd.ProcessState
}

// Await polls until check returns nil. If the process exits or ctx ends first, Await returns an error that wraps the last error of
// check.
func (c *Child) Await(ctx context.Context, check func() error) error {
	for began := time.Now(); ; {
		exited := c.Exited() // read before the check, so that the last check sees all of the output
		switch err := check(); {
		case err == nil:
			return nil
		case exited:
			return fmt.Errorf("the process has exited (%s): %w", c.Wait(), err)
		case wake.Sleep(ctx, min(minPollInterval+time.Since(began)/500, maxPollInterval)) != nil:
			return fmt.Errorf("stopped waiting after %s: %w", time.Since(began).Round(time.Second), err)
		}
	}
}

// Freeze sends SIGSTOP, and waits until all threads have stopped: on a busy machine they run on for a while. The process must not be
// frozen already.
func (c *Child) Freeze() error {
	if err := c.Cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	_, err := syscall.Wait4(c.PID(), nil, syscall.WUNTRACED, nil)
	return err
}

// Thaw sends SIGCONT, which resumes a frozen process.
func (c *Child) Thaw() error { return c.Cmd.Process.Signal(syscall.SIGCONT) }

// Stop sends SIGTERM, and waits until the process has exited. It also stops a frozen process. If the timeout passes or ctx ends
// first, Stop kills the process, and returns ErrStopTimeout or the error of ctx.
func (c *Child) Stop(ctx context.Context, timeout time.Duration) error {
	c.ending.Store(true)
	_, _ = c.Cmd.Process.Signal(syscall.SIGTERM), c.Thaw() // the process may have exited already
	defer c.Kill()
	select {
	case <-c.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(timeout):
		return ErrStopTimeout
	}
}

// Kill sends SIGKILL, and waits until the process has exited. It returns false if the process had already exited or was already being
// stopped.
func (c *Child) Kill() (wasRunning bool) {
	wasRunning = !c.ending.Swap(true)
	_ = c.Cmd.Process.Kill() // the process may have exited already
	<-c.done
	return wasRunning
}

// EnvWithout returns a copy of an environment for a child, without the entries that begin with one of the prefixes.
func EnvWithout(env []string, prefixes ...string) []string {
	return slices.DeleteFunc(slices.Clone(env), func(entry string) bool {
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(entry, prefix) })
	})
}

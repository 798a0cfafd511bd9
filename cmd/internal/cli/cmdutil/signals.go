package cmdutil

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"
)

// CancelOnInterrupt returns a context that Ctrl-C or SIGTERM cancels. A second signal ends the process.
func CancelOnInterrupt(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	return ctx, stop
}

// OnExitSignal handles the signals that end `holon demo` and `holon chaos`. Every such signal calls shutDown(). A second signal,
// SIGHUP or a closed output pipe also calls abort(). The returned function ends the handling.
func OnExitSignal(shutDown, abort func()) (stop func()) {
	signals, done, ended := make(chan os.Signal, 4), make(chan struct{}), make(chan struct{})
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM, syscall.SIGPIPE)
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores SIGHUP, and Notify would undo that.
		signal.Notify(signals, syscall.SIGHUP)
	}
	go func() {
		defer close(ended)
		for again := false; ; {
			select {
			case <-done:
				return
			case sig := <-signals:
				if sig == syscall.SIGPIPE && !isOutputClosed() {
					continue // The signal came from a write to a killed node.
				}
				if shutDown(); again || sig == syscall.SIGHUP || sig == syscall.SIGPIPE {
					abort()
				}
				again = true
			}
		}
	}()
	return func() {
		close(done)
		<-ended
	}
}

// isOutputClosed reports whether standard output or standard error is a pipe or terminal whose other end is closed.
func isOutputClosed() bool {
	outputs := []unix.PollFd{{Fd: 1, Events: unix.POLLOUT}, {Fd: 2, Events: unix.POLLOUT}}
	_, _ = unix.Poll(outputs, 0) // If this fails, the next write raises another signal.
	return (outputs[0].Revents|outputs[1].Revents)&(unix.POLLERR|unix.POLLHUP) != 0
}

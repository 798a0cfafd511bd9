package cmdutil

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"
)

// UntilSignal returns a context that Ctrl-C or SIGTERM cancels. A second signal ends the process.
func UntilSignal(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	return ctx, stop
}

// OnExitSignal calls shut at each signal that ends demo or chaos. It also calls end at a second one, and when nobody reads the output any more.
func OnExitSignal(shutDown, abort func()) (stop func()) {
	signals, done, ended := make(chan os.Signal, 4), make(chan struct{}), make(chan struct{})
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM, syscall.SIGPIPE)
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it
		signal.Notify(signals, syscall.SIGHUP)
	}
	go func() {
		defer close(ended)
		for again := false; ; {
			select {
			case <-done:
				return
			case sig := <-signals:
				if sig == syscall.SIGPIPE && !outputBroken() {
					continue // a write to a node that was killed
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

// outputBroken reports whether the standard output or the standard error has lost its reader.
func outputBroken() bool {
	outputs := []unix.PollFd{{Fd: 1, Events: unix.POLLOUT}, {Fd: 2, Events: unix.POLLOUT}}
	_, _ = unix.Poll(outputs, 0) // if it fails, the next write brings another signal
	return (outputs[0].Revents|outputs[1].Revents)&(unix.POLLERR|unix.POLLHUP) != 0
}

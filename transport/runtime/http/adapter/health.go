package adapter

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"holon/transport/runtime/wake"
)

const (
	// checkInterval is the time between two health checks of a handler, and checkTimeout is how long each may take.
	checkInterval = time.Second
	checkTimeout  = time.Second
	// unhealthyThreshold is the number of consecutive failed checks that make a handler unhealthy. A new handler is unhealthy as soon
	// as its first check fails. One successful check makes a handler healthy again.
	unhealthyThreshold = 2
)

// StartChecks starts the periodic health checks of all handlers that have a health path, and waits for the first results. The checks
// run until StopChecks.
//
// onChange is called when a handler becomes unhealthy or healthy again, and when its first check fails. onChange may be nil.
func (a *Adapter) StartChecks(onChange func(module string, fault error)) {
	a.mu.Lock()
	a.checksEnabled, a.onHealthChange = true, onChange
	a.mu.Unlock()
	for _, h := range a.sortedHandlers() {
		a.startHealthChecker(h.module)
	}
}

// StopChecks stops all health checks. It does not wait for a handler that hangs in a check.
func (a *Adapter) StopChecks() {
	a.mu.Lock()
	a.checksEnabled = false
	a.mu.Unlock()
	for _, h := range a.sortedHandlers() {
		a.stopHealthChecker(h)
	}
}

// startHealthChecker starts the health checks of one module, and returns after the first check. It does nothing if checks are disabled, if
// the module has no health path, or if its checks already run.
func (a *Adapter) startHealthChecker(module string) {
	a.mu.Lock()
	h := a.handlers[module]
	if !a.checksEnabled || h == nil || h.healthPath == "" || h.checker != nil {
		a.mu.Unlock()
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	c := &healthChecker{adapter: a, handler: h, failuresInARow: unhealthyThreshold - 1, stop: cancel, stopped: make(chan struct{})}
	h.checker = c
	a.mu.Unlock()
	c.check(ctx)
	go func() {
		defer close(c.stopped)
		wake.Every(ctx, checkInterval, c.check)
	}()
}

// stopHealthChecker stops the health checks of one handler, and waits for the checker's goroutine.
func (a *Adapter) stopHealthChecker(h *moduleHandler) {
	a.mu.Lock()
	c := h.checker
	h.checker = nil
	a.mu.Unlock()
	if c != nil {
		c.stop()
		<-c.stopped
	}
}

// healthChecker periodically checks the health of one handler.
type healthChecker struct {
	adapter *Adapter
	handler *moduleHandler
	stop    context.CancelFunc
	stopped chan struct{}
	// failuresInARow counts consecutive failed checks.
	//
	// overdueCheck is set when a check has timed out. The channel is closed when the handler finally returns from that check.
	failuresInARow int
	overdueCheck   chan struct{}
}

// check runs one health check and records the result. While the handler still hangs in an earlier check, it sends no new request and
// counts a failure.
func (c *healthChecker) check(ctx context.Context) {
	err := errCheckTimeout
	select {
	case <-c.overdueCheck:
		c.overdueCheck = nil
	default:
	}
	if c.overdueCheck == nil {
		err = c.sendRequest(ctx)
	}
	switch {
	case ctx.Err() != nil:
		return
	case err == nil:
		c.failuresInARow = 0
	default:
		c.failuresInARow++
	}
	if err != nil && c.failuresInARow < unhealthyThreshold {
		return
	}
	c.adapter.recordHealth(c.handler, err)
}

var errCheckTimeout = errors.New("the health check timed out")

// sendRequest sends a GET request for the health path directly to the handler. It returns an error if the status is 400 or higher, or
// if the handler does not return in time.
func (c *healthChecker) sendRequest(ctx context.Context) error {
	target, err := url.ParseRequestURI(c.handler.healthPath)
	if err != nil {
		return fmt.Errorf("invalid path of the health check: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	r := (&http.Request{
		Method: http.MethodGet, URL: target, Header: http.Header{"User-Agent": {"holon"}}, Host: c.handler.module, RemoteAddr: "127.0.0.1:0",
	}).WithContext(ctx)
	done := make(chan struct{})
	w := &healthCheckWriter{header: make(http.Header)}
	go func() {
		defer close(done)
		defer cancel()
		defer func() {
			if recover() != nil && w.status < http.StatusBadRequest {
				w.status = http.StatusInternalServerError // serve has logged the panic
			}
		}()
		c.adapter.serve(c.handler, w, r)
	}()
	select {
	case <-done:
	case <-ctx.Done():
		select {
		case <-done: // the handler has returned just as the context ended
		case <-time.After(checkTimeout / 10):
			c.overdueCheck = done
			return errCheckTimeout
		}
	}
	if w.status >= http.StatusBadRequest {
		return fmt.Errorf("GET %s returned status %d", c.handler.healthPath, w.status)
	}
	return nil
}

// recordHealth stores a handler's health. If the handler has become unhealthy or healthy again, it logs that and calls onHealthChange.
func (a *Adapter) recordHealth(h *moduleHandler, fault error) {
	a.mu.Lock()
	changed := (h.healthErr == nil) != (fault == nil)
	h.healthErr = fault
	onChange := a.onHealthChange
	a.mu.Unlock()
	if !changed {
		return
	}
	if fault != nil {
		a.log.Warn("module fails its health check, so it is chosen last", "module", h.module, "err", fault)
	} else {
		a.log.Info("module passes its health check again", "module", h.module)
	}
	if onChange != nil {
		onChange(h.module, fault)
	}
}

// healthCheckWriter is the ResponseWriter of a health check. It keeps only the status.
type healthCheckWriter struct {
	header http.Header
	status int
}

func (w *healthCheckWriter) Header() http.Header { return w.header }

func (w *healthCheckWriter) WriteHeader(code int) {
	if w.status < http.StatusOK {
		w.status = code
	}
}

func (w *healthCheckWriter) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return len(p), nil
}

// FlushError does nothing. It lets a handler flush without getting an error.
func (w *healthCheckWriter) FlushError() error { return nil }

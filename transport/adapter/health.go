package adapter

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"holon/transport/wake"
)

const (
	// checkInterval is how often a handler is asked for its health, checkTimeout how long it may take.
	checkInterval = time.Second
	checkTimeout  = time.Second
	// unhealthyThreshold is how many bad checks in a row make a handler unwell; one good one makes it well. The first check decides alone.
	unhealthyThreshold = 2
)

// StartChecks asks every handler that has one for its health, and goes on to until StopChecks. Told, which may be nil, hears of
// each turn, from the first check on, where that is bad.
func (a *Adapter) StartChecks(onChange func(module string, fault error)) {
	a.mu.Lock()
	a.checksEnabled, a.onHealthChange = true, onChange
	a.mu.Unlock()
	for _, h := range a.sortedHandlers() {
		a.startChecker(h.module)
	}
}

// StopChecks ends the checks. A handler that does not answer one is not waited for.
func (a *Adapter) StopChecks() {
	a.mu.Lock()
	a.checksEnabled = false
	a.mu.Unlock()
	for _, h := range a.sortedHandlers() {
		a.stopChecker(h)
	}
}

// startChecker begins those of one module, if they are due and do not run yet, and returns after the first.
func (a *Adapter) startChecker(module string) {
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

// stopChecker ends those of one handler.
func (a *Adapter) stopChecker(h *moduleHandler) {
	a.mu.Lock()
	c := h.checker
	h.checker = nil
	a.mu.Unlock()
	if c != nil {
		c.stop()
		<-c.stopped
	}
}

// healthChecker are those of one handler.
type healthChecker struct {
	adapter *Adapter
	handler *moduleHandler
	stop    context.CancelFunc
	stopped chan struct{}
	// failuresInARow is how many were bad in a row; late is closed when a check that nobody waits for any more is over.
	failuresInARow int
	overdueCheck   chan struct{}
}

// check asks, and notes the answer. While an earlier question is not answered there is no other.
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

// sendRequest makes one request, as a client in this process would.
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
	w := &discardWriter{header: make(http.Header)}
	go func() {
		defer close(done)
		defer cancel()
		defer func() {
			if recover() != nil && w.status < http.StatusBadRequest {
				w.status = http.StatusInternalServerError // the panic has been logged
			}
		}()
		c.adapter.serve(c.handler, w, r)
	}()
	select {
	case <-done:
	case <-ctx.Done():
		select {
		case <-done: // both at once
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

// recordHealth has everybody see a handler as its last checks have found it.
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

// discardWriter is where the answer to a health check goes.
type discardWriter struct {
	header http.Header
	status int
}

func (w *discardWriter) Header() http.Header { return w.header }

func (w *discardWriter) WriteHeader(code int) {
	if w.status < http.StatusOK {
		w.status = code
	}
}

func (w *discardWriter) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return len(p), nil
}

// FlushError is for handlers that flush.
func (w *discardWriter) FlushError() error { return nil }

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
	// checkEvery is how often a handler is asked for its health, checkTimeout how long it may take.
	checkEvery   = time.Second
	checkTimeout = time.Second
	// fall is how many bad checks in a row make a handler unwell; one good one makes it well. The first check decides alone.
	fall = 2
)

// StartChecks asks every handler that has one for its health, and goes on to until StopChecks. Told, which may be nil, hears of
// each turn, from the first check on, where that is bad.
func (a *Adapter) StartChecks(told func(module string, fault error)) {
	a.mu.Lock()
	a.checking, a.told = true, told
	a.mu.Unlock()
	for _, h := range a.registered() {
		a.startChecks(h.module)
	}
}

// StopChecks ends the checks. A handler that does not answer one is not waited for.
func (a *Adapter) StopChecks() {
	a.mu.Lock()
	a.checking = false
	a.mu.Unlock()
	for _, h := range a.registered() {
		a.stopChecks(h)
	}
}

// startChecks begins those of one module, if they are due and do not run yet, and returns after the first.
func (a *Adapter) startChecks(module string) {
	a.mu.Lock()
	h := a.handlers[module]
	if !a.checking || h == nil || h.health == "" || h.checks != nil {
		a.mu.Unlock()
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	c := &checks{adapter: a, handler: h, row: fall - 1, stop: cancel, stopped: make(chan struct{})}
	h.checks = c
	a.mu.Unlock()
	c.once(ctx)
	go func() {
		defer close(c.stopped)
		wake.Every(ctx, checkEvery, c.once)
	}()
}

// stopChecks ends those of one handler.
func (a *Adapter) stopChecks(h *handler) {
	a.mu.Lock()
	c := h.checks
	h.checks = nil
	a.mu.Unlock()
	if c != nil {
		c.stop()
		<-c.stopped
	}
}

// checks are those of one handler.
type checks struct {
	adapter *Adapter
	handler *handler
	stop    context.CancelFunc
	stopped chan struct{}
	// row is how many were bad in a row; late is closed when a check that nobody waits for any more is over.
	row  int
	late chan struct{}
}

// once asks, and notes the answer. While an earlier question is not answered there is no other.
func (c *checks) once(ctx context.Context) {
	err := errHangs
	select {
	case <-c.late:
		c.late = nil
	default:
	}
	if c.late == nil {
		err = c.ask(ctx)
	}
	switch {
	case ctx.Err() != nil:
		return
	case err == nil:
		c.row = 0
	default:
		c.row++
	}
	if err != nil && c.row < fall {
		return
	}
	c.adapter.note(c.handler, err)
}

var errHangs = errors.New("its health check does not answer")

// ask makes one request, as a client in this process would.
func (c *checks) ask(ctx context.Context) error {
	target, err := url.ParseRequestURI(c.handler.health)
	if err != nil {
		return fmt.Errorf("path of its health: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	r := (&http.Request{
		Method: http.MethodGet, URL: target, Header: http.Header{"User-Agent": {"holon"}}, Host: c.handler.module, RemoteAddr: "127.0.0.1:0",
	}).WithContext(ctx)
	done := make(chan struct{})
	w := &nowhere{header: make(http.Header)}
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
			c.late = done
			return errHangs
		}
	}
	if w.status >= http.StatusBadRequest {
		return fmt.Errorf("GET %s answers %d", c.handler.health, w.status)
	}
	return nil
}

// note has everybody see a handler as its last checks have found it.
func (a *Adapter) note(h *handler, fault error) {
	a.mu.Lock()
	turned := (h.fault == nil) != (fault == nil)
	h.fault = fault
	told := a.told
	a.mu.Unlock()
	if !turned {
		return
	}
	if fault != nil {
		a.log.Warn("module fails its health check, so it is chosen last", "module", h.module, "err", fault)
	} else {
		a.log.Info("module passes its health check again", "module", h.module)
	}
	if told != nil {
		told(h.module, fault)
	}
}

// nowhere is where the answer to a health check goes.
type nowhere struct {
	header http.Header
	status int
}

func (n *nowhere) Header() http.Header { return n.header }

func (n *nowhere) WriteHeader(code int) {
	if n.status < http.StatusOK {
		n.status = code
	}
}

func (n *nowhere) Write(p []byte) (int, error) {
	n.WriteHeader(http.StatusOK)
	return len(p), nil
}

// FlushError is for handlers that flush.
func (n *nowhere) FlushError() error { return nil }

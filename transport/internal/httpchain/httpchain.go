// Package httpchain puts ordinary HTTP middleware around a handler so that streams and upgrades keep working. It does not decide which
// requests pass through middleware: web and adapter do.
package httpchain

import (
	"bufio"
	"context"
	"errors"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

// Wrap builds the chain once. The first middleware is the outermost. The handler can flush, hijack and set deadlines even if a middleware's
// ResponseWriter has neither those methods nor Unwrap.
func Wrap(h http.Handler, middleware []func(http.Handler) http.Handler) http.Handler {
	next := http.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if o, ok := r.Context().Value(outerKey{}).(*outer); ok && w != http.ResponseWriter(o) {
			w = &inner{ResponseWriter: w, outer: o}
		}
		serve(h, w, r)
	}))
	for _, m := range slices.Backward(middleware) {
		next = m(next)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		o := &outer{ResponseWriter: w}
		defer o.finish()
		serve(next, o, r.WithContext(context.WithValue(r.Context(), outerKey{}, o)))
	})
}

// serve removes the temporary files of a form that h has parsed. The server does that only for its own request, and r is a copy.
func serve(h http.Handler, w http.ResponseWriter, r *http.Request) {
	before := r.MultipartForm
	defer func() {
		if r.MultipartForm != nil && r.MultipartForm != before {
			_ = r.MultipartForm.RemoveAll() // as net/http does
		}
	}()
	h.ServeHTTP(w, r)
}

type outerKey struct{}

// outer is the ResponseWriter that the first middleware gets. It has a lock because a middleware such as http.TimeoutHandler runs the
// handler in another goroutine, which may go on after the response has ended.
type outer struct {
	http.ResponseWriter

	mu              sync.Mutex
	begun, finished bool
}

// use runs fn unless the response has ended.
func (o *outer) use(fn func() error) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.finished {
		return http.ErrHandlerTimeout
	}
	return fn()
}

func (o *outer) finish() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.finished = true
}

func (o *outer) control() *http.ResponseController {
	return http.NewResponseController(o.ResponseWriter)
}

func (o *outer) WriteHeader(code int) {
	_ = o.use(func() error { // WriteHeader has no way to report an error
		o.begun = o.begun || code >= http.StatusOK
		o.ResponseWriter.WriteHeader(code)
		return nil
	})
}

func (o *outer) Write(p []byte) (n int, err error) {
	err = o.use(func() error {
		o.begun = true
		n, err = o.ResponseWriter.Write(p)
		return err
	})
	return n, err
}

func (o *outer) FlushError() error {
	return o.use(func() error {
		o.begun = true
		return o.control().Flush()
	})
}

func (o *outer) Flush() { _ = o.FlushError() } // the next Write reports it

func (o *outer) Hijack() (c net.Conn, rw *bufio.ReadWriter, err error) {
	err = o.use(func() error {
		c, rw, err = o.control().Hijack()
		o.finished = err == nil
		return err
	})
	return c, rw, err
}

func (o *outer) Unwrap() http.ResponseWriter { return o.ResponseWriter }

// inner is the ResponseWriter that the handler gets in place of a middleware's. It asks that one first, and then the outer one.
type inner struct {
	http.ResponseWriter

	outer *outer
	begun bool
}

func (i *inner) WriteHeader(code int) {
	i.begun = i.begun || code >= http.StatusOK
	i.ResponseWriter.WriteHeader(code)
}

func (i *inner) Write(p []byte) (int, error) {
	i.begun = true
	return i.ResponseWriter.Write(p)
}

func (i *inner) FlushError() error {
	err := http.NewResponseController(i.ResponseWriter).Flush()
	if !errors.Is(err, http.ErrNotSupported) {
		i.begun = true
		return err
	}
	if !i.begun {
		i.WriteHeader(http.StatusOK)
	}
	return i.outer.use(func() error {
		if !i.outer.begun { // a middleware holds the response back, and a flush would send the wrong status
			return err
		}
		return i.outer.control().Flush()
	})
}

func (i *inner) Flush() { _ = i.FlushError() } // the next Write reports it

func (i *inner) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	c, rw, err := http.NewResponseController(i.ResponseWriter).Hijack()
	if errors.Is(err, http.ErrNotSupported) {
		return i.outer.Hijack()
	}
	return c, rw, err
}

func (i *inner) SetReadDeadline(t time.Time) error {
	return i.control(func(c *http.ResponseController) error { return c.SetReadDeadline(t) })
}

func (i *inner) SetWriteDeadline(t time.Time) error {
	return i.control(func(c *http.ResponseController) error { return c.SetWriteDeadline(t) })
}

func (i *inner) EnableFullDuplex() error {
	return i.control((*http.ResponseController).EnableFullDuplex)
}

func (i *inner) control(set func(*http.ResponseController) error) error {
	if err := set(http.NewResponseController(i.ResponseWriter)); !errors.Is(err, http.ErrNotSupported) {
		return err
	}
	return i.outer.use(func() error { return set(i.outer.control()) })
}

func (i *inner) Unwrap() http.ResponseWriter { return i.ResponseWriter }

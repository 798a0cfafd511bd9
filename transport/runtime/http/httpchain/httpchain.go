// Package httpchain puts ordinary HTTP middleware around a handler so that streams and upgrades keep working. The first middleware
// gets an outerWriter, and the handler gets an innerWriter, which falls back to the outerWriter for methods that a middleware's writer
// lacks.
//
// Packages httpapi and adapter use it, and decide which requests pass through middleware.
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

// Wrap returns h with the middleware around it, the first outermost. The middleware is applied once, not for each request. The handler
// can flush, hijack and set deadlines even if a middleware's ResponseWriter has neither those methods nor Unwrap.
func Wrap(h http.Handler, middleware []func(http.Handler) http.Handler) http.Handler {
	next := http.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if o, ok := r.Context().Value(outerWriterKey{}).(*outerWriter); ok && w != http.ResponseWriter(o) {
			w = &innerWriter{ResponseWriter: w, outer: o}
		}
		serveAndRemoveUploads(h, w, r)
	}))
	for _, m := range slices.Backward(middleware) {
		next = m(next)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		o := &outerWriter{ResponseWriter: w, request: r}
		defer o.finish()
		serveAndRemoveUploads(next, o, r.WithContext(context.WithValue(r.Context(), outerWriterKey{}, o)))
	})
}

// serveAndRemoveUploads calls h, and then deletes the temporary files of any form that h has parsed. net/http does that only for the
// original request, and r is a copy.
func serveAndRemoveUploads(h http.Handler, w http.ResponseWriter, r *http.Request) {
	before := r.MultipartForm
	defer func() {
		if r.MultipartForm != nil && r.MultipartForm != before {
			_ = r.MultipartForm.RemoveAll() // as net/http does
		}
	}()
	h.ServeHTTP(w, r)
}

// OriginalWriter returns the ResponseWriter with which the request of ctx has entered [Wrap], or nil if it has not.
func OriginalWriter(ctx context.Context) http.ResponseWriter {
	if o, ok := ctx.Value(outerWriterKey{}).(*outerWriter); ok {
		return o.ResponseWriter
	}
	return nil
}

// CloseNotify returns the channel of an http.CloseNotifier, for the request of ctx.
func CloseNotify(ctx context.Context) <-chan bool {
	closed := make(chan bool, 1)
	context.AfterFunc(ctx, func() { closed <- true })
	return closed
}

type outerWriterKey struct{}

// outerWriter is the ResponseWriter that the first middleware gets. It has a lock because a middleware such as http.TimeoutHandler runs the
// handler in another goroutine, which may go on after the response has ended.
type outerWriter struct {
	http.ResponseWriter
	request *http.Request

	mu              sync.Mutex
	begun, finished bool
}

// runUnlessFinished runs fn unless the response has ended.
func (o *outerWriter) runUnlessFinished(fn func() error) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.finished {
		return http.ErrHandlerTimeout
	}
	return fn()
}

func (o *outerWriter) finish() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.finished = true
}

func (o *outerWriter) controller() *http.ResponseController {
	return http.NewResponseController(o.ResponseWriter)
}

func (o *outerWriter) WriteHeader(code int) {
	_ = o.runUnlessFinished(func() error { // WriteHeader has no way to report an error
		o.begun = o.begun || code >= http.StatusOK
		o.ResponseWriter.WriteHeader(code)
		return nil
	})
}

func (o *outerWriter) Write(p []byte) (n int, err error) {
	err = o.runUnlessFinished(func() error {
		o.begun = true
		n, err = o.ResponseWriter.Write(p)
		return err
	})
	return n, err
}

func (o *outerWriter) FlushError() error {
	return o.runUnlessFinished(func() error {
		o.begun = true
		return o.controller().Flush()
	})
}

func (o *outerWriter) Flush() { _ = o.FlushError() } // the next Write reports it

func (o *outerWriter) Hijack() (c net.Conn, rw *bufio.ReadWriter, err error) {
	err = o.runUnlessFinished(func() error {
		c, rw, err = o.controller().Hijack()
		o.finished = err == nil
		return err
	})
	return c, rw, err
}

func (o *outerWriter) CloseNotify() <-chan bool { return CloseNotify(o.request.Context()) }

func (o *outerWriter) Unwrap() http.ResponseWriter { return o.ResponseWriter }

// innerWriter wraps the ResponseWriter that the last middleware passes to the handler. To flush, hijack or set a deadline, it tries
// that writer first, and then the outerWriter.
type innerWriter struct {
	http.ResponseWriter

	outer *outerWriter
	begun bool
}

func (i *innerWriter) WriteHeader(code int) {
	i.begun = i.begun || code >= http.StatusOK
	i.ResponseWriter.WriteHeader(code)
}

func (i *innerWriter) Write(p []byte) (int, error) {
	i.begun = true
	return i.ResponseWriter.Write(p)
}

func (i *innerWriter) FlushError() error {
	err := http.NewResponseController(i.ResponseWriter).Flush()
	if !errors.Is(err, http.ErrNotSupported) {
		i.begun = true
		return err
	}
	if !i.begun {
		i.WriteHeader(http.StatusOK)
	}
	return i.outer.runUnlessFinished(func() error {
		if !i.outer.begun { // a middleware buffers the response, so a flush would send the wrong status
			return err
		}
		return i.outer.controller().Flush()
	})
}

func (i *innerWriter) Flush() { _ = i.FlushError() } // the next Write reports it

func (i *innerWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	c, rw, err := http.NewResponseController(i.ResponseWriter).Hijack()
	if errors.Is(err, http.ErrNotSupported) {
		return i.outer.Hijack()
	}
	return c, rw, err
}

func (i *innerWriter) SetReadDeadline(t time.Time) error {
	return i.withController(func(c *http.ResponseController) error { return c.SetReadDeadline(t) })
}

func (i *innerWriter) SetWriteDeadline(t time.Time) error {
	return i.withController(func(c *http.ResponseController) error { return c.SetWriteDeadline(t) })
}

func (i *innerWriter) EnableFullDuplex() error {
	return i.withController((*http.ResponseController).EnableFullDuplex)
}

func (i *innerWriter) withController(set func(*http.ResponseController) error) error {
	if err := set(http.NewResponseController(i.ResponseWriter)); !errors.Is(err, http.ErrNotSupported) {
		return err
	}
	return i.outer.runUnlessFinished(func() error { return set(i.outer.controller()) })
}

func (i *innerWriter) CloseNotify() <-chan bool { return i.outer.CloseNotify() }

func (i *innerWriter) Unwrap() http.ResponseWriter { return i.ResponseWriter }

package proxy

import (
	"cmp"
	"context"
	"net/http"
	"net/http/httputil"
	"net/url"

	"holon/transport/adapter"
)

// serveHere has a handler of this process answer, and reports false where it takes no requests. The handler is given what it
// would get on another node. It has a goroutine of its own, so that its client is told when its time is over, whatever it does.
func (f *forwarder) serveHere(w *watched, r *http.Request, e *errand) bool {
	out := f.rewriter.outgoing(r, r.Header.Clone())
	out.RequestURI = out.URL.RequestURI()
	if u, err := url.ParseRequestURI(out.RequestURI); err == nil { // as a server reads it
		out.URL = u
	}
	if agent := out.Header["User-Agent"]; len(agent) == 1 && agent[0] == "" {
		out.Header.Del("User-Agent")
	}
	here := &direct{forwarder: f, errand: e, to: w.ResponseWriter, header: make(http.Header)}
	lent := &lent{broken: make(chan error, 1), stop: func() { here.leave() }}
	defer lent.closed.Store(true)
	if body := e.trip.body; body != nil {
		body.putInto(out)
		lent.from = out.Body
		out.Body = lent
	}
	type end struct {
		served   bool
		panicked any
		// late is why the request had ended before the handler did, nil if it had not.
		late error
	}
	ended := make(chan end, 1)
	go func() { // Adapter.Wait waits for it
		var is end
		defer func() {
			is.panicked, is.late = recover(), context.Cause(r.Context())
			ended <- is
		}()
		is.served = true // unless it says otherwise: a panic is an answer too
		is.served = f.service.adapted.handlers.ServeHere(here, out, f.service.adapted.module)
	}()
	var err error
	select {
	case is := <-ended:
		if !is.served {
			return false
		}
		select {
		case err = <-lent.broken: // what it has made of half a body is no answer
		default:
			if is.panicked == nil && is.late == nil {
				here.finish()
				return true
			}
			err = cmp.Or(is.late, errFailed)
		}
	case err = <-lent.broken:
	case <-r.Context().Done():
		err = context.Cause(r.Context())
	}
	if dismissed(r.Context()) != nil {
		here.cut()
	}
	if w.status = here.leave(); w.status != 0 {
		panic(http.ErrAbortHandler) // half an answer must not look whole
	}
	f.errors.write(w, r, err)
	return true
}

// outgoing is the request as httputil.ReverseProxy would send it, without its body. It gets the headers, which are those of r.
func (rw *rewriter) outgoing(r *http.Request, header http.Header) *http.Request {
	out := *r
	at := *r.URL
	out.URL, out.Header, out.Body = &at, header, nil
	adapter.Unhop(out.Header)
	rw.rewrite(&httputil.ProxyRequest{In: r, Out: &out})
	return &out
}

package proxy

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/http/httpguts"

	"holon/modules/gateway/internal/proxy/internal/http1"
	"holon/modules/gateway/internal/routes"
	"holon/transport/adapter"
	"holon/transport/balance"
	"holon/transport/contract"
	"holon/transport/web"
)

// forwarder sends the admitted HTTP requests of a route to its service, and copies the responses to the clients.
type forwarder struct {
	route      *routes.Compiled
	service    *Service
	table      func() *routes.Table
	authorizer *authorizer
	rewriter   *rewriter
	errors     *errorWriter
	// proxy serves the requests that cannot take the fast path.
	proxy *httputil.ReverseProxy
}

func (f *forwarder) reverseProxy(log *slog.Logger) *httputil.ReverseProxy {
	p := &httputil.ReverseProxy{
		Rewrite: f.rewriter.rewrite, Transport: roundTripper{}, BufferPool: buffers, ErrorHandler: f.fail, ModifyResponse: f.modify,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
	if f.route.Streams || f.route.ToHandler {
		p.FlushInterval = -1 // what a handler flushes goes on
	}
	return p
}

// roundTripper finds the trip of a request.
type roundTripper struct{}

func (roundTripper) RoundTrip(r *http.Request) (*http.Response, error) {
	return errandOf(r.Context()).trip.RoundTrip(r)
}

// send lets the request go and brings its answer back.
func (f *forwarder) send(w *watched, r *http.Request, e *errand, body *sending) {
	e.id = w.Header().Get(web.RequestIDHeader)
	e.trip = &trip{service: f.service, repeatable: isRepeatable(f.route, r), body: body, client: r.Context(), streams: isStream(f.route, r), from: r.RemoteAddr}
	if f.route.ToHandler {
		e.trip.patience = min(balance.MaxWait, f.route.Timeout/2)
		e.measured = adapter.Measure(r, f.route.Service)
	}
	f.service.budget.Earn()
	ctx, cancel := f.bound(r, e)
	defer cancel()
	r = r.WithContext(context.WithValue(ctx, errandKey{}, e))
	e.in, e.writer, w.clock = r, w, e.clock
	whole := false
	defer func() {
		e.called(w.status, nil)
		if !whole {
			f.errors.brokeOff(w, r)
		}
	}()
	switch {
	case f.plain(r, body) && tellable(e.who):
		e.trip.plain = true
		f.forward(w, r, e)
	case !f.service.here() || !f.serveHere(w, r, e):
		w.own = w.Header().Clone()
		f.proxy.ServeHTTP(w, r)
	}
	whole = true
	if tried := e.trip.tried; failed(w.status) && len(tried) > 0 && !f.route.ToHandler {
		instance := "the instance at " + e.trip.at.Host
		if _, version := e.trip.identify(tried[len(tried)-1]); version != "" {
			instance += " (version " + version + ")"
		}
		web.Explain(w, instance+" answered with this status: see the service's log")
	}
}

// isStream reports whether the answer to a request may go on for hours.
func isStream(c *routes.Compiled, r *http.Request) bool {
	return (c.Streams || c.Upgrade && r.Header.Get("Upgrade") != "") && !web.Preflight(r)
}

// isRepeatable reports whether a request may be made again when it is not known what came of it. An Idempotency-Key is a word between
// the client and the service: the gateway cannot know that the second instance has heard of what the first has done.
func isRepeatable(c *routes.Compiled, r *http.Request) bool {
	switch retry := c.Retry; {
	case retry.Off, r.Header.Get("Upgrade") != "":
		return false
	case slices.Contains(retry.Methods, r.Method):
		return true
	default:
		return retry.Keys && r.Header.Get("Idempotency-Key") != ""
	}
}

// bound has the answer begin in time, counted from when the request has been sent, and not be silent for longer than that. One that
// streams only has to begin. Whatever lasts ends when its caller may not ask any more.
func (f *forwarder) bound(r *http.Request, e *errand) (context.Context, context.CancelFunc) {
	bounded, cancel := context.WithCancelCause(r.Context())
	e.clock = newClock(f.route.Timeout, cancel)
	left := func() bool { return true }
	if e.trip.streams {
		left = web.OnLeaving(r.Context(), func() { cancel(errLeaving) })
	}
	confirmed := f.authorizer.confirm(r, cancel)
	if body := e.trip.body; body != nil {
		body.clock = e.clock
	}
	return bounded, func() {
		left()
		confirmed()
		e.clock.stop()
		cancel(nil)
	}
}

// plain reports whether a request can go by a wire, as most can: all of it is there, and what comes back is one answer.
func (f *forwarder) plain(r *http.Request, body *sending) bool {
	return http1.Supported && f.service.members.Load().plain && !f.route.Streams && r.Header["Upgrade"] == nil &&
		(body == nil || body.keeps && r.ContentLength > 0 && r.ContentLength <= http1.MaxBodySize)
}

// tellable reports whether headers can say who asks. Other issuers put into tokens what they like; net/http's transport sends no request
// where they cannot, and a wire would say something else.
func tellable(who contract.Principal) bool {
	return httpguts.ValidHeaderFieldValue(who.Subject) && httpguts.ValidHeaderFieldValue(who.Key) &&
		!slices.ContainsFunc(who.Roles, untellable) && !slices.ContainsFunc(who.Scopes, untellable)
}

func untellable(text string) bool { return !httpguts.ValidHeaderFieldValue(text) }

// forward does for a plain request what httputil.ReverseProxy does for the others, without a goroutine of its own.
func (f *forwarder) forward(w *watched, r *http.Request, e *errand) {
	out := f.rewriter.outgoing(r, r.Header) // nobody needs them as they came any more
	resp, err := e.trip.RoundTrip(out)
	if err == nil {
		if err = f.modify(resp); err != nil {
			_ = resp.Body.Close() // nobody wants it
		}
	}
	if err != nil {
		f.fail(w, out, err)
		return
	}
	defer func() { _ = resp.Body.Close() }() // all that matters of it has been read
	head := w.Header()
	adapter.DropHop(resp.Header)
	delete(resp.Header, "Trailer") // net/http has read it
	add(head, resp.Header)
	announced := len(resp.Trailer)
	if announced > 0 {
		head["Trailer"] = append(head["Trailer"], strings.Join(slices.Collect(maps.Keys(resp.Trailer)), ", "))
	}
	w.WriteHeader(resp.StatusCode)
	if err := pass(w, resp); err != nil {
		panic(http.ErrAbortHandler) // half an answer must not look whole
	}
	if len(resp.Trailer) == 0 {
		return
	}
	_ = http.NewResponseController(w).Flush() // else net/http could give the answer a length, and then it has no trailers
	for name, values := range resp.Trailer {
		if len(resp.Trailer) != announced {
			name = http.TrailerPrefix + name
		}
		head[name] = append(head[name], values...)
	}
}

// add adds headers that nobody else uses.
func add(to, from http.Header) {
	for name, values := range from {
		if said := to[name]; len(said) > 0 {
			values = append(said[:len(said):len(said)], values...)
		}
		to[name] = values
	}
}

// pass copies the body of an answer. What has no length may be made while it is sent, so the client gets each piece when it comes.
func pass(w *watched, resp *http.Response) error {
	if resp.Body == http.NoBody {
		return nil
	}
	pieces := resp.ContentLength < 0 || strings.HasPrefix(resp.Header.Get("Content-Type"), "text/event-stream")
	control := http.NewResponseController(w)
	buffer := buffers.Get()
	defer buffers.Put(buffer)
	for {
		if pieces {
			if err := control.Flush(); err != nil {
				return err
			}
		}
		n, err := resp.Body.Read(buffer)
		if n > 0 {
			if _, err := w.Write(buffer[:n]); err != nil {
				return err
			}
		}
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// errUnasked says that an upstream changed to a protocol that nobody had asked for.
var errUnasked = errors.New("it changed to another protocol unasked")

// errNoStatus says that an upstream answered with a status that none can have.
var errNoStatus = errors.New("its answer has no status")

// modify looks at an answer before it is passed on.
func (f *forwarder) modify(resp *http.Response) error {
	if resp.StatusCode < 100 {
		return errNoStatus // net/http would panic
	}
	asked := resp.Request.Header.Get("Upgrade")
	if resp.StatusCode == http.StatusSwitchingProtocols && (asked == "" || !strings.EqualFold(resp.Header.Get("Upgrade"), asked)) {
		return errUnasked
	}
	f.answered(errandOf(resp.Request.Context()), resp.StatusCode, resp.Header)
	return nil
}

// answered notes that an answer has begun, and takes out of its headers what is the gateway's to say.
func (f *forwarder) answered(e *errand, code int, header http.Header) {
	e.began()
	e.leave(code)
	e.called(code, header)
	redirectRewriter{route: f.route, service: f.service, table: f.table, in: e.in, upstream: e.trip.at, forwardedPrefix: e.prefix}.relocate(header)
	if _, said := header["X-Accel-Buffering"]; !said && strings.HasPrefix(header.Get("Content-Type"), "text/event-stream") {
		header.Set("X-Accel-Buffering", "no") // nginx would keep the events until there are many
	}
	f.rewriter.dropOwn(header)
}

// mostRefusedHere is how often a handler of this process may refuse a request although it serves. One that has restarted in
// that moment takes it the next time; one that has no room refuses each time.
const mostRefusedHere = 5

// fail answers in the place of the upstream. What that said is not passed on.
func (f *forwarder) fail(w http.ResponseWriter, r *http.Request, err error) {
	if errors.Is(err, errHere) {
		e := errandOf(r.Context())
		if f.serveHere(w.(*watched), e.in, e) {
			return
		}
		if f.service.live() {
			e.trip.refusedHere++
		}
		if e.trip.refusedHere < mostRefusedHere { // a handler that has just stopped is waited for again
			f.proxy.ServeHTTP(w, e.in)
			return
		}
		err = &errNobody{}
	}
	f.errors.write(w, r, err)
}

// errand is what a request has on its way, under its context.
type errand struct {
	who   contract.Principal
	id    string
	trip  *trip
	clock *clock
	// in is the request as it came.
	in     *http.Request
	writer *watched
	// prefix is what the service is told in X-Forwarded-Prefix.
	prefix string
	// leave says how the answer began: the request takes no place any more.
	leave func(httpStatus int)
	// measured ends the request's call of a module's handler. It is nil for other services.
	measured func(remote bool, httpStatus int, response http.Header)
}

type errandKey struct{}

// errandOf is set by ServeHTTP for all that happens to the request.
func errandOf(ctx context.Context) *errand { return ctx.Value(errandKey{}).(*errand) }

// called notes the call of a module's handler in the request's journal. The header is nil if the handler gave no response.
func (e *errand) called(httpStatus int, response http.Header) {
	if e.measured != nil {
		e.measured(e.trip.at != nil || !e.trip.service.here(), httpStatus, response)
	}
}

// began stops the timeout of a stream, whose response only has to begin in time.
func (e *errand) began() {
	if e.trip.streams {
		e.clock.stop()
	}
}

// IdleTimeout implements http1.Options.
func (e *errand) IdleTimeout() time.Duration { return e.trip.service.carrier.rest() }

// Repeatable implements http1.Options.
func (e *errand) Repeatable() bool { return e.trip.repeatable }

// Interim passes on a provisional answer. What the gateway says stays for the one that follows.
func (e *errand) Interim(early *http.Response) {
	w := e.writer
	h := w.Header()
	own := maps.Clone(h)
	adapter.DropHop(early.Header)
	add(h, early.Header)
	w.WriteHeader(early.StatusCode)
	clear(h)
	maps.Copy(h, own)
}

// watched knows the status of an answer.
type watched struct {
	http.ResponseWriter
	status int
	// own is what the gateway says: the proxy forgets it behind each provisional answer.
	own http.Header
	// clock is the service's: an interim response restarts it.
	clock *clock
}

func (w *watched) WriteHeader(code int) {
	if code < http.StatusOK {
		w.clock.restart()
	}
	if code == http.StatusContinue {
		return // the gateway has told the client
	}
	if h := w.Header(); code >= 200 || code == http.StatusSwitchingProtocols {
		for name, values := range w.own {
			if _, kept := h[name]; !kept {
				h[name] = values
			}
		}
	} else {
		for name := range h {
			if strings.HasPrefix(name, ours) {
				delete(h, name)
			}
		}
	}
	if w.status < 200 {
		w.status = code
	}
	if _, said := w.Header()["Content-Type"]; !said {
		w.Header()["Content-Type"] = nil // the server would guess one, where the upstream has said none
	}
	w.ResponseWriter.WriteHeader(code)
}

func (w *watched) Write(p []byte) (int, error) {
	if w.status == 0 {
		w.status = http.StatusOK
	}
	return w.ResponseWriter.Write(p)
}

// Hijack hands the connection over to another protocol.
func (w *watched) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	c, rw, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err == nil {
		w.status = http.StatusSwitchingProtocols
	}
	return c, rw, err
}

// Unwrap lets http.ResponseController find the connection.
func (w *watched) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// buffers has the buffers through which response bodies are copied.
var buffers = &bufferPool{sync.Pool{New: func() any { return new(make([]byte, copyBuffer)) }}}

// bufferPool implements httputil.BufferPool.
type bufferPool struct{ pool sync.Pool }

func (b *bufferPool) Get() []byte { return *b.pool.Get().(*[]byte) }

func (b *bufferPool) Put(p []byte) { b.pool.Put(&p) }

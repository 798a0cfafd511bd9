package adapter

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"holon/transport/contract"
	"holon/transport/trust"
	"holon/transport/wake"
)

const (
	// maxHeader bounds the headers of a request, in bytes: those of the public port and what a gateway adds.
	maxHeader = 1 << 20
	// keptBody is how much of a body gateways keep, in bytes.
	keptBody = 64 << 10
	// headTimeout bounds how long the headers of a request may take, idleTimeout how long a connection is kept without one;
	// gateways keep it less long, so that no request meets a connection that is being closed.
	headTimeout = 10 * time.Second
	idleTimeout = 2 * time.Minute
	// lastGrace is how long a request may be on its way on a connection that was open when the node began to go.
	lastGrace = 100 * time.Millisecond
)

// Why a node does not ask its handler.
const (
	whyModule  = "the module is not here, or takes no requests"
	whyAnother = "another process has the address"
	whyGoing   = "the node is stopping"
	// whyNoGateway is told to a node that has no right to ask at all.
	whyNoGateway = "the certificate of this node does not name the module gateway"
)

// Port serves the requests of gateways on other nodes, on connections that somebody else has accepted.
type Port struct {
	adapter *Adapter
	self    string
	server  *http.Server
	conns   *handed
	done    chan struct{}

	// requests counts those that a gateway waits for.
	requests wake.InFlight
}

// NewPort returns a port that serves; self is this process, "<node>~<boot>", conns how many connections it takes.
func NewPort(a *Adapter, self string, conns int, log *slog.Logger) *Port {
	p := &Port{adapter: a, self: self, done: make(chan struct{}), conns: &handed{conns: make(chan net.Conn), closed: make(chan struct{})}}
	p.server = &http.Server{
		Handler: p, ReadHeaderTimeout: headTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeader, DisableGeneralOptionsHandler: true,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(context.WithValue(ctx, connKey{}, c), proved{}, trust.PeerOf(c))
		},
		ConnState: func(c net.Conn, state http.ConnState) {
			if state == http.StateIdle {
				c.(*countedConn).unread.Store(false)
			}
		},
	}
	p.conns.room = make(chan struct{}, conns)
	go func() {
		defer close(p.done)
		_ = p.server.Serve(p.conns) // it ends when it is told to
	}()
	return p
}

// proved is the key of what is proved of the node at the other end of a connection.
type proved struct{}

// connKey is the key of a request's *countedConn.
type connKey struct{}

// Take serves a connection, or closes it where there is no room.
func (p *Port) Take(c net.Conn) { p.conns.take(c) }

// Review has gateways connect again that fine does not take any more: the next answer on such a connection is its last. Those that are
// still open at the next review are closed, with their requests and streams.
func (p *Port) Review(fine func(net.Conn) bool) {
	for c := range p.conns.open.Range {
		if c := c.(*countedConn); !fine(c) && c.ending.Swap(true) {
			_ = c.Conn.Close() // without lingering; its server sees to the rest
		}
	}
}

// InFlight returns how many requests of other nodes are under way.
func (p *Port) InFlight() int { return p.requests.Count() }

// ServeHTTP has the handler answer that a gateway means.
func (p *Port) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	module := r.Header.Get(headModule)
	instance, from := r.Header.Get(headInstance), r.Header.Get(headRemote)
	going := !p.requests.Begin()
	if going {
		w.Header().Set("Connection", "close")
	} else {
		leave := sync.OnceFunc(p.requests.End)
		defer leave()
		defer context.AfterFunc(r.Context(), leave)() // nobody waits for the answer to one whose client has gone
	}
	switch {
	case r.Header.Get(headHello) != "" && !going:
		w.WriteHeader(http.StatusNoContent)
		return
	case r.Header.Get(headHello) != "":
		refuse(w, whyGoing)
		return
	case !r.Context().Value(proved{}).(*trust.Peer).MayCallAs(string(contract.Gateway)):
		http.Error(w, whyNoGateway, http.StatusForbidden)
		return
	case module == "":
		http.Error(w, "This port is for the nodes of a holon cluster.", http.StatusBadRequest)
		return
	case instance != p.self:
		refuse(w, whyAnother)
		return
	case going:
		refuse(w, whyGoing)
		return
	}
	kept, err := keep(w, r)
	if err != nil { // its gateway has gone in the middle of a request
		panic(http.ErrAbortHandler)
	}
	streams := r.Header.Get(headStreams) != ""
	h := p.adapter.begin(module, streams)
	if h == nil {
		refuse(w, whyModule)
		return
	}
	defer p.adapter.leave(h, streams)
	if r.Header.Get("Expect") != "" {
		// The handler may answer before it reads. net/http then discards nothing of such a body, and closes the connection.
		w.WriteHeader(http.StatusContinue)
		defer r.Context().Value(connKey{}).(*countedConn).unread.Store(true)
	}
	r = r.WithContext(r.Context())
	r.Body = kept
	r.RemoteAddr, r.Host = from, r.Header.Get(headHost)
	for _, name := range []string{headModule, headInstance, headRemote, headHost, "Expect"} {
		r.Header.Del(name)
	}
	if r.Header.Get("Upgrade") == "" {
		r.Header.Del("Connection") // what it says is for this connection
	}
	p.adapter.serve(h, w, r)
}

// keep reads a body that its gateway has whole: net/http looks whether the connection is still there only behind the body, and
// the handler would not hear that nobody waits for it.
func keep(w http.ResponseWriter, r *http.Request) (io.ReadCloser, error) {
	if r.ContentLength == 0 || r.ContentLength > keptBody || r.Header.Get("Expect") != "" || r.Header.Get(headStreams) != "" {
		return r.Body, nil
	}
	control := http.NewResponseController(w)
	if err := control.SetReadDeadline(time.Now().Add(headTimeout)); err != nil {
		return nil, err
	}
	var kept bytes.Buffer
	if _, err := io.Copy(&kept, io.LimitReader(r.Body, keptBody+1)); err != nil {
		return nil, err
	}
	if err := control.SetReadDeadline(time.Time{}); err != nil {
		return nil, err
	}
	if kept.Len() <= keptBody {
		return io.NopCloser(&kept), nil
	}
	return struct { // there is more than its gateway keeps
		io.Reader
		io.Closer
	}{io.MultiReader(&kept, r.Body), r.Body}, nil
}

// refuse says that the handler was not asked, so that another instance may be.
func refuse(w http.ResponseWriter, why string) {
	w.Header().Set(headRefused, why)
	w.WriteHeader(http.StatusServiceUnavailable)
}

// Drain refuses requests from now on, ends those that stream, and waits for the others until ctx ends. Connections stay, so that
// whoever sends yet another request is told.
func (p *Port) Drain(ctx context.Context) error {
	p.requests.Close()
	if len(p.conns.room) > 0 {
		_ = wake.Sleep(ctx, lastGrace) // Wait reports the end of ctx
	}
	p.adapter.EndStreams()
	if err := p.requests.Wait(ctx); err != nil {
		return fmt.Errorf("%d requests of gateways on other nodes are left: %w", p.requests.Count(), err)
	}
	return nil
}

// closeWithin is how long Close lets requests end that have just come.
const closeWithin = 500 * time.Millisecond

// Close ends all connections, and the contexts of requests with them.
func (p *Port) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), closeWithin)
	defer cancel()
	_ = p.server.Shutdown(ctx) // what it has not closed is closed now
	err := p.server.Close()
	<-p.done
	return err
}

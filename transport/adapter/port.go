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
	// maxHeaderBytes bounds the headers of a request, in bytes: those of the public port and what a gateway adds.
	maxHeaderBytes = 1 << 20
	// maxBufferedBody is how much of a body gateways keep, in bytes.
	maxBufferedBody = 64 << 10
	// readTimeout bounds how long the headers of a request may take, idleTimeout how long a connection is kept without one;
	// gateways keep it less long, so that no request meets a connection that is being closed.
	readTimeout = 10 * time.Second
	idleTimeout = 2 * time.Minute
	// drainGracePeriod is how long a request may be on its way on a connection that was open when the node began to go.
	drainGracePeriod = 100 * time.Millisecond
)

// Why a node does not ask its handler.
const (
	reasonNoModule     = "the module is not here, or takes no requests"
	reasonOtherProcess = "another process has the address"
	reasonStopping     = "the node is stopping"
	// reasonNotGateway is told to a node that has no right to ask at all.
	reasonNotGateway = "the certificate of this node does not name the module gateway"
)

// Port serves the requests of gateways on other nodes, on connections that somebody else has accepted.
type Port struct {
	adapter    *Adapter
	instanceID string
	server     *http.Server
	listener   *connListener
	done       chan struct{}

	// requests counts those that a gateway waits for.
	requests wake.InFlight
}

// NewPort returns a port that serves; self is this process, "<node>~<boot>", conns how many connections it takes.
func NewPort(a *Adapter, instanceID string, maxConns int, log *slog.Logger) *Port {
	p := &Port{adapter: a, instanceID: instanceID, done: make(chan struct{}), listener: &connListener{pending: make(chan net.Conn), closed: make(chan struct{})}}
	p.server = &http.Server{
		Handler: p, ReadHeaderTimeout: readTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeaderBytes, DisableGeneralOptionsHandler: true,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(context.WithValue(ctx, connKey{}, c), peerKey{}, trust.PeerOf(c))
		},
		ConnState: func(c net.Conn, state http.ConnState) {
			if state == http.StateIdle {
				c.(*portConn).hasUnreadBody.Store(false)
			}
		},
	}
	p.listener.slots = make(chan struct{}, maxConns)
	go func() {
		defer close(p.done)
		_ = p.server.Serve(p.listener) // it ends when it is told to
	}()
	return p
}

// peerKey is the key of what is proved of the node at the other end of a connection.
type peerKey struct{}

// connKey is the key of a request's *portConn.
type connKey struct{}

// ServeConn serves a connection, or closes it where there is no room.
func (p *Port) ServeConn(c net.Conn) { p.listener.add(c) }

// Review has gateways connect again that fine does not take any more: the next answer on such a connection is its last. Those that are
// still open at the next review are closed, with their requests and streams.
func (p *Port) Review(isTrusted func(net.Conn) bool) {
	for c := range p.listener.openConns.Range {
		if c := c.(*portConn); !isTrusted(c) && c.distrusted.Swap(true) {
			_ = c.Conn.Close() // without lingering; its server sees to the rest
		}
	}
}

// InFlight returns how many requests of other nodes are under way.
func (p *Port) InFlight() int { return p.requests.Count() }

// ServeHTTP has the handler answer that a gateway means.
func (p *Port) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	module := r.Header.Get(headerModule)
	instance, remoteAddr := r.Header.Get(headerInstance), r.Header.Get(headerRemoteAddr)
	draining := !p.requests.Begin()
	if draining {
		w.Header().Set("Connection", "close")
	} else {
		endRequest := sync.OnceFunc(p.requests.End)
		defer endRequest()
		defer context.AfterFunc(r.Context(), endRequest)() // nobody waits for the answer to one whose client has gone
	}
	switch {
	case r.Header.Get(headerHello) != "" && !draining:
		w.WriteHeader(http.StatusNoContent)
		return
	case r.Header.Get(headerHello) != "":
		refuse(w, reasonStopping)
		return
	case !r.Context().Value(peerKey{}).(*trust.Peer).MayCallAs(string(contract.Gateway)):
		http.Error(w, reasonNotGateway, http.StatusForbidden)
		return
	case module == "":
		http.Error(w, "This port is for the nodes of a holon cluster.", http.StatusBadRequest)
		return
	case instance != p.instanceID:
		refuse(w, reasonOtherProcess)
		return
	case draining:
		refuse(w, reasonStopping)
		return
	}
	body, err := bufferBody(w, r)
	if err != nil { // its gateway has gone in the middle of a request
		panic(http.ErrAbortHandler)
	}
	streaming := r.Header.Get(headerStreaming) != ""
	h := p.adapter.beginRequest(module, streaming)
	if h == nil {
		refuse(w, reasonNoModule)
		return
	}
	defer p.adapter.endRequest(h, streaming)
	if r.Header.Get("Expect") != "" {
		// The handler may answer before it reads. net/http then discards nothing of such a body, and closes the connection.
		w.WriteHeader(http.StatusContinue)
		defer r.Context().Value(connKey{}).(*portConn).hasUnreadBody.Store(true)
	}
	r = r.WithContext(r.Context())
	r.Body = body
	r.RemoteAddr, r.Host = remoteAddr, r.Header.Get(headerHost)
	for _, name := range []string{headerModule, headerInstance, headerRemoteAddr, headerHost, "Expect"} {
		r.Header.Del(name)
	}
	if r.Header.Get("Upgrade") == "" {
		r.Header.Del("Connection") // what it says is for this connection
	}
	p.adapter.serve(h, w, r)
}

// bufferBody reads a body that its gateway has whole: net/http looks whether the connection is still there only behind the body, and
// the handler would not hear that nobody waits for it.
func bufferBody(w http.ResponseWriter, r *http.Request) (io.ReadCloser, error) {
	if r.ContentLength == 0 || r.ContentLength > maxBufferedBody || r.Header.Get("Expect") != "" || r.Header.Get(headerStreaming) != "" {
		return r.Body, nil
	}
	control := http.NewResponseController(w)
	if err := control.SetReadDeadline(time.Now().Add(readTimeout)); err != nil {
		return nil, err
	}
	var buffered bytes.Buffer
	if _, err := io.Copy(&buffered, io.LimitReader(r.Body, maxBufferedBody+1)); err != nil {
		return nil, err
	}
	if err := control.SetReadDeadline(time.Time{}); err != nil {
		return nil, err
	}
	if buffered.Len() <= maxBufferedBody {
		return io.NopCloser(&buffered), nil
	}
	return struct { // there is more than its gateway keeps
		io.Reader
		io.Closer
	}{io.MultiReader(&buffered, r.Body), r.Body}, nil
}

// refuse says that the handler was not asked, so that another instance may be.
func refuse(w http.ResponseWriter, reason string) {
	w.Header().Set(headerRefused, reason)
	w.WriteHeader(http.StatusServiceUnavailable)
}

// Drain refuses requests from now on, ends those that stream, and waits for the others until ctx ends. Connections stay, so that
// whoever sends yet another request is told.
func (p *Port) Drain(ctx context.Context) error {
	p.requests.Close()
	if len(p.listener.slots) > 0 {
		_ = wake.Sleep(ctx, drainGracePeriod) // Wait reports the end of ctx
	}
	p.adapter.EndStreams()
	if err := p.requests.Wait(ctx); err != nil {
		return fmt.Errorf("%d requests from gateways on other nodes are still running: %w", p.requests.Count(), err)
	}
	return nil
}

// shutdownTimeout is how long Close lets requests end that have just come.
const shutdownTimeout = 500 * time.Millisecond

// Close ends all connections, and the contexts of requests with them.
func (p *Port) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	_ = p.server.Shutdown(ctx) // what it has not closed is closed now
	err := p.server.Close()
	<-p.done
	return err
}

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

	"golang.org/x/time/rate"

	"holon/transport/contract"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/wake"
)

const (
	// maxHeaderBytes limits the size of a forwarded request's headers. It covers the 1 MiB that an application's server accepts by
	// default. With AsSent, the gateway adds a copy of the headers and three of the URL, all in base64.
	maxHeaderBytes = 8 << 20
	// spareConnRatio says that one connection in this many is kept to tell gateways that the port is full.
	spareConnRatio = 64
	// maxBufferedBody is the size in bytes up to which a request's body is read into memory first. Both the gateway and the node that
	// receives the forwarded request do so.
	maxBufferedBody = 64 << 10
	// readTimeout limits the time to read a request's headers, and separately the time to read a buffered body.
	//
	// idleTimeout is how long a connection stays open without a request. Gateways use a shorter idle timeout, so that they never send
	// a request on a connection that is being closed.
	readTimeout = 10 * time.Second
	idleTimeout = 2 * time.Minute
	// drainGracePeriod is how long Drain waits for requests that gateways had already sent when the drain began.
	drainGracePeriod = 100 * time.Millisecond
	// maxCallsPerConn limits the gRPC calls on one HTTP/2 connection, and callWindow the unread bytes of each. The connection's window
	// has room for all of them, so that a handler which does not read cannot stall the other calls.
	maxCallsPerConn = 250
	callWindow      = 256 << 10
)

// The reasons for which a node refuses a request without calling a handler. They are sent to the gateway.
const (
	reasonNoModule     = "the module is not here, or takes no requests"
	reasonOtherProcess = "another process has the address"
	reasonStopping     = "the node is stopping"
	// reasonNotGateway is the reason given to a node that may not forward HTTP requests, because it is not a gateway.
	reasonNotGateway = "the certificate of this node does not name the module gateway"
)

// Port is the HTTP server for requests from gateways on other nodes. It has no listener of its own: the node accepts the connections,
// and passes them to [Port.ServeConn].
type Port struct {
	adapter    *Adapter
	instanceID string
	server     *http.Server
	listener   *handoffListener
	// started guards the start of the server's goroutine, and done is closed when that goroutine ends.
	started sync.Once
	done    chan struct{}

	// requests counts the requests for which a gateway is still waiting. After Drain, it admits no new requests.
	requests wake.InFlight

	log *slog.Logger
	// fullWarning limits how often the port logs that its connections are all in use.
	fullWarning rate.Sometimes
}

// NewPort returns an HTTP server that passes requests from gateways on other nodes to the adapter a. instanceID identifies this process
// as "<node name>~<ID of the node's start>". maxConns limits the number of open connections.
func NewPort(a *Adapter, instanceID string, maxConns int, log *slog.Logger) *Port {
	p := &Port{adapter: a, instanceID: instanceID, log: log, done: make(chan struct{}), listener: &handoffListener{pending: make(chan net.Conn), closed: make(chan struct{})}}
	p.server = &http.Server{
		Handler: p, ReadHeaderTimeout: readTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeaderBytes, DisableGeneralOptionsHandler: true,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(context.WithValue(ctx, connContextKey{}, c), peerContextKey{}, trust.PeerOf(c))
		},
		ConnState: func(c net.Conn, state http.ConnState) {
			if state == http.StateIdle {
				c.(*gatewayConn).hasUnreadBody.Store(false)
			}
		},
		Protocols: new(http.Protocols),
		HTTP2:     &http.HTTP2Config{MaxConcurrentStreams: maxCallsPerConn, MaxReceiveBufferPerStream: callWindow, MaxReceiveBufferPerConnection: maxCallsPerConn * callWindow},
	}
	p.server.Protocols.SetHTTP1(true)
	p.server.Protocols.SetUnencryptedHTTP2(true) // TLS is handled below net/http
	p.listener.slots = make(chan struct{}, maxConns)
	p.listener.servingSlots = maxConns - maxConns/spareConnRatio
	p.fullWarning.Interval = time.Minute
	return p
}

// startServing starts the server at its first call. That is late, so that a node whose start fails before it listens has nothing to stop.
func (p *Port) startServing() {
	p.started.Do(func() {
		go func() {
			defer close(p.done)
			_ = p.server.Serve(p.listener) // returns only when the port is closed
		}()
	})
}

// peerContextKey is the context key for the *trust.Peer at the other end of a request's connection.
type peerContextKey struct{}

// connContextKey is the context key for a request's *gatewayConn.
type connContextKey struct{}

// ServeConn starts to serve HTTP on c. It closes c instead if the maximum number of connections is already open.
func (p *Port) ServeConn(c net.Conn) {
	p.startServing()
	p.listener.add(c)
}

// CloseUntrusted ends the connections from gateways for which isTrusted returns false. It takes two calls to close a connection.
//
// After the first call, the next response has "Connection: close", so that the gateway reconnects. If the connection is still open and
// untrusted at a later call, it is closed together with its requests and streams.
func (p *Port) CloseUntrusted(isTrusted func(net.Conn) bool) {
	for c := range p.listener.openConns.Range {
		if c := c.(*gatewayConn); !isTrusted(c) && c.distrusted.Swap(true) {
			_ = c.Conn.Close() // no lingering; the HTTP server then frees the slot
		}
	}
}

// InFlight returns the number of requests for which gateways on other nodes are waiting.
func (p *Port) InFlight() int { return p.requests.Count() }

// ServeHTTP checks a gateway's request, and passes it to the handler of the module that its headers name.
func (p *Port) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	module := r.Header.Get(headerModule)
	instance, remoteAddr := r.Header.Get(headerInstance), r.Header.Get(headerRemoteAddr)
	conn := r.Context().Value(connContextKey{}).(*gatewayConn)
	draining := !p.requests.Begin()
	if draining {
		w.Header().Set("Connection", "close")
	} else {
		endRequest := sync.OnceFunc(p.requests.End)
		defer endRequest()
		defer context.AfterFunc(r.Context(), endRequest)() // stop counting the request when its client disconnects
	}
	switch {
	case r.Header.Get(headerHello) != "" && !draining:
		w.WriteHeader(http.StatusNoContent)
		return
	case r.Header.Get(headerHello) != "":
		writeRefusal(w, reasonStopping)
		return
	case !r.Context().Value(peerContextKey{}).(*trust.Peer).MayCallAs(string(contract.Gateway)):
		http.Error(w, reasonNotGateway, http.StatusForbidden)
		return
	case module == "":
		http.Error(w, "This port is for the nodes of a holon cluster.", http.StatusBadRequest)
		return
	case instance != p.instanceID:
		writeRefusal(w, reasonOtherProcess)
		return
	case draining:
		writeRefusal(w, reasonStopping)
		return
	case conn.isSpare:
		p.refuseOnSpareConn(w)
		return
	}
	ctx, err := receiveOriginal(r)
	if err != nil {
		writeRefusal(w, err.Error())
		return
	}
	body, err := bufferBody(w, r)
	if err != nil { // the gateway has disconnected or stalled in the middle of the body
		panic(http.ErrAbortHandler)
	}
	streaming := r.Header.Get(headerStreaming) != ""
	h, refusal := p.adapter.beginRequest(module, streaming)
	if h == nil {
		writeRefusal(w, refusal)
		return
	}
	defer p.adapter.endRequest(h, streaming)
	if !h.admits(r) {
		httpapi.WriteProblem(w, r, errNotAdmitted)
		return
	}
	if r.Header.Get("Expect") != "" {
		// The gateway has sent "Expect: 100-continue". If the handler responds without reading the body, net/http closes the
		// connection with data unread, which can destroy the response. Mark the connection so that closing it is delayed.
		w.WriteHeader(http.StatusContinue)
		defer conn.hasUnreadBody.Store(true)
	}
	r = r.WithContext(ctx)
	r.Body = body
	r.RemoteAddr, r.Host = remoteAddr, r.Header.Get(headerHost)
	for _, name := range []string{headerModule, headerInstance, headerRemoteAddr, headerHost, headerAdmitted, "Expect"} {
		r.Header.Del(name)
	}
	if r.Header.Get("Upgrade") == "" {
		r.Header.Del("Connection") // it applies only to the gateway's connection
	}
	p.adapter.serve(h, w, r)
}

// refuseOnSpareConn refuses a request because all other connections are in use, and frees its connection for the next refusal.
func (p *Port) refuseOnSpareConn(w http.ResponseWriter) {
	limit := p.listener.servingSlots
	p.fullWarning.Do(func() {
		p.log.Warn("all connections from gateways are in use: further requests are refused", "connections", limit, "hint", "ulimit -n, or LimitNOFILE= in a systemd unit")
	})
	w.Header().Set("Connection", "close")
	writeRefusal(w, fmt.Sprintf("its node already has its maximum of %d connections from gateways (raise ulimit -n there)", limit))
}

// shouldBufferBody reports whether a request of HTTP/1.1 has a small body that the client sends at once.
func shouldBufferBody(r *http.Request) bool {
	if r.ProtoMajor == 2 || r.ContentLength == 0 || r.ContentLength > maxBufferedBody {
		return false
	}
	return r.Header.Get("Expect") == "" && r.Header.Get(headerStreaming) == ""
}

// bufferBody reads a small request body into memory, and returns a replacement for r.Body.
//
// Buffering ensures that the handler's context ends when the gateway disconnects, even if the handler never reads the body. net/http
// notices a closed connection only after the body has been read.
func bufferBody(w http.ResponseWriter, r *http.Request) (io.ReadCloser, error) {
	if !shouldBufferBody(r) {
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
		return bufferedBody{io.NopCloser(&buffered)}, nil
	}
	return struct { // the body is longer than the buffer, so stream the rest
		io.Reader
		io.Closer
	}{io.MultiReader(&buffered, r.Body), r.Body}, nil
}

// bufferedBody is a request body that has arrived completely.
type bufferedBody struct{ io.ReadCloser }

// writeRefusal responds that the handler was not called, so that the gateway can safely try another instance.
func writeRefusal(w http.ResponseWriter, reason string) {
	w.Header().Set(headerRefused, reason)
	w.WriteHeader(http.StatusServiceUnavailable)
}

// Drain refuses new requests, ends the streaming ones, and waits for the others until ctx ends. It leaves the connections open, so
// that a gateway that sends another request gets a refusal.
func (p *Port) Drain(ctx context.Context) error {
	p.requests.Close()
	if len(p.listener.slots) > 0 {
		_ = wake.Sleep(ctx, drainGracePeriod) // Wait handles the end of ctx
	}
	p.adapter.EndStreams()
	if err := p.requests.Wait(ctx); err != nil {
		return fmt.Errorf("%d requests from gateways on other nodes are still running: %w", p.requests.Count(), err)
	}
	return nil
}

// shutdownTimeout is how long Close waits for requests that are still running.
const shutdownTimeout = 500 * time.Millisecond

// Close waits at most shutdownTimeout for running requests. It then closes all connections, which cancels the contexts of their
// requests.
func (p *Port) Close() error {
	p.startServing() // only Serve closes the listener
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	_ = p.server.Shutdown(ctx) // server.Close closes the remaining connections
	err := p.server.Close()
	<-p.done
	return err
}

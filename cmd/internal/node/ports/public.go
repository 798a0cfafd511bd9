package ports

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"time"

	"holon/transport/runtime/http/httpapi"
)

// PublicPort is the port of the public API. On a node without a gateway it stays closed, and its methods do nothing.
type PublicPort struct {
	// KeepClosed is set if the requests come only through the HTTP server of the application around the node.
	KeepClosed bool

	opener    *Opener
	server    *httpapi.Server
	limits    httpapi.Limits
	hasTLS    bool
	listeners []net.Listener
	// redirectFiles is the number of file descriptors reserved for the redirect port.
	redirectFiles int
	// warnedOfFiles is true once WarnIfFileLimitTooLow has logged its warning.
	warnedOfFiles bool
}

// NewPublicPort creates the port of the public API, without opening it. api is nil on a node without a gateway. If necessary, the connection
// limit is lowered to leave moduleFiles file descriptors for the modules.
func (o *Opener) NewPublicPort(api *httpapi.API, limits httpapi.Limits, tlsConfig *tls.Config, moduleFiles int) (_ *PublicPort, err error) {
	p := &PublicPort{opener: o, hasTLS: tlsConfig != nil}
	if api == nil {
		return p, nil
	}
	if o.isRedirectConfigured() {
		p.redirectFiles = maxRedirectConns
	}
	if limits.MaxConns, err = publicConnLimit(o.Log, limits.MaxConns, moduleFiles+p.redirectFiles); err != nil {
		return nil, err
	}
	p.server, p.limits = httpapi.NewServer(api, limits, o.Log), limits
	if p.hasTLS {
		p.server.EnableTLS(tlsConfig)
	}
	return p, nil
}

// WarnIfFileLimitTooLow logs a warning if clients' connections could leave the modules with fewer than moduleFiles file descriptors. It warns
// only once.
func (p *PublicPort) WarnIfFileLimitTooLow(moduleFiles int) {
	if p.server == nil || p.warnedOfFiles {
		return
	}
	// The error can be ignored: the allowed number of connections is then 0, which triggers the warning.
	if allowed, _ := publicConnLimit(slog.New(slog.DiscardHandler), p.limits.MaxConns, moduleFiles+p.redirectFiles); allowed < p.limits.MaxConns {
		p.warnedOfFiles = true
		p.opener.Log.Warn("a module has moved here, and may run out of open files while the gateway has all its connections",
			"connections", p.limits.MaxConns, "hint", "restart this node, best with a higher ulimit -n, or LimitNOFILE= in a systemd unit")
	}
}

// Limits returns the limits that apply to the public API.
func (p *PublicPort) Limits() httpapi.Limits { return p.limits }

// Server returns the HTTP server, or nil if the node has no gateway.
func (p *PublicPort) Server() *httpapi.Server { return p.server }

// RequestsInFlight returns the number of running requests.
func (p *PublicPort) RequestsInFlight() int {
	if p.server == nil {
		return 0
	}
	return p.server.InFlight()
}

// Addr returns the port's first address, or "" before Listen.
func (p *PublicPort) Addr() string { return p.opener.Ports.All()["http"] }

// Scheme returns "https" if the port has TLS, and otherwise "http".
func (p *PublicPort) Scheme() string {
	if p.hasTLS {
		return "https"
	}
	return "http"
}

// Listen opens the port, but accepts no connection until Serve is called. Opening it before the modules start makes the node fail
// early if the port is in use.
//
// Listen also fails if a socket from the service manager is still unused. So start the admin, health and redirect ports first.
func (p *PublicPort) Listen(ctx context.Context) (err error) {
	if p.server != nil && !p.KeepClosed {
		p.listeners, err = p.opener.inheritOrListen(ctx, "http", p.opener.Settings.Config.HTTP.Addr)
	}
	return errors.Join(err, p.opener.Sockets.checkAllSocketsUsed())
}

// Close closes the listeners. That is only needed if the start failed before Serve, because the server closes its listeners itself.
func (p *PublicPort) Close(context.Context) error {
	var errs []error
	for _, ln := range p.listeners {
		if err := ln.Close(); !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// Serve begins to accept connections, and returns immediately.
func (p *PublicPort) Serve(context.Context) error {
	for _, ln := range p.listeners {
		p.server.Start(ln, p.opener.FailureHandler("http"))
	}
	return nil
}

// DisableKeepAlive makes every further response close its connection, so that clients reconnect, possibly to another node.
func (p *PublicPort) DisableKeepAlive() {
	if p.server != nil {
		p.server.StartDrain()
	}
}

// Drain stops accepting connections, and waits up to drainTimeout for running requests. Requests that take longer are cut off. That is
// logged but is no error, because a download may take an hour.
func (p *PublicPort) Drain(ctx context.Context) error {
	if p.server == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	if err := p.server.Shutdown(ctx); !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	p.opener.Log.Warn("requests were cut off before they ended", "of", "clients")
	return nil
}

// drainTimeout limits how long a stopping node waits for its clients' requests. It is shorter than the time limit of the stop step
// "requests", so that time remains for the calls from other nodes.
const drainTimeout = 15 * time.Second

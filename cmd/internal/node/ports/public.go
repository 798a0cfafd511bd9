package ports

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"time"

	"holon/transport/web"
)

// Public is the port of the public API. On a node without a gateway it stays closed, and its methods do nothing.
type Public struct {
	opener    *Opener
	server    *web.Server
	limits    web.Limits
	hasTLS    bool
	listeners []net.Listener
	// redirectFiles is how many file descriptors the redirect port takes.
	redirectFiles int
	// warnedOfFiles says that CheckOpenFiles has warned.
	warnedOfFiles bool
}

// Public returns the port for an API, which is nil without a gateway. It lowers the limit of connections to leave reserved file
// descriptors for other uses.
func (o *Opener) Public(api *web.API, limits web.Limits, tlsConfig *tls.Config, reserved int) (_ *Public, err error) {
	p := &Public{opener: o, hasTLS: tlsConfig != nil}
	if api == nil {
		return p, nil
	}
	if o.redirectConfigured() {
		p.redirectFiles = maxRedirectConns
	}
	if limits.MaxConns, err = publicConnLimit(o.Log, limits.MaxConns, reserved+p.redirectFiles); err != nil {
		return nil, err
	}
	p.server, p.limits = web.NewServer(api, limits, o.Log), limits
	if p.hasTLS {
		p.server.EnableTLS(tlsConfig)
	}
	return p, nil
}

// CheckOpenFiles warns, once, if the port's connections no longer leave reserved file descriptors for other uses.
func (p *Public) CheckOpenFiles(reserved int) {
	if p.server == nil || p.warnedOfFiles {
		return
	}
	if allowed, _ := publicConnLimit(slog.New(slog.DiscardHandler), p.limits.MaxConns, reserved+p.redirectFiles); allowed < p.limits.MaxConns { // 0 after an error
		p.warnedOfFiles = true
		p.opener.Log.Warn("a module has moved here, and may run out of open files while the gateway has all its connections",
			"connections", p.limits.MaxConns, "hint", "restart this node, best with a higher ulimit -n, or LimitNOFILE= in a systemd unit")
	}
}

// Limits are those that the public API is served in.
func (p *Public) Limits() web.Limits { return p.limits }

// Server returns the HTTP server, nil without a gateway.
func (p *Public) Server() *web.Server { return p.server }

// InFlight counts the requests that are running.
func (p *Public) InFlight() int {
	if p.server == nil {
		return 0
	}
	return p.server.InFlight()
}

// Addr is the port's first address, empty until it listens.
func (p *Public) Addr() string { return p.opener.Ports.All()["http"] }

// Scheme is that of the public port.
func (p *Public) Scheme() string {
	if p.hasTLS {
		return "https"
	}
	return "http"
}

// Listen claims the port before the modules start, so that a taken one is told at once, and lets connections
// wait until there is somebody to answer them.
func (p *Public) Listen(ctx context.Context) (err error) {
	if p.server != nil {
		p.listeners, err = p.opener.listeners(ctx, "http", p.opener.Settings.Config.HTTP.Addr)
	}
	return errors.Join(err, p.opener.Sockets.checkAllTaken())
}

// Close matters only when the start failed before serving: a server closes its listeners itself.
func (p *Public) Close(context.Context) error {
	var errs []error
	for _, ln := range p.listeners {
		if err := ln.Close(); !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// Serve starts to answer requests.
func (p *Public) Serve(context.Context) error {
	for _, ln := range p.listeners {
		p.server.Start(ln, p.opener.FailureHandler("http"))
	}
	return nil
}

// DisableKeepAlive makes every response ask its client to use a new connection.
func (p *Public) DisableKeepAlive() {
	if p.server != nil {
		p.server.StartDrain()
	}
}

// Drain stops accepting and finishes the requests in flight.
func (p *Public) Drain(ctx context.Context) error {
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

// drainTimeout is how long clients have to finish, so that some time is left for the nodes.
const drainTimeout = 15 * time.Second

package ports

import (
	"context"
	"errors"
	"net/http"
	"time"

	"holon/transport/runtime/http/httpapi"
)

// The admin and health ports allow few connections, because the node reserves only reservedFiles file descriptors for its own use.

// adminLimits returns the limits of the admin port, which only the local machine can reach.
func adminLimits() httpapi.Limits {
	l := httpapi.DefaultLimits()
	l.MaxConns, l.IdleGrace = 40, 0
	return l
}

// healthLimits returns the limits of the health port. Probes use short connections, and no single client may occupy all of them.
func healthLimits() httpapi.Limits {
	l := httpapi.DefaultLimits()
	l.MaxConns, l.MaxConnsPerAddress, l.IdleTimeout, l.IdleGrace = 64, 10, 5*time.Second, 0
	return l
}

// Redirect is the name of the port that redirects plain HTTP to HTTPS.
const Redirect = "http.redirect"

// maxRedirectConns limits the open connections of the redirect port. Each carries one short request.
const maxRedirectConns = 256

// SecondaryPort is the HTTP server of one of a node's secondary ports: admin, health, or the redirect to HTTPS.
type SecondaryPort struct {
	opener     *Opener
	name, addr string
	// web is nil if the port is not configured.
	web *httpapi.Server
	// recordAddr is called with the port's address once it is open. It may be nil.
	recordAddr func(addr string) error
}

// NewAdminPort returns the server of the admin port, not yet started. Once the port is open, the server passes its address to recordAddr, so
// that CLI commands can find the node.
func (o *Opener) NewAdminPort(h http.Handler, recordAddr func(addr string) error) *SecondaryPort {
	return &SecondaryPort{opener: o, name: "admin", addr: o.Settings.Config.Admin.Addr, web: httpapi.NewServer(h, adminLimits(), o.Log), recordAddr: recordAddr}
}

// NewHealthPort returns the health port. The port opens only if it has a configured address or an inherited socket.
func (o *Opener) NewHealthPort(h http.Handler) *SecondaryPort {
	s := &SecondaryPort{opener: o, name: "health", addr: o.Settings.Config.Health.Addr}
	if s.addr != "" || len(o.Sockets[s.name]) > 0 {
		s.web = httpapi.NewServer(h, healthLimits(), o.Log)
	}
	return s
}

// NewRedirectPort returns the server that redirects plain HTTP to HTTPS. It uses a stricter version of the public port's limits. The server
// does nothing if h is nil, or if the port has neither a configured address nor an inherited socket.
func (o *Opener) NewRedirectPort(h http.Handler, limits httpapi.Limits) *SecondaryPort {
	s := &SecondaryPort{opener: o, name: Redirect, addr: o.Settings.Config.HTTP.Redirect.Addr}
	if h != nil && o.isRedirectConfigured() {
		limits.MaxConns, limits.HTTP2 = min(limits.MaxConns, maxRedirectConns), httpapi.HTTP2Never
		limits.IdleGrace /= 2 // a client that has just connected still gets its response within the step's stop timeout of one second
		s.web = httpapi.NewServer(h, limits, o.Log)
	}
	return s
}

func (o *Opener) isRedirectConfigured() bool {
	return o.Settings.Config.HTTP.Redirect.Addr != "" || len(o.Sockets[Redirect]) > 0
}

// Start opens the port and begins to serve. It does nothing if the port is not configured.
func (s *SecondaryPort) Start(ctx context.Context) error {
	if s.web == nil {
		return nil
	}
	all, err := s.opener.inheritOrListen(ctx, s.name, s.addr)
	if err != nil {
		return err
	}
	for _, ln := range all {
		s.web.Start(ln, s.opener.FailureHandler(s.name))
	}
	if s.recordAddr == nil {
		return nil
	}
	if err := s.recordAddr(s.opener.Ports.All()[s.name]); err != nil {
		return errors.Join(err, s.web.Shutdown(ctx))
	}
	return nil
}

// Stop closes the port, and waits for running requests until ctx ends. A longer request, such as a CPU profile, is cut off without an
// error.
func (s *SecondaryPort) Stop(ctx context.Context) error {
	if s.web == nil {
		return nil
	}
	if err := s.web.Shutdown(ctx); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil
}

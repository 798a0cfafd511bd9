package ports

import (
	"context"
	"errors"
	"net/http"
	"time"

	"holon/transport/web"
)

// The connections of the admin and health ports are among reservedFiles.

// adminLimits are those of a port that only this machine reaches.
func adminLimits() web.Limits {
	l := web.DefaultLimits()
	l.MaxConns, l.IdleGrace = 40, 0
	return l
}

// healthLimits are those of a port for probes: they come, ask and go, and none may keep the others out.
func healthLimits() web.Limits {
	l := web.DefaultLimits()
	l.MaxConns, l.MaxConnsPerAddress, l.IdleTimeout, l.IdleGrace = 64, 10, 5*time.Second, 0
	return l
}

// Redirect names the port that redirects plain HTTP to HTTPS.
const Redirect = "http.redirect"

// maxRedirectConns is how many connections that port has open. Each carries one short request.
const maxRedirectConns = 256

// Server serves the admin port, the health port or the redirect port.
type Server struct {
	opener     *Opener
	name, addr string
	// web is nil for a port that is not configured.
	web *web.Server
	// recordAddr gets the address once the port is open. It may be nil.
	recordAddr func(addr string) error
}

// Admin returns the admin port, which announces its address when it starts.
func (o *Opener) Admin(h http.Handler, recordAddr func(addr string) error) *Server {
	return &Server{opener: o, name: "admin", addr: o.Settings.Config.Admin.Addr, web: web.NewServer(h, adminLimits(), o.Log), recordAddr: recordAddr}
}

// Health returns the health port. It opens only if it has an address or a socket.
func (o *Opener) Health(h http.Handler) *Server {
	s := &Server{opener: o, name: "health", addr: o.Settings.Config.Health.Addr}
	if s.addr != "" || len(o.Sockets[s.name]) > 0 {
		s.web = web.NewServer(h, healthLimits(), o.Log)
	}
	return s
}

// Redirect returns the port that redirects plain HTTP, within the limits of the public port. It opens only if it has a handler, and an
// address or a socket.
func (o *Opener) Redirect(h http.Handler, l web.Limits) *Server {
	s := &Server{opener: o, name: Redirect, addr: o.Settings.Config.HTTP.Redirect.Addr}
	if h != nil && o.redirectConfigured() {
		l.MaxConns, l.HTTP2 = min(l.MaxConns, maxRedirectConns), web.HTTP2Never
		l.IdleGrace /= 2 // a client that has just connected still gets its response, within the second that the stop has
		s.web = web.NewServer(h, l, o.Log)
	}
	return s
}

func (o *Opener) redirectConfigured() bool {
	return o.Settings.Config.HTTP.Redirect.Addr != "" || len(o.Sockets[Redirect]) > 0
}

// Start listens and starts serving at once.
func (s *Server) Start(ctx context.Context) error {
	if s.web == nil {
		return nil
	}
	all, err := s.opener.listeners(ctx, s.name, s.addr)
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

// Stop does not wait for a profile that somebody is still taking.
func (s *Server) Stop(ctx context.Context) error {
	if s.web == nil {
		return nil
	}
	if err := s.web.Shutdown(ctx); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil
}

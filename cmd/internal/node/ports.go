package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/transport/web"
)

// The connections of these two ports are among ownDescriptors.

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

// died stops a node whose port has stopped serving by itself: half a node only looks alive.
func (n *node) died(what string) func(error) {
	return func(err error) { n.broken(fmt.Errorf("the %s port failed: %w", what, err)) }
}

// broken has the node stop by itself.
func (n *node) broken(err error) {
	select {
	case n.fault <- err:
	default: // another was first
	}
}

// open listens and starts serving at once.
func (n *node) open(ctx context.Context, what, addr string, h http.Handler, l web.Limits) (*web.Server, error) {
	all, err := n.listenFor(ctx, what, addr)
	if err != nil {
		return nil, err
	}
	s := web.NewServer(h, l, n.in.Log)
	for _, ln := range all {
		s.Start(ln, n.died(what))
	}
	return s, nil
}

func (n *node) startAdmin(ctx context.Context) (err error) {
	n.admin, err = n.open(ctx, "admin", n.in.Settings.Config.Admin.Addr, n.adminHandler(), adminLimits())
	if err != nil {
		return err
	}
	if err := n.in.Folder.Announce(n.in.Node.Ports.All()["admin"]); err != nil {
		return errors.Join(err, n.admin.Shutdown(ctx))
	}
	return nil
}

func (n *node) stopAdmin(ctx context.Context) error {
	n.pulses.close()
	return closeServer(ctx, n.admin)
}

func (n *node) startHealth(ctx context.Context) (err error) {
	addr := n.in.Settings.Config.Health.Addr
	if addr == "" && len(n.in.Sockets["health"]) == 0 {
		return nil
	}
	n.health, err = n.open(ctx, "health", addr, n.healthHandler(), healthLimits())
	return err
}

func (n *node) stopHealth(ctx context.Context) error { return closeServer(ctx, n.health) }

// closeServer does not wait for a profile that somebody is still taking.
func closeServer(ctx context.Context, s *web.Server) error {
	if s == nil {
		return nil
	}
	if err := s.Shutdown(ctx); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil
}

// listenPublic claims the port before the modules start, so that a taken one is told at once, and lets connections
// wait until there is somebody to answer them.
func (n *node) listenPublic(ctx context.Context) (err error) {
	if n.public != nil {
		n.publicListeners, err = n.listenFor(ctx, "http", n.in.Settings.Config.HTTP.Addr)
	}
	return errors.Join(err, n.in.Sockets.left())
}

// closePublic matters only when the start failed before serving: a server closes its listeners itself.
func (n *node) closePublic(context.Context) error {
	var errs []error
	for _, ln := range n.publicListeners {
		if err := ln.Close(); !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func (n *node) servePublic(context.Context) error {
	if n.public == nil {
		return nil
	}
	for _, ln := range n.publicListeners {
		n.public.Start(ln, n.died("http"))
	}
	return nil
}

// clientsTimeout is how long clients have to finish, so that some time is left for the nodes.
const clientsTimeout = 15 * time.Second

// drain stops accepting, from clients and from other nodes, and finishes what is in flight. Clients come first: what they
// have begun may need other nodes that in turn ask this one.
func (n *node) drain(ctx context.Context) error {
	var err error
	if n.public != nil {
		clients, cancel := context.WithTimeout(ctx, clientsTimeout)
		err = cutOff(n.in.Log, n.public.Shutdown(clients), "clients")
		cancel()
	}
	return errors.Join(err, n.in.Network.mesh.Drain(ctx))
}

// cutOff tells of requests that went on for longer than a stop waits. That is no fault: a download may take an hour.
func cutOff(log *slog.Logger, err error, of string) error {
	if !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	log.Warn("requests were cut off before they ended", "of", of)
	return nil
}

// inFlight is what drain waits for.
func (n *node) inFlight() []any {
	attrs := []any{"calls", n.callsIn()}
	if n.public != nil {
		attrs = append(attrs, "requests", n.public.InFlight(), "connections", n.public.Connections())
	}
	return attrs
}

// announceReady tells everybody, at last.
func (n *node) announceReady(context.Context) error {
	n.in.Handlers.StartChecks(n.tellHealth)
	n.healthMu.Lock()
	defer n.healthMu.Unlock()
	faults := n.in.Handlers.Faults()
	for _, name := range append(slices.Clone(n.in.Settings.Placed), admin.NodeContract.Module) {
		if err := n.in.Network.cluster.SetModule(name, stateFor(faults[name])); err != nil {
			return err
		}
	}
	n.in.Network.cluster.SetState(cluster.Ready)
	n.took = time.Since(n.started)
	n.ready.Store(true)
	n.watching.Go(n.watchReadiness)
	return nil
}

// tellHealth tells everybody of a module whose health has turned. Before the node is ready it tells of all at once.
func (n *node) tellHealth(module string, fault error) {
	n.healthMu.Lock()
	defer n.healthMu.Unlock()
	if n.ready.Load() {
		if err := n.in.Network.cluster.SetModule(module, stateFor(fault)); err != nil {
			n.in.Log.Error("could not publish a module's health", "module", module, "err", err)
		}
	}
}

// stateFor is the state of a module that serves.
func stateFor(fault error) cluster.State {
	if fault != nil {
		return cluster.Failing
	}
	return cluster.Ready
}

// callsIn are the calls and requests of other nodes in flight.
func (n *node) callsIn() int { return n.in.Network.mesh.InFlight() }

// announceStopping has /readyz and /health?ready=true say so, and every answer tell its client to come back on another
// connection; it gives a load balancer the time to notice, while everything still works.
func (n *node) announceStopping(ctx context.Context) error {
	n.ready.Store(false)
	if n.public != nil {
		n.public.Lame()
	}
	grace, w := n.in.Settings.Config.LBGrace, n.in.Network.cluster
	if w.SetState(cluster.Draining); w.View().Peers() > 0 {
		started := time.Now()
		if err := w.Announce(ctx); err != nil {
			n.in.Log.Warn("some nodes may not know that this one stops", "err", err) // they are told when they call
		}
		grace -= time.Since(started)
	}
	select {
	case <-time.After(grace):
	case <-ctx.Done():
	}
	return nil
}

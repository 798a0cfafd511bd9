package lifecycle

import (
	"context"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
)

// AnnounceReady tells everybody, at last.
func (s *State) AnnounceReady(context.Context) error {
	s.Handlers.StartChecks(s.tellHealth)
	s.healthMu.Lock()
	defer s.healthMu.Unlock()
	faults := s.Handlers.Faults()
	for _, name := range append(s.Host.Placed(), admin.NodeContract.Module) {
		if err := s.Cluster.SetModule(name, stateFor(faults[name])); err != nil {
			return err
		}
	}
	s.Cluster.SetState(cluster.Ready)
	s.took = time.Since(s.started)
	s.ready.Store(true)
	ctx, cancel := context.WithCancel(context.Background())
	s.stopWatching = cancel
	s.watching.Go(func() { s.watchReadiness(ctx) })
	return nil
}

// tellHealth tells everybody of a module whose health has turned. Before the node is ready it tells of all at once.
func (s *State) tellHealth(module string, fault error) {
	s.tell(module, func() cluster.State { return stateFor(fault) })
}

// AnnounceModule tells everybody that a module is away between two runs, or serves again.
func (s *State) AnnounceModule(module string, serves bool) {
	s.tell(module, func() cluster.State {
		if !serves {
			return cluster.Starting
		}
		return stateFor(s.Handlers.Faults()[module])
	})
}

func (s *State) tell(module string, state func() cluster.State) {
	s.healthMu.Lock()
	defer s.healthMu.Unlock()
	if s.ready.Load() {
		if err := s.Cluster.SetModule(module, state()); err != nil {
			s.Log.Error("could not publish a module's health", "module", module, "err", err)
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

// AnnounceStopping has /readyz and /health?ready=true say so, and every answer tell its client to come back on another
// connection; it gives a load balancer the time to notice, while everything still works.
func (s *State) AnnounceStopping(ctx context.Context) error {
	s.ready.Store(false)
	s.OnStopping()
	s.stopWatching()
	s.watching.Wait()
	grace, w := s.Settings.Config.LBGrace, s.Cluster
	if w.SetState(cluster.Draining); w.View().Peers() > 0 {
		started := time.Now()
		if err := w.Announce(ctx); err != nil {
			s.Log.Warn("some nodes may not know that this one stops", "err", err) // they are told when they call
		}
		grace -= time.Since(started)
	}
	select {
	case <-time.After(grace):
	case <-ctx.Done():
	}
	return nil
}

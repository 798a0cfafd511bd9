package lifecycle

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/settings"
	"holon/modules/gateway/gatewayfx"
	"holon/transport/adapter"
	"holon/transport/wake"
)

// Host is what readiness needs of the modules.
type Host interface {
	Check(context.Context) map[string]error
	Placed() []string
	StoreOpenProgress() (module, progress string)
	PauseRelays()
	ResumeRelays()
}

// State knows whether a node is starting, ready, draining or stopping, and publishes that to the cluster.
type State struct {
	// Node is the node's name.
	Node     string
	Settings *settings.Settings
	Cluster  *cluster.Cluster
	Host     Host
	// Handlers are the modules that are plain HTTP handlers, which have health checks of their own.
	Handlers *adapter.Adapter
	// Routes are nil without a gateway.
	Routes *gatewayfx.Routes
	// OnStopping is called when the stop begins, before the grace period for load balancers.
	OnStopping func()
	Log        *slog.Logger

	startedAt time.Time
	// startDuration is how long the start was.
	startDuration time.Duration
	ready         atomic.Bool
	// dependenciesMet is set once the node has had what it needs of other nodes.
	dependenciesMet atomic.Bool
	// stage is what the node is at while it starts or stops, nil before.
	stage atomic.Pointer[string]
	// healthMu is held while others are told how modules are.
	healthMu sync.Mutex
	// stopWatching ends watchReadiness.
	stopWatching context.CancelFunc
	watcher      sync.WaitGroup

	drainMu       sync.Mutex // held while the state changes, so that two verbs at once leave one of both states and no mixture
	drainingSince atomic.Pointer[time.Time]
}

// RecordStart records that the start begins. It comes before all other calls.
func (s *State) RecordStart() { s.startedAt = time.Now() }

// Uptime is the time since Begin.
func (s *State) Uptime() time.Duration { return time.Since(s.startedAt) }

// StartDuration is how long the start took, once the node is ready.
func (s *State) StartDuration() time.Duration { return s.startDuration }

// Ready reports whether the start has ended and the stop has not begun.
func (s *State) Ready() bool { return s.ready.Load() }

// SetStage records the step that the start or the stop has reached.
func (s *State) SetStage(stage string) { s.stage.Store(&stage) }

// Stage is what a node does that is not ready, such as "starting: storage of order, checking 3.1 GiB of 8.0 GiB".
func (s *State) Stage() string {
	text := "starting"
	if stage := s.stage.Load(); stage != nil {
		text = *stage
	}
	if module, progress := s.Host.StoreOpenProgress(); module != "" {
		text += " of " + module + ", " + progress
	}
	return text
}

// OutOfRotation reports whether clients are to go to other nodes, though this one may still serve them.
func (s *State) OutOfRotation() bool { return !s.ready.Load() || !s.DrainingSince().IsZero() }

// AnnounceReady tells everybody, at last.
func (s *State) AnnounceReady(context.Context) error {
	s.Handlers.StartChecks(s.announceHealth)
	s.healthMu.Lock()
	defer s.healthMu.Unlock()
	faults := s.Handlers.Faults()
	for _, name := range append(s.Host.Placed(), admin.NodeContract.Module) {
		if err := s.Cluster.SetModule(name, moduleStateForHealth(faults[name])); err != nil {
			return err
		}
	}
	s.Cluster.SetState(cluster.Ready)
	s.startDuration = time.Since(s.startedAt)
	s.ready.Store(true)
	ctx, cancel := context.WithCancel(context.Background())
	s.stopWatching = cancel
	s.watcher.Go(func() { s.watchReadiness(ctx) })
	return nil
}

// announceHealth tells everybody of a module whose health has turned. Before the node is ready it tells of all at once.
func (s *State) announceHealth(module string, fault error) {
	s.announceModuleState(module, func() cluster.State { return moduleStateForHealth(fault) })
}

// AnnounceModule tells everybody that a module is away between two runs, or serves again.
func (s *State) AnnounceModule(module string, serves bool) {
	s.announceModuleState(module, func() cluster.State {
		if !serves {
			return cluster.Starting
		}
		return moduleStateForHealth(s.Handlers.Faults()[module])
	})
}

func (s *State) announceModuleState(module string, state func() cluster.State) {
	s.healthMu.Lock()
	defer s.healthMu.Unlock()
	if s.ready.Load() {
		if err := s.Cluster.SetModule(module, state()); err != nil {
			s.Log.Error("could not publish a module's health", "module", module, "err", err)
		}
	}
}

// moduleStateForHealth is the state of a module that serves.
func moduleStateForHealth(fault error) cluster.State {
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
	s.watcher.Wait()
	grace, c := s.Settings.Config.LBGrace, s.Cluster
	if c.SetState(cluster.Draining); c.View().Peers() > 0 {
		started := time.Now()
		if err := c.Announce(ctx); err != nil {
			s.Log.Warn("some nodes may not know that this one stops", "err", err) // they are told when they call
		}
		grace -= time.Since(started)
	}
	_ = wake.Sleep(ctx, grace)
	return nil
}

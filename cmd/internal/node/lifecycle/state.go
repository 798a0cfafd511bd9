package lifecycle

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/settings"
	"holon/modules/gateway/runtime/edge"
	"holon/modules/runtime/deploy/migrate"
	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/wake"
)

// ModuleHost gives State access to the node's modules and relays. *kernel.Host implements it.
type ModuleHost interface {
	Check(context.Context) map[string]error
	Placed() []string
	StoreOpenProgress() (module, progress string)
	PauseRelays()
	ResumeRelays()
}

// State tracks whether a node is starting, ready, draining or stopping, and announces that to the cluster. Set its exported fields
// before the first call.
type State struct {
	// Node is the node's name.
	Node     string
	Settings *settings.Settings
	Cluster  *cluster.Cluster
	Host     ModuleHost
	// Handlers runs the modules that are made from an http.Handler, and their health checks.
	Handlers *adapter.Adapter
	// Routes is nil if the node has no gateway.
	Routes *edge.Routes
	// OnStopping is called when the node begins to stop, before it waits for load balancers to notice.
	OnStopping func()
	Log        *slog.Logger

	startedAt time.Time
	// startDuration is how long the node's start took. It is written once, before ready becomes true.
	startDuration time.Duration
	ready         atomic.Bool
	// dependenciesMet is set once other nodes have provided all that this node needs. It is never reset.
	dependenciesMet atomic.Bool
	// currentStep is the current step of the start or the stop. It is nil before the first step.
	currentStep atomic.Pointer[string]
	// healthMu serializes announcements of the modules' states.
	healthMu sync.Mutex
	// stopWatching ends watchReadiness.
	stopWatching context.CancelFunc
	watcher      sync.WaitGroup

	drainMu       sync.Mutex // serializes SetDrainState, so that concurrent drain and undrain commands cannot leave a mixed state
	drainingSince atomic.Pointer[time.Time]
}

// RecordStartTime records the time at which the start begins. Call it before all other methods.
func (s *State) RecordStartTime() { s.startedAt = time.Now() }

// Uptime returns the time since RecordStartTime.
func (s *State) Uptime() time.Duration { return time.Since(s.startedAt) }

// StartDuration returns how long the start took. Call it only once the node is ready.
func (s *State) StartDuration() time.Duration { return s.startDuration }

// Ready reports whether the start has ended and the stop has not begun.
func (s *State) Ready() bool { return s.ready.Load() }

// SetCurrentStep records the step that the start or the stop has reached.
func (s *State) SetCurrentStep(step string) { s.currentStep.Store(&step) }

// CurrentStep describes the current step of the start or the stop, such as "starting: storage of order, checking 3.1 GiB of 8.0 GiB".
func (s *State) CurrentStep() string {
	text := "starting"
	if step := s.currentStep.Load(); step != nil {
		text = *step
	}
	if module, progress := s.Host.StoreOpenProgress(); module != "" {
		text += " of " + module + ", " + progress
	}
	return text
}

// OutOfRotation reports whether load balancers should send clients to other nodes, because this node is starting, drained or stopping.
// The node may still serve requests.
func (s *State) OutOfRotation() bool { return !s.ready.Load() || !s.DrainingSince().IsZero() }

// AnnounceReady marks the node as ready, and announces the state of the node and of each module to the cluster. It also starts the
// health checks of modules that are made from an http.Handler.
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

// announceHealth announces the new result of a module's health check to the cluster. fault is nil if the module is healthy.
func (s *State) announceHealth(module string, fault error) {
	s.announceModuleState(module, func() cluster.State { return moduleStateForHealth(fault) })
}

// announceLockouts announces a module as failing while a later release keeps it from writing, so that callers prefer that release's
// replicas. Other faults of a database concern all replicas alike. faults is the result of ModuleHost.Check.
func (s *State) announceLockouts(faults map[string]error) {
	if !s.ready.Load() {
		return
	}
	for _, m := range s.Cluster.View().Self.Modules {
		_, isLockedOut := errors.AsType[*migrate.NewerStoreError](faults[m.Name])
		switch {
		case isLockedOut && m.State == cluster.Ready:
			s.announceHealth(m.Name, faults[m.Name])
		case faults[m.Name] == nil && m.State == cluster.Failing: // the later release has given up before its migration
			s.AnnounceModule(m.Name, true)
		}
	}
}

// AnnounceModule announces to the cluster that a module is unavailable during a restart or move, or that it is serving again.
func (s *State) AnnounceModule(module string, serves bool) {
	s.announceModuleState(module, func() cluster.State {
		if !serves {
			return cluster.Starting
		}
		return moduleStateForHealth(s.Handlers.Faults()[module])
	})
}

// announceModuleState announces a module's state to the cluster. The callback computes that state, and runs with healthMu held.
// Nothing is announced while the node starts or stops. At the end of the start, AnnounceReady announces all modules at once.
func (s *State) announceModuleState(module string, state func() cluster.State) {
	s.healthMu.Lock()
	defer s.healthMu.Unlock()
	if s.ready.Load() {
		if err := s.Cluster.SetModule(module, state()); err != nil {
			s.Log.Error("could not publish a module's health", "module", module, "err", err)
		}
	}
}

// moduleStateForHealth converts the result of a module's health check to the state that the cluster sees: ready or failing.
func moduleStateForHealth(fault error) cluster.State {
	if fault != nil {
		return cluster.Failing
	}
	return cluster.Ready
}

// AnnounceStopping makes peers and load balancers send their traffic to other nodes. It announces that the node is draining, and makes
// /readyz and /health?ready=true fail. Each further response closes its connection.
//
// It then waits for the time in the setting lb_grace, so that load balancers can notice. The node still serves all requests meanwhile.
func (s *State) AnnounceStopping(ctx context.Context) error {
	s.ready.Store(false)
	s.OnStopping()
	s.stopWatching()
	s.watcher.Wait()
	grace, c := s.Settings.Config.LBGrace, s.Cluster
	if c.SetState(cluster.Draining); c.View().Peers() > 0 {
		started := time.Now()
		if err := c.Announce(ctx); err != nil {
			s.Log.Warn("some nodes may not know that this one stops", "err", err) // they find out at their next call to this node
		}
		grace -= time.Since(started)
	}
	_ = wake.Sleep(ctx, grace)
	return nil
}

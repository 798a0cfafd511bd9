package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holon/cluster"
	"holon/cmd/internal/settings"
	"holon/modules/gateway/gatewayfx"
	"holon/transport/adapter"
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

	started time.Time
	// took is how long the start was.
	took  time.Duration
	ready atomic.Bool
	// able is set once the node has had what it needs of other nodes.
	able atomic.Bool
	// doing is what the node is at while it starts or stops, nil before.
	doing atomic.Pointer[string]
	// healthMu is held while others are told how modules are.
	healthMu sync.Mutex
	// stopWatching ends watchReadiness.
	stopWatching context.CancelFunc
	watching     sync.WaitGroup

	drainMu sync.Mutex // held while the state changes, so that two verbs at once leave one of both states and no mixture
	began   atomic.Pointer[time.Time]
}

// Begin records that the start begins. It comes before all other calls.
func (s *State) Begin() { s.started = time.Now() }

// Uptime is the time since Begin.
func (s *State) Uptime() time.Duration { return time.Since(s.started) }

// Took is how long the start took, once the node is ready.
func (s *State) Took() time.Duration { return s.took }

// Ready reports whether the start has ended and the stop has not begun.
func (s *State) Ready() bool { return s.ready.Load() }

// SetStage records the step that the start or the stop has reached.
func (s *State) SetStage(stage string) { s.doing.Store(&stage) }

// Stage is what a node does that is not ready, such as "starting: storage of order, checking 3.1 GiB of 8.0 GiB".
func (s *State) Stage() string {
	text := "starting"
	if doing := s.doing.Load(); doing != nil {
		text = *doing
	}
	if module, progress := s.Host.StoreOpenProgress(); module != "" {
		text += " of " + module + ", " + progress
	}
	return text
}

// SendsAway reports whether clients are to go to other nodes, though this one may still serve them.
func (s *State) SendsAway() bool { return !s.ready.Load() || !s.DrainingSince().IsZero() }

// Faults is empty when the node can do its work, else what keeps it from it, by module.
func (s *State) Faults(ctx context.Context) map[string]error {
	faults := s.Host.Check(ctx)
	if !s.ready.Load() {
		faults["node"] = errors.New("the node is " + s.Stage())
	} else if since := s.DrainingSince(); !since.IsZero() {
		faults["node"] = fmt.Errorf("the node is draining since %s (holon undrain %s)", since.Format(time.RFC3339), s.Node)
	} else if what := s.Awaited(); what != "" {
		faults["node"] = fmt.Errorf("the node waits for %s: %s", what, s.joinState())
	}
	return faults
}

// joinState says what has come of --join.
func (s *State) joinState() string {
	w, seeds := s.Cluster, strings.Join(s.Settings.Config.Join, ", ")
	switch err := w.JoinError(); {
	case w.Joined():
		return fmt.Sprintf("it has joined %d of the nodes at %s (holon members; check --join, and the secret or certificate)", w.View().Peers(), seeds)
	case err != nil:
		return fmt.Sprintf("it has not joined %s: %v", seeds, err)
	default:
		return "it has not joined " + seeds + " yet"
	}
}

// Awaited says what a node with seeds needs of other nodes before it can serve, empty for nothing. Once it has had that, it needs nothing
// for good: if the loss of a module made its callers unready, a load balancer would have no node left for the other routes.
func (s *State) Awaited() string {
	if s.able.Load() {
		return ""
	}
	if !s.ready.Load() {
		return "its own start"
	}
	w := s.Cluster
	at := prospects{all: s.Settings.Program.Modules, placed: s.Host.Placed(), looking: !w.Joined() && !w.JoinAttempted(), joined: w.Joined(), view: w.View()}
	at.patient = time.Since(s.started)-s.took < patienceForPeers
	if r := s.Routes; r != nil {
		at.routes, at.keys = r.List(), r.HasKeys()
	}
	what := ""
	if w.HasSeeds() {
		what = at.awaited()
	}
	if what == "" {
		s.able.Store(true)
	}
	return what
}

const (
	// patienceForPeers is how long a node that could serve something waits for the rest that is on its way.
	patienceForPeers = 10 * time.Second
	// lookEvery is how often a node that waits looks again, and tellWaitAfter when it first logs that.
	lookEvery, tellWaitAfter = 100 * time.Millisecond, 3 * time.Second
)

// watchReadiness notes when the node becomes able to serve, whether or not a probe asks then, and logs a wait that lasts.
func (s *State) watchReadiness(ctx context.Context) {
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	began, next := time.Now(), tellWaitAfter
	for what := s.Awaited(); what != ""; what = s.Awaited() {
		if time.Since(began) > next && s.ready.Load() {
			s.Log.Warn("not ready: this node cannot serve yet", "waits_for", what, "cluster", s.joinState())
			next += min(2*next, 10*time.Minute)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
	if next > tellWaitAfter {
		s.Log.Info("this node can serve now", "waited", time.Since(began).Round(time.Second).String())
	}
}

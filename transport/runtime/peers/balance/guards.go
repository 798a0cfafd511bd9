package balance

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/transport/runtime/peers/versions"
	"holon/transport/status"
)

// A canary release splits traffic between versions. These constants name the kind of traffic: the requests of a gateway route, or the
// calls to a module.
const (
	KindRoute  = "route"
	KindModule = "module"
)

// GuardState is a snapshot of how the versions of one route or module perform, as seen by this node.
type GuardState struct {
	// Kind says whether the versions are those of a gateway route (KindRoute) or of a module (KindModule).
	Kind string `json:"kind"`
	Name string `json:"name"`
	// Versions lists, sorted by name, the versions that have an instance or that have lost their traffic for failing.
	Versions []VersionState `json:"versions"`
}

// VersionState holds the request counts of one version of a route or module, and says whether the version has lost its traffic for
// failing.
type VersionState struct {
	Version string `json:"version"`
	// Requests counts the version's finished requests, successful or not. The count restarts when a failing version gets its traffic
	// back.
	Requests uint64 `json:"requests"`
	Failures uint64 `json:"failures"`
	// Pulled is when the version lost its traffic for failing too often, or zero. Why gives the reason in one sentence, with the
	// counts.
	Pulled time.Time `json:"pulled,omitzero"`
	Why    string    `json:"why,omitempty"`
}

// Pull records when and why a canary version lost its traffic for failing too often.
type Pull struct {
	Kind    string    `json:"kind"`
	Name    string    `json:"name"`
	Version string    `json:"version"`
	At      time.Time `json:"at"`
	Why     string    `json:"why"`
}

// Guards protects all canary releases of a node. It holds a Guard, which stops the traffic to a failing version, for each protected
// gateway route and module. It is safe for concurrent use.
type Guards struct {
	log     *slog.Logger
	modules map[string]*Guard

	mu     sync.Mutex
	routes map[string]*Guard
}

// NewGuards returns the canary protection of a node. Each of the given modules gets a Guard, which stops the calls to a failing
// version.
func NewGuards(log *slog.Logger, modules ...string) *Guards {
	gs := &Guards{log: log, modules: make(map[string]*Guard), routes: make(map[string]*Guard)}
	for _, name := range modules {
		gs.modules[name] = newGuard(KindModule, name, gs.logStoppedVersion)
	}
	return gs
}

// logStoppedVersion logs that a failing version has lost its traffic. The same message serves as the entry in the audit log.
func (gs *Guards) logStoppedVersion(p Pull) {
	gs.log.Warn("version pulled, because it fails more than another", "audit", "canary", "kind", p.Kind, "name", p.Name, "version", p.Version, "why", p.Why)
}

// Module returns the Guard that stops the calls to a failing version of the named module. It returns nil if the module has no Guard,
// or if gs is nil.
func (gs *Guards) Module(name string) *Guard {
	if gs == nil {
		return nil
	}
	return gs.modules[name]
}

// Routes sets which gateway routes are protected from failing canary versions, and returns each route's Guard by name. A route that
// was already protected keeps its Guard, so a version that has lost its traffic does not get it back.
func (gs *Guards) Routes(routeNames []string) map[string]*Guard {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	next := make(map[string]*Guard, len(routeNames))
	for _, name := range routeNames {
		if next[name] = gs.routes[name]; next[name] == nil {
			next[name] = newGuard(KindRoute, name, gs.logStoppedVersion)
		}
	}
	gs.routes = next
	return maps.Clone(next)
}

// sortedGuards returns the Guard of every module and route, sorted by name. If a module and a route have the same name, the module
// comes first.
func (gs *Guards) sortedGuards() []*Guard {
	if gs == nil {
		return nil
	}
	gs.mu.Lock()
	defer gs.mu.Unlock()
	all := slices.AppendSeq(slices.Collect(maps.Values(gs.modules)), maps.Values(gs.routes))
	slices.SortFunc(all, func(a, b *Guard) int { return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.kind, b.kind)) })
	return all
}

// States returns the request and failure counts of each version, for every route and module with canary protection. The result is
// sorted by name. gs may be nil.
func (gs *Guards) States() []GuardState {
	var out []GuardState
	for _, g := range gs.sortedGuards() {
		out = append(out, g.state())
	}
	return out
}

// Retry sends traffic again to a version that lost it for failing, and discards the recorded failures. If version is empty, Retry
// restores every such version of the route or module.
//
// The result describes each restored version, and may be empty. Retry fails with NotFound and the reason "no_such_guard" or
// "no_such_version".
func (gs *Guards) Retry(routeOrModule, version string) ([]Pull, error) {
	var ended []Pull
	var names, known []string
	for _, g := range gs.sortedGuards() {
		if names = append(names, g.name); g.name != routeOrModule {
			continue
		}
		for _, v := range g.state().Versions {
			known = append(known, v.Version)
		}
		ended = append(ended, g.restoreVersion(version)...)
	}
	switch {
	case !slices.Contains(names, routeOrModule):
		return nil, status.New(status.NotFound, "no_such_guard", "this node guards no route or module named %q", routeOrModule).
			With(status.DetailHint, "it guards: "+joinNames(names))
	case version != "" && !slices.ContainsFunc(known, func(v string) bool { return sameVersion(v, version) }):
		return nil, status.New(status.NotFound, "no_such_version", "%s has no version %q", routeOrModule, version).
			With(status.DetailHint, "its versions: "+joinNames(known))
	}
	return ended, nil
}

// sameVersion compares versions in their canonical form, so that v1.2 equals 1.2.0.
func sameVersion(a, b string) bool {
	a, _ = versions.Canonical(a)
	b, _ = versions.Canonical(b)
	return a == b
}

func joinNames(names []string) string {
	return cmp.Or(strings.Join(slices.Compact(names), ", "), "none")
}

var (
	guardLabels   = []string{"kind", "name", "version"}
	guardRequests = prometheus.NewDesc("holon_canary_requests_total",
		"Requests that a version of a guarded route or module answered or failed.", guardLabels, nil)
	guardFailures = prometheus.NewDesc("holon_canary_failures_total",
		"Requests that a version of a guarded route or module failed.", guardLabels, nil)
	guardPulled = prometheus.NewDesc("holon_canary_pulled",
		"1 while a guard keeps the traffic from a version, else 0.", guardLabels, nil)
)

// Describe sends the descriptions of the holon_canary metrics, for prometheus.Collector.
func (gs *Guards) Describe(to chan<- *prometheus.Desc) {
	to <- guardRequests
	to <- guardFailures
	to <- guardPulled
}

// Collect sends the holon_canary metrics of each version, for prometheus.Collector. A node without canary protection has no series.
func (gs *Guards) Collect(to chan<- prometheus.Metric) {
	for _, g := range gs.States() {
		for _, v := range g.Versions {
			pulled := 0.0
			if !v.Pulled.IsZero() {
				pulled = 1
			}
			to <- prometheus.MustNewConstMetric(guardRequests, prometheus.CounterValue, float64(v.Requests), g.Kind, g.Name, v.Version)
			to <- prometheus.MustNewConstMetric(guardFailures, prometheus.CounterValue, float64(v.Failures), g.Kind, g.Name, v.Version)
			to <- prometheus.MustNewConstMetric(guardPulled, prometheus.GaugeValue, pulled, g.Kind, g.Name, v.Version)
		}
	}
}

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

	"holon/transport/status"
	"holon/transport/versions"
)

// The kinds of guards.
const (
	KindRoute  = "route"
	KindModule = "module"
)

// GuardState describes one node's guard for a route or module.
type GuardState struct {
	// Kind is KindRoute or KindModule.
	Kind string `json:"kind"`
	Name string `json:"name"`
	// Versions lists the versions that have an instance or are pulled, sorted by name.
	Versions []VersionState `json:"versions"`
}

// VersionState describes one version of a guarded route or module.
type VersionState struct {
	Version string `json:"version"`
	// Requests counts the version's successes and failures since the guard first saw the version or last restored it.
	Requests uint64 `json:"requests"`
	Failures uint64 `json:"failures"`
	// Pulled is when the version was pulled, or zero. Why gives the reason in one sentence, with the counts.
	Pulled time.Time `json:"pulled,omitzero"`
	Why    string    `json:"why,omitempty"`
}

// Pull records that a guard has taken the traffic away from a version.
type Pull struct {
	Kind    string    `json:"kind"`
	Name    string    `json:"name"`
	Version string    `json:"version"`
	At      time.Time `json:"at"`
	Why     string    `json:"why"`
}

// Guards holds all guards of a node, for the gateway's routes and for modules. It is safe for concurrent use.
type Guards struct {
	log     *slog.Logger
	modules map[string]*Guard

	mu     sync.Mutex
	routes map[string]*Guard
}

// NewGuards returns a node's Guards, with one guard for each of the given modules.
func NewGuards(log *slog.Logger, modules ...string) *Guards {
	gs := &Guards{log: log, modules: make(map[string]*Guard), routes: make(map[string]*Guard)}
	for _, name := range modules {
		gs.modules[name] = newGuard(KindModule, name, gs.logPull)
	}
	return gs
}

// logPull logs a pull. The same message serves as the entry in the audit log.
func (gs *Guards) logPull(p Pull) {
	gs.log.Warn("version pulled, because it fails more than another", "audit", "canary", "kind", p.Kind, "name", p.Name, "version", p.Version, "why", p.Why)
}

// Module returns the guard of a module, or nil if the module has none or gs is nil.
func (gs *Guards) Module(name string) *Guard {
	if gs == nil {
		return nil
	}
	return gs.modules[name]
}

// Routes sets which routes have a guard, and returns their guards by name. A route that already had a guard keeps it, including its
// pulls.
func (gs *Guards) Routes(names []string) map[string]*Guard {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	next := make(map[string]*Guard, len(names))
	for _, name := range names {
		if next[name] = gs.routes[name]; next[name] == nil {
			next[name] = newGuard(KindRoute, name, gs.logPull)
		}
	}
	gs.routes = next
	return maps.Clone(next)
}

// all returns the guards sorted by name, a module before a route of the same name.
func (gs *Guards) all() []*Guard {
	if gs == nil {
		return nil
	}
	gs.mu.Lock()
	defer gs.mu.Unlock()
	all := slices.AppendSeq(slices.Collect(maps.Values(gs.modules)), maps.Values(gs.routes))
	slices.SortFunc(all, func(a, b *Guard) int { return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.kind, b.kind)) })
	return all
}

// States returns the state of every guard, sorted by name. gs may be nil.
func (gs *Guards) States() []GuardState {
	var out []GuardState
	for _, g := range gs.all() {
		out = append(out, g.state())
	}
	return out
}

// Retry gives a pulled version of a route or module its traffic back, and discards the evidence against it. An empty version selects
// all pulled versions. Retry returns the pulls that it has ended, which may be none. It fails with NotFound and the reason
// "no_such_guard" or "no_such_version".
func (gs *Guards) Retry(name, version string) ([]Pull, error) {
	var ended []Pull
	var names, known []string
	for _, g := range gs.all() {
		if names = append(names, g.name); g.name != name {
			continue
		}
		for _, v := range g.state().Versions {
			known = append(known, v.Version)
		}
		ended = append(ended, g.retry(version)...)
	}
	switch {
	case !slices.Contains(names, name):
		return nil, status.New(status.NotFound, "no_such_guard", "this node guards no route or module named %q", name).
			With(status.DetailHint, "it guards: "+joinNames(names))
	case version != "" && !slices.ContainsFunc(known, func(v string) bool { return sameVersion(v, version) }):
		return nil, status.New(status.NotFound, "no_such_version", "%s has no version %q", name, version).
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

// Describe implements prometheus.Collector.
func (gs *Guards) Describe(to chan<- *prometheus.Desc) {
	to <- guardRequests
	to <- guardFailures
	to <- guardPulled
}

// Collect implements prometheus.Collector. A node without guards has no series.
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

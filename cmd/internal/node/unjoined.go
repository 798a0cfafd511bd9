package node

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/runtime/wake"
)

const (
	// joinGrace is how long another replica may be outside the cluster before it counts as unjoined. A starting node finds its peers sooner.
	joinGrace = 15 * time.Second
	// unjoinedWarningInterval is the time between two warnings about the replicas of one module.
	unjoinedWarningInterval = 10 * time.Minute
)

// unjoinedMonitor finds the replicas that share a module's database with this node, but have not joined its cluster. Subscribers get their
// events anyway, but watchers do not. So it reports only modules with a watched topic, and other programs may run unjoined.
//
// It compares the leases of the module's relays with the cluster's members. A node takes that lease after it has begun to join, and ends
// it before it leaves. After a crash, the lease expires long before joinGrace has passed.
type unjoinedMonitor struct {
	modules []kernel.Module
	// replicas returns the boot IDs of the other nodes that use each module's database.
	replicas func() map[string][]string
	view     func() *cluster.View
	log      *slog.Logger

	// outsideSince has the time from which each replica has been outside the cluster, by boot ID. warnedAt is by module. Only the method
	// check uses them.
	outsideSince, warnedAt map[string]time.Time
	found                  atomic.Pointer[[]admin.UnjoinedReplicas]
}

// run checks each second until ctx ends. A check reads only memory.
func (m *unjoinedMonitor) run(ctx context.Context) {
	if slices.ContainsFunc(m.modules, func(module kernel.Module) bool { return len(module.Watches)+len(module.RouteWatches) > 0 }) {
		wake.Every(ctx, time.Second, func(context.Context) { m.check(time.Now()) })
	}
}

// report returns the result of the last check, sorted by module.
func (m *unjoinedMonitor) report() []admin.UnjoinedReplicas {
	if found := m.found.Load(); found != nil {
		return *found
	}
	return nil
}

func (m *unjoinedMonitor) check(now time.Time) {
	replicas, view := m.replicas(), m.view()
	members := slices.Concat(view.Nodes, view.Stale) // events still reach a stale peer
	outsideSince, warnedAt := make(map[string]time.Time), make(map[string]time.Time)
	var found []admin.UnjoinedReplicas
	for _, module := range slices.Sorted(maps.Keys(replicas)) {
		u := admin.UnjoinedReplicas{Module: module, Watchers: m.watchersOf(module), Since: now}
		for _, boot := range replicas[module] {
			if slices.ContainsFunc(members, func(n cluster.Node) bool { return n.Boot == boot }) {
				continue
			}
			since, wasOutside := m.outsideSince[boot]
			if !wasOutside {
				since = now
			}
			outsideSince[boot] = since
			if now.Sub(since) >= joinGrace {
				u.Count++
			}
			if since.Before(u.Since) {
				u.Since = since
			}
		}
		if u.Count == 0 || len(u.Watchers) == 0 {
			continue
		}
		found = append(found, u)
		warnedAt[module] = m.warnedAt[module]
		if now.Sub(warnedAt[module]) >= unjoinedWarningInterval {
			warnedAt[module] = now
			m.log.Warn("watchers miss events, because replicas that use the same database have not joined this cluster",
				"of", module, "replicas", u.Count, "watchers", u.Watchers, "hint", admin.UnjoinedReplicasHint)
		}
	}
	m.outsideSince, m.warnedAt = outsideSince, warnedAt
	m.found.Store(&found)
}

// watchersOf names the code that watches the topics of a module.
func (m *unjoinedMonitor) watchersOf(publisher string) (watchers []string) {
	isPublished := func(t contract.AnyTopic) bool { return t.Info().Module() == publisher }
	for _, module := range m.modules {
		if slices.ContainsFunc(module.Watches, isPublished) {
			watchers = append(watchers, "module "+module.Name)
		}
		if module.Routes != nil && slices.ContainsFunc(module.RouteWatches, isPublished) {
			watchers = append(watchers, "the routes of "+module.Name)
		}
	}
	return watchers
}

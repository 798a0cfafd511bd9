package flow

import (
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/transport/runtime/wake"
)

const (
	upkeepInterval = 5 * time.Second
	// deleteBatchSize limits the runs that one transaction deletes with their pages, so that it does not delay other writes for long.
	deleteBatchSize = 100
	// roundsPerFullSearch is how often the search for expired runs starts from the beginning, to find those that a restore has brought back.
	roundsPerFullSearch = 120
)

// Upkeep is the background worker of a module with flows.
type Upkeep struct {
	store   *Store
	parked  atomic.Int64
	failing failingCounter
	cancel  context.CancelFunc
	running sync.WaitGroup
	// hasResumed is true once resumePlaceholderRuns has succeeded.
	hasResumed atomic.Bool
	// deletedUpTo is when the last run that this node has deleted had expired, in Unix microseconds. The search for expired runs begins
	// there, because PostgreSQL keeps the deleted rows while any older transaction is open.
	deletedUpTo atomic.Int64
	rounds      atomic.Int64
}

// NewUpkeep returns the worker of a store, and registers its metrics.
func NewUpkeep(s *Store, metrics prometheus.Registerer) (*Upkeep, error) {
	u := &Upkeep{store: s, failing: failingCounter{table: s.table, requested: make(chan struct{}, 1)}}
	options := prometheus.GaugeOpts{
		Name: "holon_flow_runs_parked", Help: "Runs of flows that wait for an operator.",
		ConstLabels: prometheus.Labels{"module": s.p.DB.Module()},
	}
	gauge := prometheus.NewGaugeFunc(options, func() float64 { return float64(u.parked.Load()) })
	return u, errors.Join(metrics.Register(gauge), metrics.Register(s.reporter.undone))
}

// Start parks the runs of a restored database, and begins the background work.
func (u *Upkeep) Start(ctx context.Context) error {
	if err := parkIfRestored(ctx, u.store); err != nil { // as on a full disk, where the node must start; no run goes on without this check
		u.store.p.Log.WarnContext(ctx, "cannot find out whether the runs of flows come from a backup", "err", err)
	}
	u.store.started = u.store.p.Now()
	ctx, u.cancel = context.WithCancel(context.WithoutCancel(ctx))
	u.running.Go(func() {
		u.RunOnce(ctx)
		wake.Every(ctx, upkeepInterval, u.RunOnce)
	})
	u.running.Go(func() { u.failing.run(ctx) })
	return nil
}

// Stop ends the background work, and waits for it.
func (u *Upkeep) Stop() {
	u.cancel()
	u.running.Wait()
}

// RunOnce counts the parked runs. On the module's leader, it also deletes the expired ones.
func (u *Upkeep) RunOnce(ctx context.Context) {
	p := u.store.p
	if !u.hasResumed.Load() {
		err := resumePlaceholderRuns(ctx, u.store)
		if err != nil { // the next round tries again
			p.Log.DebugContext(ctx, "cannot resume the runs of flows that an earlier release of holon has parked", "err", err)
		}
		u.hasResumed.Store(err == nil)
	}
	if u.rounds.Add(1)%roundsPerFullSearch == 0 {
		u.deletedUpTo.Store(0)
	}
	for {
		from := u.deletedUpTo.Load()
		if !p.Outbox.IsLeader() {
			from = math.MaxInt64
		}
		parked, hasExpired, err := u.store.table.survey(ctx, from, p.Now())
		if errors.Is(err, errChanged) && parkIfRestored(ctx, u.store) == nil { // at once, because a restart erases the evidence of a failover
			continue
		}
		if err != nil { // the module's health check reports a database that cannot be read
			return
		}
		u.parked.Store(parked)
		if !hasExpired {
			return
		}
		last, err := u.store.table.deleteExpired(ctx, from, p.Now(), deleteBatchSize)
		if err != nil {
			if ctx.Err() == nil {
				p.Log.Error("cannot delete the expired runs of flows", "err", err)
			}
			return
		}
		u.deletedUpTo.Store(last)
	}
}

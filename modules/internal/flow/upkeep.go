package flow

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/modules/storage"
	"holon/transport/wake"
)

const (
	upkeepInterval = 5 * time.Second
	// deleteBatchSize limits the rows that one transaction deletes, so that it does not delay other writes for long.
	deleteBatchSize = 500
	restoredPrefix  = "its module was restored from a backup"
	restoredProblem = restoredPrefix + ", so it may have gone on since: find out how far, and then resume, cancel or drop it"
)

// Upkeep is the background worker of a module with flows.
type Upkeep struct {
	store   *Store
	parked  atomic.Int64
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// NewUpkeep returns the worker of a store, and registers its metric.
func NewUpkeep(s *Store, metrics prometheus.Registerer) (*Upkeep, error) {
	u := &Upkeep{store: s}
	options := prometheus.GaugeOpts{
		Name: "holon_flow_runs_parked", Help: "Runs of flows that wait for an operator.",
		ConstLabels: prometheus.Labels{"module": s.p.DB.Module()},
	}
	gauge := prometheus.NewGaugeFunc(options, func() float64 { return float64(u.parked.Load()) })
	return u, metrics.Register(gauge)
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
	for {
		parked, hasExpired, err := u.store.table.survey(ctx, p.Now())
		if err != nil { // the module's health check reports a database that cannot be read
			return
		}
		u.parked.Store(parked)
		if !hasExpired || !p.Outbox.IsLeader() {
			return
		}
		if err := u.store.table.deleteExpired(ctx, p.Now(), deleteBatchSize); err != nil {
			if ctx.Err() == nil {
				p.Log.Error("cannot delete the expired runs of flows", "err", err)
			}
			return
		}
	}
}

// parkIfRestored parks all open runs if the table holon_flow_origin describes another database, and then lets it describe this one. A copy
// between the engines is no restore: it keeps the store's ID, and one of the two row IDs is empty.
func parkIfRestored(ctx context.Context, s *Store) error {
	var parked int64
	err := s.table.transact(storage.Freeing(ctx), func(ctx context.Context) error {
		isRestored, err := s.table.lockOrigin(ctx)
		if err != nil {
			return err
		}
		if isRestored {
			parked, err = s.table.parkOpenRuns(ctx, s.p.Now(), restoredProblem)
			if err != nil {
				return err
			}
		}
		return s.table.updateOrigin(ctx, isRestored, s.p.Now())
	})
	if err == nil && parked > 0 {
		s.p.Log.WarnContext(ctx, "the data comes from a backup, so the open runs of flows are parked", "runs", parked, "hint", "holon flows ls lists them")
	}
	return err
}

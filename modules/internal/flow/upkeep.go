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
	return u, metrics.Register(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "holon_flow_runs_parked", Help: "Runs of flows that wait for an operator.",
		ConstLabels: prometheus.Labels{"module": s.p.DB.Module()}}, func() float64 { return float64(u.parked.Load()) }))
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
	const expired = `FROM {holon_flow_runs} WHERE expires > 0 AND expires <= $1`
	p, t := u.store.p, u.store.table
	for hasExpired := true; hasExpired; {
		var parked int64
		err := t.sql.QueryRowContext(ctx, t.own(`SELECT count(*), EXISTS (SELECT 1 `+expired+`) FROM {holon_flow_runs} WHERE status = 'parked'`),
			p.Now().UnixMicro()).Scan(&parked, &hasExpired)
		if err != nil { // the module's health check reports a database that cannot be read
			return
		}
		if u.parked.Store(parked); !hasExpired || !p.Outbox.IsLeader() {
			return
		}
		_, err = t.sql.ExecContext(storage.Freeing(ctx), t.own(`DELETE `+expired+` AND (key, flow) IN (SELECT key, flow `+expired+` LIMIT $2)`),
			p.Now().UnixMicro(), deleteBatchSize)
		if hasExpired = err == nil; err != nil && ctx.Err() == nil {
			p.Log.Error("cannot delete the expired runs of flows", "err", err)
		}
	}
}

// parkIfRestored parks all open runs if the table holon_flow_origin describes another database, and then lets it describe this one. A copy
// between the engines is no restore: it keeps the store's ID, and one of the two row IDs is empty.
func parkIfRestored(ctx context.Context, s *Store) error {
	t, parked := s.table, int64(0)
	err := t.transact(storage.Freeing(ctx), func(ctx context.Context) error {
		var isRestored bool
		err := t.sql.QueryRowContext(ctx, t.own(`INSERT INTO {holon_flow_origin} (one, store_id, row_id, restored_at) VALUES (1, $1, '', 0)
			ON CONFLICT (one) DO UPDATE SET one = 1 RETURNING store_id <> $1 OR row_id <> '' AND `+t.rowID+` NOT IN ('', row_id)`), t.db.StoreID()).Scan(&isRestored)
		if isRestored {
			parked, err = rowsAffected(t.sql.ExecContext(ctx, t.own(`UPDATE {holon_flow_runs} SET version = version + 1, status = 'parked', since = $1,
				problem = $2 WHERE status = 'parked' OR `+isActive), s.p.Now().UnixMicro(), restoredProblem))
		}
		if err == nil {
			_, err = t.sql.ExecContext(ctx, t.own(`UPDATE {holon_flow_origin} SET store_id = $1, row_id = `+t.rowID+`,
				restored_at = CASE WHEN $2 THEN $3 ELSE restored_at END`), t.db.StoreID(), isRestored, s.p.Now().Unix())
		}
		return err
	})
	if err == nil && parked > 0 {
		s.p.Log.WarnContext(ctx, "the data comes from a backup, so the open runs of flows are parked", "runs", parked, "hint", "holon flows ls lists them")
	}
	return err
}

package erasure

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"holon/modules/runtime/db/pg/presence"
	"holon/modules/runtime/erasure/records"
	"holon/transport/runtime/wake"
)

// followReplicas reads the records again whenever PostgreSQL has others than this node remembers, until ctx ends.
func (p *Participant) followReplicas(ctx context.Context) {
	began := time.Now()
	for isHealthy := true; wake.Sleep(ctx, time.Until(wake.NextTick(began, presence.RenewInterval))) == nil; {
		began = time.Now()
		stored, err := p.store.Checksum(wake.Together(ctx, isHealthy))
		isHealthy = err == nil && time.Since(began) < wake.QuickRound
		if err == nil && stored != p.memory.checksum() {
			err = p.reload(ctx)
		}
		if err != nil && ctx.Err() == nil {
			p.log.Debug("cannot read the erasures, trying again", "err", err) // the module's health check reports an outage
		}
	}
}

// confirmClosed records that this replica has done the step Close, and returns a waitError until all replicas have. One that starts later
// needs no such record, because it takes its lease before it loads the erasures, or is locked out.
func (p *Participant) confirmClosed(ctx context.Context, r records.Record) error {
	if !p.db.Shared() {
		return nil
	}
	own := p.db.LeaseID()
	confirmed, err := p.update(ctx, r.Tenant, func(now *records.Record) {
		if isAtSameStep(*now, r) && !hasClosed(*now, own) {
			now.ClosedBy += " " + own
		}
	})
	if err != nil || !isAtSameStep(confirmed, r) {
		return err
	}
	replicas, err := p.store.Replicas(ctx)
	if err != nil {
		return err
	}
	for _, lease := range replicas {
		if !hasClosed(confirmed, lease.ID) {
			return waitError(fmt.Sprintf("waits for node %s to close the tenant and end its work; a node of holon 0.6 must be upgraded", lease.Node))
		}
	}
	return nil
}

func hasClosed(r records.Record, lease string) bool {
	return slices.Contains(strings.Fields(r.ClosedBy), lease)
}

// claim reports whether this node may do the step after r.Done. Only one replica may, or a function of OnErase could still write rows when
// another replica has deleted them. A claim ends with its replica's lease.
func (p *Participant) claim(ctx context.Context, r records.Record) (bool, error) {
	if !p.db.Shared() {
		return true, nil
	}
	own := p.db.LeaseID()
	if r.ClaimedBy != "" && r.ClaimedBy != own {
		replicas, err := p.store.Replicas(ctx)
		if err != nil {
			return false, err
		}
		if i := slices.IndexFunc(replicas, func(l presence.Lease) bool { return l.ID == r.ClaimedBy }); i >= 0 {
			return false, waitError("does the step on node " + replicas[i].Node)
		}
	}
	claimed, err := p.update(ctx, r.Tenant, func(now *records.Record) {
		if isAtSameStep(*now, r) && now.ClaimedBy == r.ClaimedBy {
			now.ClaimedBy = own
		}
	})
	return err == nil && isAtSameStep(claimed, r) && claimed.ClaimedBy == own, err
}

package release

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/write"
	"holon/modules/runtime/work/storedwork"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/wake"
)

// replicaPollInterval is how often a replica looks whether those of other releases have gone.
const replicaPollInterval = 500 * time.Millisecond

// Takeover adapts a module's waiting work to this release: it renames the deliveries of moved handlers, parks those that nothing handles,
// and gives work its new keys. It does so when the database opens, or else as soon as no replica of another release is left.
type Takeover struct {
	store  *Store
	outbox *delivery.Outbox
	log    *slog.Logger
	// isPending is true if the database has opened beside replicas of another release.
	isPending bool
	cancel    context.CancelFunc
	running   sync.WaitGroup
}

// SetOutbox must be called before Start.
func (t *Takeover) SetOutbox(o *delivery.Outbox) { t.outbox = o }

// begin saves the record of a database that has just opened, and takes over if it can. hasChanged is true if the record differs from the saved one.
func (t *Takeover) begin(ctx context.Context, hasChanged bool) error {
	r := t.store.record.Load()
	if t.store.Flows != nil {
		t.store.Flows.SetRenamedModules(r.renamedModules())
		t.store.Flows.SetSeedModule(r.SeedModule)
	}
	hasWork := t.hasMoves() || len(r.Park)+len(r.Rekey) > 0 || r.tenantChange != nil
	if !hasChanged && !hasWork {
		return nil
	}
	err := t.finishOrPostpone(ctx)
	if err != nil && !hasWork { // as on a full disk, where the node must start to free some space
		t.log.Warn("cannot record this release, so the next one is compared with an earlier release", "err", err)
		return nil
	}
	return err
}

// finishOrPostpone takes over if no replica of another release runs. Otherwise it only saves the record, and leaves the rest to Start.
func (t *Takeover) finishOrPostpone(ctx context.Context) error {
	isAlone, err := t.isAlone(ctx)
	if err != nil {
		return err
	}
	if isAlone {
		t.switchNames()
		return t.finish(ctx)
	}
	r := t.store.record.Load()
	if r.tenantChange != nil { // the two releases would not find each other's work
		return fmt.Errorf("module %s declares other tenants than its running replicas: stop those first", t.store.Module())
	}
	t.isPending = true
	return t.write(ctx, func(ctx context.Context, tx sqlconn.DBTX) error { return r.save(ctx, t.store.data, tx) })
}

// Start waits in the background for the other replicas to go.
func (t *Takeover) Start(ctx context.Context) error {
	ctx, t.cancel = context.WithCancel(context.WithoutCancel(ctx))
	if !t.isPending {
		return nil
	}
	t.running.Go(func() {
		for wake.Sleep(ctx, replicaPollInterval) == nil {
			if t.tryBesideReplicas(ctx) {
				return
			}
		}
	})
	return nil
}

// Stop ends the wait.
func (t *Takeover) Stop() {
	t.cancel()
	t.running.Wait()
}

// tryBesideReplicas takes over if only replicas of this release run, and reports whether it has.
//
// Each replica notices that at its own time. So each first stops sending, then waits until all have before it changes the names for new
// events, and waits again before it renames the deliveries. No event can then overtake one that has the old name.
func (t *Takeover) tryBesideReplicas(ctx context.Context) bool {
	if isAlone, _ := t.isAlone(ctx); !isAlone { // the module's health check reports an unreachable server
		return false
	}
	if t.hasMoves() {
		defer t.outbox.Resume()
		held, cancel := context.WithTimeout(ctx, 2*replicaPollInterval)
		defer cancel()
		_ = t.outbox.Hold(held) // the deliveries in flight are for other handlers
		<-held.Done()
		t.switchNames()
		_ = wake.Sleep(ctx, 2*replicaPollInterval) // finish then fails too
	}
	err := t.finish(ctx)
	if err != nil && ctx.Err() == nil {
		t.log.Warn("cannot take over from the release before, trying again", "err", err)
	}
	return err == nil
}

// isAlone reports whether all nodes that have the database open have the declarations of this release.
func (t *Takeover) isAlone(ctx context.Context) (isAlone bool, err error) {
	if !t.store.db.Shared() {
		return true, nil
	}
	err = t.store.queries.Read(t.store.asOwner(ctx), func(ctx context.Context, db sqlconn.DBTX) (err error) {
		others, err := t.store.data.OtherReplicas(ctx, db, t.store.record.Load().declared.digest)
		isAlone = others == nil && err == nil
		return err
	})
	return isAlone, err
}

// hasMoves reports whether the deliveries of some handler have the name of another release.
func (t *Takeover) hasMoves() bool {
	r := t.store.record.Load()
	return slices.ContainsFunc(r.Moves, func(m move) bool { return m.Current != m.ownName(r.declared) })
}

// switchNames gives new deliveries the names of this release. Until finish has saved that, every event may have a receipt under another name.
func (t *Takeover) switchNames() {
	r := *t.store.record.Load()
	r.Moves = slices.Clone(r.Moves)
	for i, m := range r.Moves {
		if own := m.ownName(r.declared); own != m.Current {
			r.Moves[i].Current = own
			r.Moves[i].LastID = afterAllIDs
		}
	}
	t.store.record.Store(&r)
}

// afterAllIDs sorts after the ID of any event.
const afterAllIDs = "~"

// finish changes the waiting work and saves the record, in one transaction.
func (t *Takeover) finish(ctx context.Context) error {
	before := t.store.record.Load()
	var after record
	err := t.write(ctx, func(ctx context.Context, tx sqlconn.DBTX) error {
		after = *before
		after.Moves = slices.Clone(before.Moves)
		if err := t.changeWork(ctx, storedwork.In(t.store.data, tx), &after); err != nil {
			return fmt.Errorf("take over the waiting events and timers of module %s: %w", t.store.Module(), err)
		}
		if before.tenantChange != nil {
			if err := t.store.data.RecordTenants(ctx, tx); err != nil {
				return err
			}
		}
		return after.save(ctx, t.store.data, tx)
	})
	if err == nil {
		t.store.record.Store(&after)
	}
	return err
}

// changeWork does what a record has left for the takeover, and notes in the record that it is done.
func (t *Takeover) changeWork(ctx context.Context, data storedwork.Data, r *record) error {
	if len(r.Moves)+len(r.Park)+len(r.Rekey) == 0 && r.tenantChange == nil {
		return nil
	}
	deliveries := t.store.work.Deliveries
	if err := deliveries.BeginChange(ctx, data); err != nil {
		return err
	}
	for i := range r.Moves {
		if err := t.moveDeliveries(ctx, data, &r.Moves[i], r.Park); err != nil {
			return err
		}
	}
	for _, unhandled := range r.Park {
		selection := storedwork.Selection{Topic: unhandled[0], Subscriber: unhandled[1]}
		if err := deliveries.Park(ctx, data, selection, "a release has removed the handler"); err != nil {
			return err
		}
	}
	for _, topic := range r.Rekey {
		if err := t.changeTimerKeys(ctx, data, r, topic); err != nil {
			return err
		}
	}
	if r.tenantChange != nil {
		if err := r.tenantChange.apply(ctx, data); err != nil {
			return err
		}
	}
	r.Park = nil
	r.Rekey = nil
	r.tenantChange = nil
	return nil
}

// moveDeliveries gives the deliveries of a handler its current name, if switchNames has changed that name. It then sets m.LastID.
// The unhandled deliveries stay behind, because a release has given one of their handler's former names to other work.
func (t *Takeover) moveDeliveries(ctx context.Context, data storedwork.Data, m *move, unhandled [][2]string) (err error) {
	if m.LastID != afterAllIDs {
		return nil
	}
	deliveries := t.store.work.Deliveries
	for _, name := range without(m.Names, []string{m.Current}) {
		if slices.Contains(unhandled, [2]string{m.Topic, name}) {
			continue
		}
		if err := deliveries.Move(ctx, data, storedwork.Selection{Topic: m.Topic, Subscriber: name}, m.Current); err != nil {
			return err
		}
	}
	m.LastID, err = deliveries.LastEventID(ctx, data)
	return err
}

func (t *Takeover) changeTimerKeys(ctx context.Context, data storedwork.Data, r *record, topic string) error {
	if r.declared.topics[topic] == nil { // a later release has removed it
		return nil
	}
	timers := t.store.work.Timers
	keys, err := newTimerKeys(ctx, timers, data, newKeyFunction(r.declared.topics[topic], r), storedwork.Selection{Topic: topic})
	if err != nil {
		return err
	}
	return timers.ChangeKeys(ctx, data, topic, keys.changes)
}

// write runs fn as holon's own work, which on PostgreSQL is READ COMMITTED.
func (t *Takeover) write(ctx context.Context, fn func(context.Context, sqlconn.DBTX) error) error {
	return t.store.queries.Write(write.MarkFreeing(t.store.asOwner(ctx)), fn)
}

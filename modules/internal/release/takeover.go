package release

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"holon/modules/storage"
	"holon/transport/events"
	"holon/transport/payload"
	"holon/transport/shape"
	"holon/transport/wake"
)

// replicaPollInterval is how often a replica looks whether those of other releases have gone.
const replicaPollInterval = 500 * time.Millisecond

// Takeover adapts a module's waiting work to this release: it renames the deliveries of moved handlers, parks those that nothing handles,
// and gives timers their new keys. It does so when the database opens, or else as soon as no replica of another release is left.
type Takeover struct {
	store  *Store
	outbox *events.Outbox
	log    *slog.Logger
	// isPending is true if the database has opened beside replicas of another release.
	isPending bool
	cancel    context.CancelFunc
	running   sync.WaitGroup
}

// SetOutbox must be called before Start.
func (t *Takeover) SetOutbox(o *events.Outbox) { t.outbox = o }

// begin saves the record of a database that has just opened, and takes over if it can. hasChanged is true if the record differs from the saved one.
func (t *Takeover) begin(ctx context.Context, hasChanged bool) error {
	r := t.store.record.Load()
	hasWork := t.hasMoves() || len(r.Park)+len(r.Rekey) > 0
	if !hasChanged && !hasWork {
		return nil
	}
	isAlone, err := t.isAlone(ctx)
	if err == nil && isAlone {
		t.switchNames()
		err = t.finish(ctx)
	} else if err == nil {
		t.isPending = true
		err = t.write(ctx, func(ctx context.Context, tx storage.DBTX) error { return r.save(ctx, t.store.data, tx) })
	}
	if err != nil && !hasWork { // as on a full disk, where the node must start to free some space
		t.log.Warn("cannot record this release, so the next one is compared with an earlier release", "err", err)
		return nil
	}
	return err
}

// Start waits in the background for the other replicas to go.
func (t *Takeover) Start(ctx context.Context) error {
	if ctx, t.cancel = context.WithCancel(context.WithoutCancel(ctx)); t.isPending {
		t.running.Go(func() {
			for wake.Sleep(ctx, replicaPollInterval) == nil && !t.tryBesideReplicas(ctx) {
				continue
			}
		})
	}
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
	err = t.store.queries.Read(ctx, func(ctx context.Context, db storage.DBTX) (err error) {
		others, err := otherReplicas(ctx, t.store.data, db, t.store.record.Load().declared)
		isAlone = others == nil && err == nil
		return err
	})
	return isAlone, err
}

// otherReplicas returns the nodes that use a PostgreSQL schema with other declarations.
func otherReplicas(ctx context.Context, data storage.Unopened, db storage.DBTX, own *Declarations) (nodes []string, err error) {
	var node string
	err = forEachRow(ctx, db, data.Qualify(`SELECT node FROM {holon_nodes} WHERE id NOT LIKE '%' || $1
		AND until BETWEEN clock_timestamp() AND clock_timestamp() + interval '1 minute' ORDER BY node`), []any{own.digest}, []any{&node},
		func() { nodes = append(nodes, node) })
	return nodes, err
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
			r.Moves[i].Current, r.Moves[i].LastID = own, afterAllIDs
		}
	}
	t.store.record.Store(&r)
}

// afterAllIDs sorts after the ID of any event.
const afterAllIDs = "~"

// finish changes the waiting work and saves the record, in one transaction.
func (t *Takeover) finish(ctx context.Context) error {
	before, data := t.store.record.Load(), t.store.data
	var after record
	err := t.write(ctx, func(ctx context.Context, tx storage.DBTX) (err error) {
		exec := func(statement string, args ...any) {
			if err == nil {
				_, err = tx.ExecContext(ctx, data.Qualify(statement), args...)
			}
		}
		const ofTopic = `(SELECT topic FROM {events} WHERE id = event) = $1`
		if t.store.db.Shared() && len(before.Moves)+len(before.Park)+len(before.Rekey) > 0 {
			exec(`UPDATE {desk_changes} SET n = n + 1`) // makes the relays read their deliveries again, and the replicas take turns here
		}
		after = *before
		after.Moves, after.Park, after.Rekey = slices.Clone(before.Moves), nil, nil
		for i, m := range after.Moves {
			if m.LastID != afterAllIDs {
				continue
			}
			for _, name := range without(m.Names, []string{m.Current}) {
				exec(`UPDATE {deliveries} SET subscriber = $2 WHERE subscriber = $3 AND `+ofTopic, m.Topic, m.Current, name)
			}
			lastID := `SELECT coalesce(max(id), '') FROM {events}`
			if t.store.db.Shared() { // a restore may have brought back staged rows that were handled
				lastID = `SELECT greatest((` + lastID + `), (SELECT max(id) FROM {holon_staged}))`
			}
			err = cmp.Or(err, tx.QueryRowContext(ctx, data.Qualify(lastID)).Scan(&after.Moves[i].LastID))
		}
		for _, p := range before.Park {
			exec(`UPDATE {deliveries} SET parked = 1, reason = 'a release has removed the handler'
				WHERE parked = 0 AND $2 IN ('', subscriber) AND subscriber NOT LIKE 'outlet.%' AND `+ofTopic, p[0], p[1])
		}
		for _, topic := range before.Rekey {
			timers, keysErr := newTimerKeys(ctx, data, tx, before, topic, topic)
			err = cmp.Or(err, keysErr)
			for i, change := range timers.changes { // in two steps, because a new key may be the old one of another timer
				exec(`UPDATE {timers} SET key = $3 WHERE topic = $1 AND key = $2`, topic, change.from, fmt.Sprint("\x01", i))
			}
			for i, change := range timers.changes {
				exec(`UPDATE {timers} SET key = $3 WHERE topic = $1 AND key = $2`, topic, fmt.Sprint("\x01", i), change.to)
			}
		}
		if err != nil {
			return fmt.Errorf("take over the waiting events and timers of module %s: %w", data.Module, err)
		}
		return after.save(ctx, data, tx)
	})
	if err == nil {
		t.store.record.Store(&after)
	}
	return err
}

// write runs fn as holon's own work, which on PostgreSQL is READ COMMITTED.
func (t *Takeover) write(ctx context.Context, fn func(context.Context, storage.DBTX) error) error {
	return t.store.queries.Write(storage.Freeing(ctx), fn)
}

// timerKeys lists the timers of a topic whose key changes. collisions counts those that keep their key, because another timer has the new one.
type timerKeys struct {
	changes    []struct{ from, to string }
	collisions int
}

// newTimerKeys computes the keys of a topic's timers anew. storedAs is the topic's name in the table.
func newTimerKeys(ctx context.Context, data storage.Unopened, db storage.DBTX, r *record, topic, storedAs string) (keys timerKeys, err error) {
	read := func(data []byte, event any) error {
		return payload.Read(data, event, shape.Origin{Removed: r.Removed[topic]})
	}
	newKeys, users := make(map[string]string), make(map[string]int)
	var key string
	var event []byte
	err = forEachRow(ctx, db, data.Qualify(`SELECT key, data FROM {timers} WHERE topic = $1`), []any{storedAs}, []any{&key, &event}, func() {
		newKeys[key] = cmp.Or(keyOf(r.declared.topics[topic], event, read), key)
		users[newKeys[key]]++
	})
	for from, to := range newKeys {
		switch holder, isTaken := newKeys[to]; {
		case from == to:
		case users[to] > 1 || isTaken && users[holder] > 1:
			keys.collisions++
		default:
			keys.changes = append(keys.changes, struct{ from, to string }{from, to})
		}
	}
	return keys, err
}

// forEachRow runs a query. For each row it scans the columns into dest, and then calls fn.
func forEachRow(ctx context.Context, db storage.DBTX, query string, args, dest []any, fn func()) error {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }() // rows.Err reports any error
	for rows.Next() {
		if err := rows.Scan(dest...); err != nil {
			return err
		}
		fn()
	}
	return rows.Err()
}

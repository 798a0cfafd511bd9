package eventlog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"holon/modules/storage"
	"holon/transport/events"
)

const (
	selectLastID = `SELECT CASE WHEN is_called THEN last_value ELSE last_value - 1 END AS id FROM delivery_ids`
	// selectWriters reads the last id, and after it the transactions that have taken one and not ended: nextval locks the sequence until
	// then. The reference to last.id is what puts the two in this order.
	selectWriters = `SELECT json_build_object('LastID', last.id, 'Writers', ARRAY(SELECT virtualtransaction FROM pg_locks
			WHERE last.id IS NOT NULL AND relation = 'delivery_ids'::regclass AND mode = 'RowExclusiveLock'
				AND database = (SELECT oid FROM pg_database WHERE datname = current_database())))
		FROM (` + selectLastID + ` OFFSET 0) AS last`
	enlist = `INSERT INTO relays (node, until) VALUES ($1, now() + $2 * interval '1 microsecond')
		ON CONFLICT (node) DO UPDATE SET until = excluded.until
		RETURNING to_json(ARRAY(SELECT node FROM relays WHERE until > now() AND node <> $1))::text, ` + revisionNow + `,
			(SELECT coalesce(min(due), 0) FROM timers), (` + selectWriters + `)::text`

	revisionNow   = `(` + selectEpoch + `), (SELECT n FROM desk_changes WHERE one = 1)`
	updateChanges = `UPDATE desk_changes SET n = n + 1`
)

// Enlist says that a node delivers for some time from now on, and returns those that do, sorted, and how often an operator has changed
// deliveries. No time takes the node off the list.
func (l *Log) Enlist(ctx context.Context, node string, during time.Duration) (relays []string, changes int64, err error) {
	h, err := l.Heartbeat(ctx, node, during)
	return h.Nodes, h.Changes, err
}

// Heartbeat is Enlist, and returns all that a relay checks every second. It takes one statement.
func (l *Log) Heartbeat(ctx context.Context, node string, during time.Duration) (h events.Heartbeat, err error) {
	l.horizon.sampling.Lock()
	defer l.horizon.sampling.Unlock()
	var others, writers []byte
	var due int64
	err = l.queries.Write(storage.Freeing(ctx), func(ctx context.Context, q *statements) error {
		return q.enlist.QueryRowContext(ctx, node, during.Microseconds()).Scan(&others, &h.Epoch, &h.Changes, &due, &writers)
	})
	var s sample
	if err == nil {
		err = errors.Join(json.Unmarshal(others, &h.Nodes), json.Unmarshal(writers, &s))
	}
	if err != nil {
		return events.Heartbeat{}, fmt.Errorf("say that this node delivers: %w", err)
	}
	if during > 0 {
		h.Nodes = append(h.Nodes, node)
	}
	slices.Sort(h.Nodes)
	h.LastID, h.Horizon, h.NextTimer = s.LastID, l.horizon.advance(h.Epoch, s), orZero(due)
	return h, nil
}

// LastID returns the highest id that was given to a delivery, committed or not. It is for a shared log only.
func (l *Log) LastID(ctx context.Context) (id int64, err error) {
	err = l.queries.Read(ctx, func(ctx context.Context, q *statements) error {
		return q.selectLastID.QueryRowContext(ctx).Scan(&id)
	})
	if err != nil {
		return 0, fmt.Errorf("read the last id of a delivery: %w", err)
	}
	return id, nil
}

// tellChange has all nodes read anew what they have in memory. The caller is inside the write function that changed deliveries.
func (l *Log) tellChange(ctx context.Context, q *statements) error {
	if !l.shared {
		return nil
	}
	_, err := q.updateChanges.ExecContext(ctx)
	return err
}

// sample is the last id that was given out at some time, and the transactions that could still commit one of those.
type sample struct {
	LastID  int64
	Writers []string
}

// horizon is the id up to which every delivery is committed, or never will be. It moves to a sample's last id when the sample's writers
// have ended. Other transactions do not hold it back, however old they are.
type horizon struct {
	// sampling keeps the samples in the order in which they were taken.
	sampling sync.Mutex

	mu      sync.Mutex
	epoch   string
	id      int64
	pending sample
}

// advance takes the next sample, and returns the horizon.
func (h *horizon) advance(epoch string, s sample) int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if epoch != h.epoch {
		h.epoch, h.id, h.pending = epoch, 0, sample{}
	}
	if !slices.ContainsFunc(h.pending.Writers, func(w string) bool { return slices.Contains(s.Writers, w) }) {
		h.id, h.pending = h.pending.LastID, s
		if len(s.Writers) == 0 {
			h.id = s.LastID
		}
	}
	return h.id
}

// now returns the horizon, and the epoch in which it holds.
func (h *horizon) now() (id int64, epoch string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.id, h.epoch
}

package eventlog

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"holon/modules/runtime/db/write"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/wake"
)

// deliveryPoller lets relays poll for pending deliveries on PostgreSQL, where several nodes publish and deliver at once. Each relay
// handles some shards (groups of event keys), and holds a lease that the poller renews.
//
// Deliveries with the same key get their ids in commit order, because their publishers change a common row. Deliveries with different
// keys can be committed out of order, so a simple cursor would skip a late commit. Instead, a relay keeps polling every id above the
// horizon: the id below which no new delivery can appear.
//
// The poller returns a delivery only once the synchronous standby, if there is one, has it. Otherwise a failover could lose an event that
// has already taken effect.
type deliveryPoller struct {
	db      *database
	horizon *committedIDTracker
	standby standbyConfirmer
	counter *backlogCounter
	staged  *stagedFloor
	// foundStaged is the channel of stagingStore.Found.
	foundStaged chan struct{}
}

// These are the kinds of the statements that a node's modules send together, at whole seconds and halfway between them.
const (
	kindHeartbeat = "relay lease"
	kindPoll      = "poll"
)

// These statements return a logState. For a log that is only partly restored, upsertHeartbeat returns NULL, which fails the heartbeat.
var (
	selectLastID = logSQL.addForPostgres(`SELECT json_build_object('LastID', (` + lastIDQuery + `), 'FirstStaged', ` + firstStagedSQL("$1", "$2") + `)::text`)
	// upsertHeartbeat looks for a timer that is due from $5 to $6. $7 and $8 are a stagedPosition, and $9 is the horizon of staged events.
	upsertHeartbeat = logSQL.addForPostgres(`INSERT INTO {relays} (node, until) VALUES ($1, now() + $2 * interval '1 microsecond')
		ON CONFLICT (node) DO UPDATE SET until = excluded.until
		RETURNING (SELECT json_build_object('Nodes', ARRAY(SELECT node FROM {relays} WHERE until > now() AND node <> $1), 'Epoch', last.epoch,
			'Changes', last.changes, 'Due', (SELECT min(due) FROM {timers} WHERE due BETWEEN $5 AND $6), 'LastID', last.id,
			'Writers', ARRAY(` + writersSQL("{delivery_ids}", "last.id", "$3") + `), 'FirstStaged', ` + firstStagedSQL("$7", "$8") + `,
			'Staging', json_build_object('LastID', last.staged, 'Writers', ARRAY(` + writersSQL("{holon_staged}", "last.staged", "$9") + `)))::text
			FROM (SELECT ` + revisionColumns + `, (` + lastIDQuery + `), (` + lastStagedQuery + `) OFFSET 0) AS last (epoch, changes, id, staged)
			WHERE last.epoch IS NOT NULL AND last.changes IS NOT NULL)`)
)

// deleteExpiredLeases keeps the table of leases small, because each heartbeat reads all of it.
var deleteExpiredLeases = logSQL.addForPostgres(`DELETE FROM {relays} WHERE until < now() - interval '1 minute'`)

// logState is what a relay reads of the log periodically. Nodes lacks the calling node. Due is the time of the next timer, and FirstStaged
// the lowest seq of a staged event. Both are nil if there is none.
type logState struct {
	model.Heartbeat
	Writers          []string
	Due, FirstStaged *int64
	Staging          writersSnapshot
}

const (
	lastIDQuery     = `SELECT CASE WHEN is_called THEN last_value ELSE last_value - 1 END AS id FROM {delivery_ids}`
	revisionColumns = `(SELECT ` + currentEpoch + `), (SELECT n FROM {desk_changes} WHERE one = 1)`
)

// EndLease ends a node's lease for delivering events, and deletes the leases that expired long ago.
func (p *deliveryPoller) EndLease(ctx context.Context, node string) error {
	if _, err := p.Heartbeat(ctx, node, 0); err != nil {
		return err
	}
	return wrapError(p.db.exec(write.MarkFreeing(ctx), deleteExpiredLeases), "delete expired leases")
}

// Heartbeat renews a node's lease for delivering events, or ends it if leaseDuration is 0. With the same statement it reads what a
// relay checks each second: the live nodes, changes to the log, and the next timer if that is due within a minute. It also updates the
// id below which no new delivery can appear, and the floors of timers and staged events.
func (p *deliveryPoller) Heartbeat(ctx context.Context, node string, leaseDuration time.Duration) (h model.Heartbeat, err error) {
	p.horizon.samplingMu.Lock()
	defer p.horizon.samplingMu.Unlock()
	horizon, epoch := p.horizon.lastCommittedOrAbandonedID()
	timers := p.db.timerFloor.beginSample(p.db.now())
	staged := p.staged.current()
	stagedHorizon, _ := p.staged.horizon.lastCommittedOrAbandonedID()
	// A heartbeat frees no disk space. write.MarkFreeing is used for its other effects: the write runs at READ COMMITTED, so the
	// heartbeats of different nodes cause no serialization conflict, and it is allowed on a full disk.
	s, err := p.queryState(write.MarkFreeing(ctx), p.db.Write, kindHeartbeat, upsertHeartbeat, node, leaseDuration.Microseconds(), horizon, epoch,
		timers.from, timers.to, staged.seq, staged.epoch, stagedHorizon)
	if err != nil {
		return model.Heartbeat{}, fmt.Errorf("renew the lease of this node's relay: %w", err)
	}
	h = s.Heartbeat
	if leaseDuration > 0 {
		h.Nodes = append(h.Nodes, node)
	}
	slices.Sort(h.Nodes)
	h.Horizon = p.horizon.updateFromSample(h.Epoch, writersSnapshot{s.LastID, s.Writers})
	p.staged.update(h.Epoch, s.Staging, s.FirstStaged)
	p.db.timerFloor.update(timers, s.Due, h, leaseDuration)
	if s.Due != nil {
		h.NextTimer = fromUnixMicrosOrZero(*s.Due)
	}
	return h, nil
}

// LastID returns the highest id that was assigned to a delivery, committed or not.
func (p *deliveryPoller) LastID(ctx context.Context) (id int64, err error) {
	staged := p.staged.current()
	s, err := p.queryState(ctx, p.db.Read, kindPoll, selectLastID, staged.seq, staged.epoch)
	return s.LastID, wrapError(err, "read the last id of a delivery")
}

// queryState runs a statement together with the node's other modules, or else through alone, which is the database's Read or Write.
func (p *deliveryPoller) queryState(ctx context.Context, alone func(context.Context, func(context.Context, preparedStatements) error) error,
	kind string, statement *perEngineSQL, args ...any,
) (s logState, err error) {
	var state string
	if !p.db.combine(ctx, kind, statement, &state, args...) {
		err = alone(ctx, func(ctx context.Context, q preparedStatements) error {
			return q[statement].QueryRowContext(ctx, args...).Scan(&state)
		})
	}
	err = cmp.Or(err, json.Unmarshal([]byte(state), &s))
	if s.FirstStaged != nil {
		wake.Notify(p.foundStaged)
	}
	return s, err
}

// The statements below are written so that PostgreSQL's planner has only one good plan. The planner cannot rely on its statistics,
// because the table of deliveries is usually empty when it is analyzed, and large during a burst.
//
// Each statement requests an order that only the right index provides, and has a LIMIT that makes sorting less attractive. Parameters
// are wrapped in subqueries, and filters in a CASE. The planner then cannot estimate them, or choose another index for them.

// selectPoll selects the pending deliveries of the subscriber $1. The bit mask $3 selects the shards (groups of event keys). A row
// includes the event if its payload has at most $7 bytes. No delivery up to the id $8 is open, unless the revision differs from $9.
// The JSON array $10 has the tenants to leave out, or if $11 is true, the only ones to select.
//
// The first two columns change whenever the relay must reload its deliveries, for example after a restore. The relay always needs
// these columns, so a result without deliveries has one placeholder row with the id 0.
var selectPoll = logSQL.addForPostgres(`SELECT ` + revisionColumns + `, coalesce(d.id, 0), coalesce(d.event, ''), coalesce(d.key, ''), coalesce(d.replay, ''),
		coalesce(d.attempts, 0), coalesce(d.due, 0), coalesce(e.topic, ''), coalesce(e.version, 0), coalesce(e.schema, 0),
		coalesce(e.time, 0), coalesce(e.trace, ''), coalesce(e.cause, ''), e.data, coalesce(e.timer, ''),
		coalesce(d.reason, ''), coalesce(e.topic, ` + topicOfDelivery + `), ` + epochToConfirm + `
	FROM (SELECT) AS one LEFT JOIN (
		SELECT id, event, key, replay, attempts, due, reason FROM {deliveries}
		WHERE id > (SELECT greatest($2::bigint, CASE WHEN $8::bigint <= $2 THEN 0 WHEN $9 = ` + currentRevision + ` THEN $8 END)) AND CASE
			WHEN subscriber <> $1 OR parked <> 0 OR ($3::bigint >> shard::int) & 1 = 0 THEN false
			WHEN $10::text <> '[]' AND (` + tenantOfKeyPostgres + ` IN (SELECT json_array_elements_text($10::json))) <> $11::boolean THEN false
			ELSE id NOT IN (SELECT value::bigint FROM json_array_elements_text($4::json) AS value)
				AND key NOT IN (SELECT value FROM json_array_elements_text($5::json) AS value) END
		ORDER BY id LIMIT (SELECT $6::bigint)
	) AS d ON true LEFT JOIN LATERAL (
		SELECT topic, version, schema, time, trace, cause, data, timer FROM {events}
		WHERE id = d.event AND $7::int >= 0 AND octet_length(data) <= $7 LIMIT 1
	) AS e ON true`)

const (
	// idEqualsValue is an SQL condition for the delivery whose id equals the column named value. It uses BETWEEN, because with a plain
	// = the planner might scan the whole index deliveries_of_key, which also contains the id.
	idEqualsValue = `id BETWEEN value::bigint AND value::bigint ORDER BY id LIMIT 1`
	// maxPolledPayload limits the payloads that Poll returns with their deliveries, in bytes, because a relay keeps thousands of them
	// in memory.
	maxPolledPayload = 4096
)

// Poll returns the first pending deliveries that the query selects, ordered by id. If revision differs from that of an earlier call,
// the relay must reload the deliveries that it has in memory. Both results come from one database snapshot.
func (p *deliveryPoller) Poll(ctx context.Context, query model.Poll) (open []model.Delivery, revision model.Revision, err error) {
	var shards int64
	for _, shard := range query.Shards {
		shards |= 1 << shard
	}
	maxPayload := -1
	if query.Events {
		maxPayload = maxPolledPayload
	}
	var toConfirm string
	scan := func(r rowScanner, d *model.Delivery) error {
		var e model.Event
		var due, at int64
		err := r.Scan(&revision.Epoch, &revision.Changes, &d.ID, &d.EventID, &d.Key, &d.Replay, &d.Attempts, &due,
			&e.Topic, &e.Version, &e.Schema, &at, &e.Trace, &e.Cause, &e.Data, &e.Timer, &d.Reason, &d.Topic, &toConfirm)
		d.Subscriber, d.Due = query.Subscriber, fromUnixMicrosOrZero(due)
		if e.Topic != "" {
			e.ID, e.Key, e.Time, d.Event = d.EventID, d.Key, fromUnixMicros(at), &e
		}
		return err
	}
	floor := p.counter.currentFloor()
	open, err = queryRowsReadOnly(ctx, p.db, selectPoll, scan, query.Subscriber, query.After, shards, jsonArray(query.SkipIDs), jsonArray(query.SkipKeys),
		query.Limit, maxPayload, floor.lastClosedID(), floor.revision, jsonArray(query.Tenants), query.OnlyTenants)
	open = slices.DeleteFunc(open, func(d model.Delivery) bool { return d.ID == 0 })
	if err == nil && len(open) > 0 {
		err = p.standby.confirm(ctx, p.db, toConfirm)
	}
	if err != nil {
		return nil, model.Revision{}, fmt.Errorf("read open deliveries: %w", err)
	}
	slices.SortFunc(open, func(a, b model.Delivery) int { return cmp.Compare(a.ID, b.ID) })
	return open, revision, nil
}

// selectOpenOfKeys selects the oldest pending deliveries for each event key in the JSON array $2. The inner ORDER BY forces the planner to
// use the index deliveries_of_key.
var selectOpenOfKeys = logSQL.addForPostgres(`SELECT d.id, d.event, d.subscriber, d.key, d.replay, d.attempts, d.due, d.reason, ` + topicOfDelivery + `,
		` + epochToConfirm + `
	FROM (SELECT value AS key FROM json_array_elements_text($2::json) AS value) AS k CROSS JOIN LATERAL (
		SELECT * FROM {deliveries} WHERE subscriber = $1 AND key BETWEEN k.key AND k.key AND parked = 0 ORDER BY key, id LIMIT $3
	) AS d ORDER BY d.id`)

// maxDeliveriesPerKey limits how many pending deliveries of one key a query returns. A query for only a few keys divides
// deliveriesForFewKeys among them instead, because a relay gets no further until it has saved their results.
const (
	maxDeliveriesPerKey  = 256
	deliveriesForFewKeys = 2048
)

// Next returns a subscriber's oldest pending deliveries for each of the given keys. Page.Deep lists the keys that may have more.
func (p *deliveryPoller) Next(ctx context.Context, subscriber string, keys []string) (page model.Page, err error) {
	perKey := max(maxDeliveriesPerKey, deliveriesForFewKeys/max(len(keys), 1))
	var toConfirm string
	page.Open, err = queryRowsReadOnly(ctx, p.db, selectOpenOfKeys, func(r rowScanner, d *model.Delivery) error {
		var due int64
		err := r.Scan(&d.ID, &d.EventID, &d.Subscriber, &d.Key, &d.Replay, &d.Attempts, &due, &d.Reason, &d.Topic, &toConfirm)
		d.Due = fromUnixMicrosOrZero(due)
		return err
	}, subscriber, jsonArray(keys), perKey)
	if err == nil && len(page.Open) > 0 {
		err = p.standby.confirm(ctx, p.db, toConfirm)
	}
	if err != nil {
		return model.Page{}, fmt.Errorf("read open deliveries: %w", err)
	}
	countByKey := make(map[string]int)
	for _, d := range page.Open {
		countByKey[d.Key]++
		if countByKey[d.Key] == perKey {
			page.Deep = append(page.Deep, d.Key)
		}
	}
	return page, nil
}

// Confirm returns nil once a failover to the synchronous standby cannot lose anything that the caller has read from the module's database.
// epoch is a result of reconcileStore.Epoch from before those reads.
func (p *deliveryPoller) Confirm(ctx context.Context, epoch string) error {
	return p.standby.confirm(ctx, p.db, epoch)
}

package eventlog

import (
	"context"
	"time"

	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/db/write"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/encoding/uuidv7"
	"holon/transport/runtime/tenancy"
)

// An erased event leaves its id in the table dropped until it would have expired, so that a receipt for it is no sign of a restore.
const (
	// erasedMark is the subscriber in that row. No subscriber has this name.
	erasedMark = `'#erased'`
	// lastErasedEvent is an SQL expression for an id that is at least that of each erased event, or "". Such an event may have been the
	// log's last, and later ids must not fall below it.
	lastErasedEvent = `coalesce((SELECT max(event) FROM {dropped}), '')`
)

var deleteExpiredMarks = logSQL.addForBothEngines(`DELETE FROM {dropped} WHERE event <= $1 AND subscriber = ` + erasedMark)

const erasedEvents = `FROM {events} WHERE ` + owntables.SelectedRows

var eventsErasure = &owntables.Erasure{
	PrimaryKey: []string{"id"}, Columns: []string{"key", "cause", "id"}, IsOf: isEventOf,
	Statements: []owntables.Statement{
		{Engines: owntables.SQLite, SQL: `DELETE FROM {holon_event_keys}
			WHERE (plain_key, event) IN (SELECT ` + plainKeySQLite("key") + `, id ` + erasedEvents + `)`},
		{Engines: owntables.Both, SQL: `DELETE FROM {dropped} WHERE event IN (SELECT id ` + erasedEvents + `)`},
		{Engines: owntables.Both, SQL: `INSERT INTO {dropped} (event, subscriber) SELECT id, ` + erasedMark + ` ` + erasedEvents + `
			ON CONFLICT DO NOTHING`},
		owntables.DeleteFrom("events"),
	},
}

// deliveriesErasure must run before eventsErasure, because only its event shows whose a delivery from before the tenants is.
var deliveriesErasure = &owntables.Erasure{
	PrimaryKey: []string{"id"}, Columns: []string{"key", `(SELECT e.cause FROM {events} e WHERE e.id = event)`, "event"}, IsOf: isEventOf,
	Statements: []owntables.Statement{owntables.DeleteFrom("deliveries")},
}

var stagedErasure = &owntables.Erasure{
	PrimaryKey: []string{"seq"}, Columns: []string{"key", "cause", "id"}, IsOf: isEventOf,
	Statements: []owntables.Statement{owntables.DeleteFrom(StagedTable)},
}

var timersErasure = &owntables.Erasure{
	PrimaryKey: []string{"topic", "key"}, Columns: []string{"key"}, IsOf: owntables.IsOfFirstColumn,
	Statements: []owntables.Statement{owntables.DeleteFrom("timers")},
}

// inboxErasure leaves the receipts as any subscriber without modules.Forget has them. If they were gone, a publisher that still has their
// events would conclude that this module was restored.
var inboxErasure = &owntables.Erasure{
	PrimaryKey: []string{"event", "subscriber", "replay"}, Columns: []string{"key"}, IsOf: owntables.IsOfFirstColumn,
	Statements: []owntables.Statement{{Engines: owntables.Both, SQL: `UPDATE {inbox} SET key = '' WHERE ` + owntables.SelectedRows}},
}

var claimsErasure = &owntables.Erasure{
	PrimaryKey: []string{"event", "subscriber", "replay"}, Columns: []string{"holder"}, IsOf: owntables.IsOfFirstColumn,
	Statements: []owntables.Statement{owntables.DeleteFrom("holon_claims")},
}

// isEventOf takes the key, the cause and the id of an event. The key lacks the tenant if the event was delivered before the module had
// tenants, or if events.PublishIn has staged it.
func isEventOf(t owntables.Tenant, columns []string) bool {
	if _, owner := tenancy.Split(columns[0]); owner.ID != "" || t.Name == "" {
		return owner.ID == t.ID
	}
	owner := t.Name.In(model.EnvelopeOf(&model.Event{Cause: columns[1]}).Values)
	if owner != (tenancy.Tenant{}) || t.FirstUntil.IsZero() {
		return owner.ID == t.ID
	}
	return uuidv7.Time(columns[2]).Before(t.FirstUntil.Add(time.Second)) // FirstUntil is rounded down to seconds
}

// ReloadDeliveries makes all nodes discard what they remember about the table of deliveries, after an erasure has deleted rows from it.
func (l *Log) ReloadDeliveries(ctx context.Context) error {
	return wrapError(l.db.Write(write.MarkFreeing(ctx), l.deliveries.incrementChangeCounter), "announce deleted deliveries")
}

package eventlog

import (
	"context"
	"slices"
	"strings"

	"holon/modules/runtime/db/write"
	"holon/modules/runtime/work/storedwork"
	"holon/transport/runtime/delivery/model"
)

// laterEventFinder finds the events that have overtaken a delivery: later events with the same key, which its subscriber has got first.
//
// It reads outside any transaction, so that a long search delays no writer. What it finds stays true, and the relay checks again before
// it sends a retried event.
type laterEventFinder struct{ db *database }

// These subqueries select the events with ids above $1 whose keys are in the JSON array $2.
var (
	eventsOfKeysSQLite = `(SELECT ` + laterEventColumns + ` FROM json_each($2) CROSS JOIN {holon_event_keys} CROSS JOIN {events} e ON e.id = event
			WHERE plain_key = ` + plainKeySQLite("value") + ` AND event > $1 AND e.key = value
		UNION ALL SELECT ` + laterEventColumns + ` FROM {events} e
			WHERE id > max($1, ` + firstUnindexedID + `) AND key IN (SELECT value FROM json_each($2))) AS e`
	eventsOfKeysPostgres = `(SELECT ` + laterEventColumns + ` FROM {events} e
		WHERE ` + plainKeyPostgres("key") + ` = ANY (ARRAY(SELECT ` + plainKeyPostgres("value") + ` FROM json_array_elements_text($2::json) AS value))
			AND id > (SELECT $1::text) AND key IN (SELECT json_array_elements_text($2::json))) AS e`
)

const (
	laterEventColumns = `e.id, e.key, e.topic, e.subscribers, e.cause, e.timer`
	// isNotDropped is an SQL condition for the event e and the subscriber $3.
	isNotDropped = `(SELECT true FROM {dropped} WHERE event = e.id AND subscriber = $3) IS NULL`
)

// lastEventsSQL returns a query for an eventGroup of all events that were not dropped.
func lastEventsSQL(events string) string {
	return `SELECT e.key, e.topic, e.subscribers, max(e.id), '' FROM ` + events + ` WHERE ` + isNotDropped + ` GROUP BY 1, 2, 3`
}

// lastHandledSQL returns a query for an eventGroup of the events without a delivery to the subscriber $3.
func lastHandledSQL(events, isOfKeys string) string {
	return `SELECT e.key, e.topic, e.subscribers, coalesce(max(CASE WHEN d.event IS NULL THEN e.id END), ''),
			coalesce(min(CASE WHEN d.parked = 0 AND d.reason NOT IN ('` + model.ReasonRetried + `', '` + model.ReasonAccepted + `') THEN e.id END), '')
		FROM ` + events + ` LEFT JOIN (SELECT event, min(parked) AS parked, min(reason) AS reason FROM {deliveries}
			WHERE subscriber = $3 AND ` + isOfKeys + ` AND replay = '' GROUP BY event) AS d ON d.event = e.id
		WHERE ` + isNotDropped + ` GROUP BY 1, 2, 3`
}

// lastArrivalSQL returns a query for the last event that has arrived after the event $1. A retried message of an inlet has a new id, but
// keeps the place of its parked event, which the column timer names. Nothing overtakes a message that another subscriber's retry has
// converted, because all subscribers have got its event.
func lastArrivalSQL(events string) string {
	return `SELECT coalesce(
		(SELECT '' FROM ` + events + ` WHERE e.timer = $1 LIMIT 1),
		(SELECT max(e.id) FROM ` + events + ` WHERE (e.cause NOT LIKE 'inlet %' OR e.timer = '' OR e.timer > $1)
			AND (SELECT substr(data, 1, $3) FROM {events} WHERE id = e.id) <> $4),
		(SELECT '` + model.ExpiredEvent + `' FROM {forgotten} WHERE last > $1), '')`
}

var (
	selectLastEvents  = logSQL.addPerEngine(lastEventsSQL(eventsOfKeysSQLite), lastEventsSQL(eventsOfKeysPostgres))
	selectLastHandled = logSQL.addPerEngine(
		lastHandledSQL(eventsOfKeysSQLite, `key IN (SELECT value FROM json_each($2))`),
		lastHandledSQL(eventsOfKeysPostgres, `key = ANY (ARRAY(SELECT json_array_elements_text($2::json)))`))
	selectLastArrival = logSQL.addPerEngine(lastArrivalSQL(eventsOfKeysSQLite), lastArrivalSQL(eventsOfKeysPostgres))
	// selectParkedMessages selects the events in the JSON array $1 whose first $2 bytes are $3.
	selectParkedMessages = logSQL.addPerEngine(
		`SELECT value FROM json_each($1) WHERE (SELECT substr(data, 1, $2) FROM {events} WHERE events.id = value) = $3`,
		`SELECT value FROM json_array_elements_text($1::json) AS value WHERE (SELECT substr(data, 1, $2) FROM {events} WHERE id = value) = $3`)
	// selectUnsent selects the events in the JSON array $1 that the subscriber $2 has never had a delivery for, or a dropped one.
	selectUnsent = logSQL.addPerEngine(
		`SELECT value FROM json_each($1) WHERE (SELECT instr(',' || subscribers || ',', ',' || $2 || ',') FROM {events} WHERE events.id = value) = 0
			OR (SELECT true FROM {dropped} WHERE event = value AND subscriber = $2)`,
		`SELECT value FROM json_array_elements_text($1::json) AS value
			WHERE (SELECT strpos(',' || subscribers || ',', ',' || $2::text || ',') FROM {events} WHERE id = value) = 0
			OR (SELECT true FROM {dropped} WHERE event = value AND subscriber = $2)`)
)

// eventGroup sums up the events that have the same key, topic and subscribers. last is the highest id among those that the query wants.
// firstOpen is as in model.LaterEvents.
type eventGroup struct {
	missedEvent
	last, firstOpen string
}

func scanEventGroup(r rowScanner, g *eventGroup) error {
	return r.Scan(&g.key, &g.topic, &g.subscribers, &g.last, &g.firstOpen)
}

// LaterEvents returns what follows each of a subscriber's deliveries. It uses their fields EventID, Key and Reason.
func (f laterEventFinder) LaterEvents(ctx context.Context, subscriber string, deliveries []model.Delivery) ([]model.LaterEvents, error) {
	groups, err := f.groupsByKey(ctx, selectLastEvents, subscriber, deliveries)
	if len(groups) > 0 { // only then, because this reads all deliveries on SQLite
		groups, err = f.groupsByKey(ctx, selectLastHandled, subscriber, deliveries)
	}
	var messages []string
	if err == nil {
		prefix := []byte(storedwork.ParkedMessagePrefix)
		messages, err = queryRowsReadOnly(ctx, f.db, selectParkedMessages, scanValue[string], jsonArray(eventIDsOf(deliveries)), len(prefix), prefix)
	}
	later := make([]model.LaterEvents, len(deliveries))
	for i, d := range deliveries {
		if later[i].IsParkedMessage = slices.Contains(messages, d.EventID); !later[i].IsParkedMessage {
			later[i] = laterEventsIn(groups[d.Key], d)
		}
	}
	return later, wrapError(err, "look for later events of %s", subscriber)
}

// laterEventsIn returns what follows a delivery, according to the groups of its key and to its own reason.
func laterEventsIn(groups []eventGroup, d model.Delivery) (later model.LaterEvents) {
	later.Handled, _ = cutOvertakenNote(d.Reason)
	for _, g := range groups {
		if g.last > d.EventID {
			later.Handled = max(later.Handled, g.last)
		}
		if g.firstOpen > d.EventID && (later.FirstOpen == "" || g.firstOpen < later.FirstOpen) {
			later.FirstOpen = g.firstOpen
		}
	}
	return later
}

// groupsByKey runs a query for the keys of some deliveries, from their first event on. It omits other subscribers' events.
func (f laterEventFinder) groupsByKey(ctx context.Context, s *perEngineSQL, subscriber string, deliveries []model.Delivery) (map[string][]eventGroup, error) {
	if len(deliveries) == 0 {
		return nil, nil
	}
	keys := mapSlice(deliveries, func(d model.Delivery) string { return d.Key })
	slices.Sort(keys)
	groups, err := queryRowsReadOnly(ctx, f.db, s, scanEventGroup, slices.Min(eventIDsOf(deliveries)), jsonArray(slices.Compact(keys)), subscriber)
	byKey := make(map[string][]eventGroup)
	for _, g := range groups {
		otherNames, _ := f.db.history.OtherNames(subscriber, g.topic)
		isSubscriber := func(name string) bool { return name == subscriber || slices.Contains(otherNames, name) }
		if slices.ContainsFunc(strings.Split(g.subscribers, ","), isSubscriber) {
			byKey[g.key] = append(byKey[g.key], g)
		}
	}
	return byKey, err
}

func eventIDsOf(deliveries []model.Delivery) []string {
	return mapSlice(deliveries, func(d model.Delivery) string { return d.EventID })
}

// LaterArrival returns the id of an event with the given key that has arrived after a parked message of an inlet, or "". It returns
// model.ExpiredEvent if the log has deleted events that may have had the key.
func (f laterEventFinder) LaterArrival(ctx context.Context, parkedEventID, key string) (string, error) {
	prefix := []byte(storedwork.ParkedMessagePrefix)
	id, err := queryValueReadOnly[string](ctx, f.db, selectLastArrival, parkedEventID, jsonArray([]string{key}), len(prefix), prefix)
	return id, wrapError(err, "look for later messages")
}

// overtakenAmong returns those of a replay's deliveries whose events were never sent to the subscriber, although a later event of their
// key was, or is going to be.
func (f laterEventFinder) overtakenAmong(ctx context.Context, subscriber string, batch []model.Delivery) (found []model.Overtaken, err error) {
	unsent, err := queryRowsReadOnly(ctx, f.db, selectUnsent, scanValue[string], jsonArray(eventIDsOf(batch)), subscriber)
	if err != nil {
		return nil, err
	}
	batch = slices.DeleteFunc(slices.Clone(batch), func(d model.Delivery) bool { return !slices.Contains(unsent, d.EventID) })
	groups, err := f.groupsByKey(ctx, selectLastEvents, subscriber, batch)
	for _, d := range batch {
		d.Subscriber = subscriber
		if by := laterEventsIn(groups[d.Key], d).Handled; by != "" {
			found = append(found, model.Overtaken{Delivery: d, By: by})
		}
	}
	return found, err
}

// overtakenNote begins the reason of a parked delivery that a later event has overtaken. That event's id, a colon and the original reason
// follow. The note outlasts the later event.
const overtakenNote = "overtaken by event "

// cutOvertakenNote divides a stored reason into the id in its overtakenNote, if it has one, and the rest.
func cutOvertakenNote(stored string) (by, reason string) {
	note, hasNote := strings.CutPrefix(stored, overtakenNote)
	if by, reason, hasID := strings.Cut(note, ": "); hasNote && hasID {
		return by, reason
	}
	return "", stored
}

// reasonForOperators returns a stored reason without what only the log and the relay need.
func reasonForOperators(stored string) string {
	if model.IsRetryReason(stored) {
		return ""
	}
	_, reason := cutOvertakenNote(stored)
	return reason
}

var (
	// selectParkedWithoutNote selects the parked deliveries with ids above $1, whose events are below the id $2.
	selectParkedWithoutNote = logSQL.addForBothEngines(`SELECT id, event, subscriber, key, replay, attempts, due, reason, '' FROM {deliveries}
		WHERE id > $1 AND parked <> 0 AND event < $2 AND reason NOT LIKE '` + overtakenNote + `%' ORDER BY id LIMIT $3`)
	prependToReason = logSQL.addForBothEngines(`UPDATE {deliveries} SET reason = CAST($1 AS text) || reason WHERE id = $2 AND parked <> 0`)
)

// noteOvertaken writes an overtakenNote into the overtaken deliveries of events below an id. Call it before deleting events.
func (f laterEventFinder) noteOvertaken(ctx context.Context, belowEventID string) error {
	for afterID := int64(0); ; {
		parked, err := queryRowsReadOnly(ctx, f.db, selectParkedWithoutNote, scanDelivery, afterID, belowEventID, changeBatchSize)
		if err != nil {
			return err
		}
		for subscriber, deliveries := range model.BySubscriber(parked) {
			if err := f.writeNotes(ctx, subscriber, deliveries); err != nil {
				return err
			}
		}
		if len(parked) < changeBatchSize {
			return nil
		}
		afterID = parked[len(parked)-1].ID
	}
}

func (f laterEventFinder) writeNotes(ctx context.Context, subscriber string, parked []model.Delivery) error {
	later, err := f.LaterEvents(ctx, subscriber, parked)
	if err != nil || !slices.ContainsFunc(later, func(l model.LaterEvents) bool { return l.Handled != "" }) {
		return err
	}
	return f.db.Write(write.MarkFreeing(ctx), func(ctx context.Context, q preparedStatements) error {
		for i, d := range parked {
			if later[i].Handled == "" {
				continue
			}
			if err := q.exec(ctx, prependToReason, overtakenNote+later[i].Handled+": ", d.ID); err != nil {
				return err
			}
		}
		return nil
	})
}

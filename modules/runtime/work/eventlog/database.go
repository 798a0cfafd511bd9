package eventlog

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"time"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/pg/onlineindex"
	"holon/modules/runtime/db/pg/periodic"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy/closedtenants"
)

// database is the module's database, with the prepared statements of the event log. All parts of a [Log] share one instance.
type database struct {
	*moduledb.Queries[preparedStatements]
	// onPostgres is true on PostgreSQL, where other nodes write to the log too.
	onPostgres bool
	// qualify adapts a statement with package ownschema. commitSQL holds the statements that are sent with a commit, and
	// so are not prepared. They are already adapted.
	qualify   func(statement string) string
	commitSQL struct{ insertEvent, insertArrivals, insertStaged, probeEvent, deleteDelivered, updateFailed, insertReceipts string }
	// periodicSQL holds the statements that combiner sends for all modules at once, with the schema's name. Both are nil on SQLite.
	periodicSQL map[*perEngineSQL]string
	combiner    periodic.Combiner
	// indexes is nil on SQLite.
	indexes onlineindex.Source
	// timerFloor says from which due time on the timers are read.
	timerFloor timerFloor
	// history has what the other releases of the program have left in the database.
	history model.History
	// closed has the tenants whose new events are dropped.
	closed *closedtenants.Set
	// now is the wall clock. Only tests replace it.
	now func() time.Time
}

// exec runs one statement in a transaction of its own.
func (db *database) exec(ctx context.Context, s *perEngineSQL, args ...any) error {
	return db.Write(ctx, func(ctx context.Context, q preparedStatements) error { return q.exec(ctx, s, args...) })
}

// combine tries to run a statement of periodicSQL together with those of the node's other modules. If it returns false, the caller must
// send its own statement.
func (db *database) combine(ctx context.Context, kind string, s *perEngineSQL, dest any, args ...any) bool {
	done, _ := withReadStatements(ctx, db, func(ctx context.Context, _ preparedStatements) (bool, error) { // keeps the database open
		q := periodic.Query{Kind: kind, SQL: db.periodicSQL[s], Args: args, Dest: dest, WaitsForStandby: s == upsertHeartbeat}
		return db.combiner.Combine(ctx, q), nil
	})
	return done
}

// rowScanner is a *sql.Row or a *sql.Rows.
type rowScanner interface{ Scan(into ...any) error }

// withReadStatements runs fn outside a transaction, with statements that use the read-only connections. So two queries in fn may see
// different snapshots. On PostgreSQL, fn may be called again after a failure. With an error, the result is always the zero value of T.
func withReadStatements[T any](ctx context.Context, db *database, fn func(context.Context, preparedStatements) (T, error)) (T, error) {
	var result, zero T
	err := db.Read(ctx, func(ctx context.Context, q preparedStatements) (err error) {
		result, err = fn(ctx, q)
		return err
	})
	if err != nil {
		return zero, err
	}
	return result, nil
}

// queryRowsReadOnly runs a query on a read-only connection, and returns its rows.
func queryRowsReadOnly[T any](ctx context.Context, db *database, s *perEngineSQL, scan func(rowScanner, *T) error, args ...any) ([]T, error) {
	return withReadStatements(ctx, db, func(ctx context.Context, q preparedStatements) ([]T, error) {
		return queryAll(ctx, q[s], scan, args...)
	})
}

// queryValueReadOnly runs a query on a read-only connection, and returns the only column of its only row.
func queryValueReadOnly[T any](ctx context.Context, db *database, s *perEngineSQL, args ...any) (T, error) {
	return withReadStatements(ctx, db, func(ctx context.Context, q preparedStatements) (value T, err error) {
		err = q[s].QueryRowContext(ctx, args...).Scan(&value)
		return value, err
	})
}

// queryAll runs a prepared statement, and returns its rows. It must be called inside a callback of the database's Read or Write.
func queryAll[T any](ctx context.Context, stmt *sql.Stmt, scan func(rowScanner, *T) error, args ...any) (out []T, err error) {
	rows, err := stmt.QueryContext(ctx, args...)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }() // rows.Err reports the error
	for rows.Next() {
		var zero T
		out = append(out, zero)
		if err := scan(rows, &out[len(out)-1]); err != nil {
			return nil, err
		}
	}
	return out, rows.Err()
}

// wrapError prefixes an error with the operation that failed. It returns nil for nil.
func wrapError(err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", fmt.Sprintf(format, args...), err)
}

// mapSlice returns one field of each item.
func mapSlice[S, T any](items []S, field func(S) T) []T {
	values := make([]T, len(items))
	for i, item := range items {
		values[i] = field(item)
	}
	return values
}

// scanEvent scans the columns id, topic, key, version, schema, time, trace, cause, data and timer.
func scanEvent(r rowScanner, e *model.Event) error {
	var at int64
	err := r.Scan(&e.ID, &e.Topic, &e.Key, &e.Version, &e.Schema, &at, &e.Trace, &e.Cause, &e.Data, &e.Timer)
	e.Time = fromUnixMicros(at)
	return err
}

// topicOfDelivery is an SQL expression for the topic of the delivery d.
const topicOfDelivery = `coalesce((SELECT topic FROM {events} WHERE id = d.event), '')`

// scanDelivery scans the columns id, event, subscriber, key, replay, attempts, due, reason and topic.
func scanDelivery(r rowScanner, d *model.Delivery) error {
	var due int64
	err := r.Scan(&d.ID, &d.EventID, &d.Subscriber, &d.Key, &d.Replay, &d.Attempts, &due, &d.Reason, &d.Topic)
	d.Due = fromUnixMicrosOrZero(due)
	return err
}

// scanValue scans a single column.
func scanValue[T any](r rowScanner, t *T) error { return r.Scan(t) }

// jsonArray encodes a list as a JSON array, which is how statements take a list as one parameter.
func jsonArray[T string | int64 | [3]string | []any](ids []T) string {
	if len(ids) == 0 {
		return "[]"
	}
	text, _ := json.Marshal(ids) // strings and numbers always encode
	return string(text)
}

// toUnixMicrosOrZero converts an optional time to its stored form: microseconds since 1970, or 0 for the zero time.
func toUnixMicrosOrZero(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMicro()
}

// fromUnixMicrosOrZero is the inverse of toUnixMicrosOrZero.
func fromUnixMicrosOrZero(micros int64) time.Time {
	if micros == 0 {
		return time.Time{}
	}
	return fromUnixMicros(micros)
}

func fromUnixMicros(micros int64) time.Time { return time.UnixMicro(micros).UTC() }

// futureMargin is how far the timestamp in an event id must lie in the future to count as the result of a clock that was set wrongly.
const futureMargin = time.Hour

// latestPlausibleIDTime returns the latest plausible timestamp for an event id. An id with a later timestamp was made while the clock was
// wrong. The result is max(now, cutoff) + futureMargin.
func (db *database) latestPlausibleIDTime(cutoff time.Time) time.Time {
	now := db.now()
	if cutoff.After(now) {
		now = cutoff
	}
	return now.Add(futureMargin)
}

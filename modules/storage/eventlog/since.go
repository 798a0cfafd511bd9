package eventlog

import (
	"context"
	"fmt"
	"time"

	"holon/modules/storage"
	"holon/transport/events"
)

// selectSince also reads files from before events named their timers.
const selectSince = `SELECT id, topic, key, version, schema, time, trace, cause, data, '' FROM events WHERE id >= $1 ORDER BY id`

// Since calls fn for each event that a module's file has from a time on, oldest first. It is for a file that nobody has open.
func Since(ctx context.Context, db storage.DBTX, from time.Time, fn func(events.Event) error) error {
	if there, err := hasLog(ctx, db); err != nil || !there {
		return err
	}
	rows, err := db.QueryContext(ctx, selectSince, bound(from))
	if err != nil {
		return fmt.Errorf("read events: %w", err)
	}
	defer func() { _ = rows.Close() }() // rows.Err has told
	for rows.Next() {
		e, err := scanEvent(rows)
		if err == nil {
			err = fn(e)
		}
		if err != nil {
			return fmt.Errorf("read events: %w", err)
		}
	}
	return rows.Err()
}

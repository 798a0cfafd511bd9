package eventlog

import (
	"context"
	"fmt"

	"holon/modules/storage"
)

const (
	selectEnd = `SELECT coalesce((SELECT max(id) FROM events), (SELECT last FROM forgotten), '')`
	// A subscriber may listen to its own module too.
	countHandledAfter = `SELECT count(DISTINCT event) FROM inbox WHERE event > $1 AND subscriber = $2 AND replay NOT LIKE '` + ofTimer + `%'
		AND event NOT IN (SELECT id FROM events)`
)

// End returns the id of the last event that a module's file has had, "" for none.
func End(ctx context.Context, db storage.DBTX) (event string, err error) {
	if there, err := hasLog(ctx, db); err != nil || !there {
		return "", err
	}
	if err := db.QueryRowContext(ctx, selectEnd).Scan(&event); err != nil {
		return "", fmt.Errorf("read the last event: %w", err)
	}
	return event, nil
}

// HandledAfter counts the events of other modules that a subscriber has handled and that are newer than the given one. db is the file
// of the subscriber's module.
func HandledAfter(ctx context.Context, db storage.DBTX, subscriber, event string) (n int, err error) {
	if there, err := hasLog(ctx, db); err != nil || !there {
		return 0, err
	}
	if err := db.QueryRowContext(ctx, countHandledAfter, event, subscriber).Scan(&n); err != nil {
		return 0, fmt.Errorf("count what %s has handled: %w", subscriber, err)
	}
	return n, nil
}

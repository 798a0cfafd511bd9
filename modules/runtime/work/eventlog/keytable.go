package eventlog

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"holon/modules/runtime/db/writeflag"
	"holon/transport/runtime/wake"
)

// keyTable fills the table holon_event_keys, which finds the events of a key on SQLite.
//
// A real index would stop the module's writes while it is built, and add a page to every commit. The table is filled in the background
// instead, both for the log of an earlier release and for new events. A search reads the newest events from the log itself.
type keyTable struct{ db *database }

const (
	// keyTableInterval is how often the table gets the new events.
	keyTableInterval = 30 * time.Second
	// keysPerPass events are sorted by their keys together, so that a transaction of keysPerWrite events changes few pages.
	keysPerPass  = 100_000
	keysPerWrite = 500

	// firstUnindexedID is an SQL expression that sorts between the events in the table of keys and the others.
	firstUnindexedID = `coalesce((SELECT last || '` + successorSuffix + `' FROM {holon_event_keys_end}), '')`
)

// listedEventKeys selects the rows of holon_event_keys for the events in the JSON array $1.
var listedEventKeys = `SELECT ` + plainKeySQLite("key") + `, id FROM {events} WHERE id IN (SELECT value FROM json_each($1))`

var (
	selectUnindexed = logSQL.addForSQLite(`SELECT id FROM (SELECT id, key FROM {events} WHERE id >= ` + firstUnindexedID + ` ORDER BY id LIMIT $1) ORDER BY key, id`)
	insertEventKeys = logSQL.addForSQLite(`INSERT OR IGNORE INTO {holon_event_keys} ` + listedEventKeys)
	upsertKeysEnd   = logSQL.addForSQLite(`INSERT OR REPLACE INTO {holon_event_keys_end} (one, last) VALUES (1, $1)`)
	deleteEventKeys = logSQL.addForSQLite(`DELETE FROM {holon_event_keys} WHERE (plain_key, event) IN (` + listedEventKeys + `)`)
)

// run keeps the table up to date until ctx ends.
func (t keyTable) run(ctx context.Context, log *slog.Logger) {
	for {
		began := time.Now()
		added, err := t.update(ctx)
		if err != nil && ctx.Err() == nil { // the module's health check reports a database that takes no writes
			log.DebugContext(ctx, "cannot index the keys of new events", "err", err)
		} else if err == nil && added > keysPerPass {
			log.InfoContext(ctx, "indexed the keys of events", "events", added, "took", time.Since(began).Round(time.Millisecond))
		}
		if wake.Sleep(ctx, keyTableInterval) != nil {
			return
		}
	}
}

// update adds the events that the table lacks, and returns their number. An interrupted pass is repeated.
func (t keyTable) update(ctx context.Context) (added int, err error) {
	ctx = writeflag.Upkeep.Set(ctx)
	for {
		ids, err := queryRowsReadOnly(ctx, t.db, selectUnindexed, scanValue[string], keysPerPass)
		if err != nil || len(ids) == 0 {
			return added, err
		}
		for batch := range slices.Chunk(ids, keysPerWrite) {
			if err := t.db.exec(ctx, insertEventKeys, jsonArray(batch)); err != nil {
				return added, err
			}
		}
		added += len(ids)
		err = t.db.exec(ctx, upsertKeysEnd, slices.Max(ids))
		if err != nil || len(ids) < keysPerPass {
			return added, err
		}
	}
}

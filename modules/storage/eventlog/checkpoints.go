package eventlog

import (
	"context"
	"fmt"
	"time"

	"holon/modules/storage"
	"holon/transport/events"
)

const (
	// epochNow changes when the server starts or another one takes over, when the database is replaced by a copy, and when the tables are
	// made or filled anew. pg_restore makes the index after it has loaded all rows, so a log that is half loaded has no epoch.
	epochNow = `extract(epoch FROM pg_postmaster_start_time())::text || '/' ||
		(SELECT oid FROM pg_database WHERE datname = current_database()) || '/' || pg_relation_filenode('events_pkey')`
	selectEpoch = `SELECT ` + epochNow

	// A file keeps its checkpoints in caught_up, which every release has. Their names have a space, so no subscriber has such a name.
	selectCheckpoint = `SELECT coalesce((SELECT event FROM caught_up WHERE subscriber = $1), '')`
	upsertCheckpoint = upsertCaughtUp + ` WHERE $3 <> '' AND caught_up.event <> excluded.event`
	// rewindCheckpoint moves checkpoint $4 to the last receipt before a gap, if the gap has receipts.
	rewindCheckpoint = `UPDATE caught_up
		SET event = coalesce((SELECT event FROM inbox WHERE event <= $1 AND subscriber = $3 AND key <> '' ORDER BY event DESC LIMIT 1), '')
		WHERE subscriber = $4 AND event > $1 AND EXISTS (SELECT 1 FROM inbox WHERE event > $1 AND event < $2 AND subscriber = $3 AND key <> '')`
	voidReceipts = `UPDATE inbox SET replay = $5 || replay WHERE event > $1 AND event < $2 AND subscriber = $3 AND key IN (SELECT value FROM json_each($4))`

	selectSharedCheckpoint = `SELECT coalesce((SELECT event FROM holon_checkpoints WHERE name = $1), '')`
	upsertSharedCheckpoint = `INSERT INTO holon_checkpoints (name, event) SELECT $1::text, $2::text WHERE $3 IN ('', ` + epochNow + `)
		ON CONFLICT (name) DO UPDATE SET event = excluded.event WHERE $3 <> '' AND holon_checkpoints.event <> excluded.event`

	selectHandled = `SELECT DISTINCT event FROM inbox WHERE event > $1 AND subscriber = $2 AND key <> '' ORDER BY event LIMIT $3`
	selectUnknown = `SELECT value FROM json_each($1)
		WHERE value > coalesce((SELECT last FROM forgotten), '') AND NOT EXISTS (SELECT 1 FROM events WHERE id = value)`
)

// fileOverlap is how far before a checkpoint the comparison begins in a file. Its events are handled almost in the order of their ids.
const fileOverlap = 10 * time.Second

// Epoch names the time during which the data has not gone back. A file cannot go back while it is open.
func (l *Log) Epoch(ctx context.Context) (epoch string, err error) {
	if !l.shared {
		return "file", nil
	}
	err = l.queries.Read(ctx, func(ctx context.Context, q *statements) error {
		return q.selectEpoch.QueryRowContext(ctx).Scan(&epoch)
	})
	if err != nil {
		return "", fmt.Errorf("read since when the database server runs: %w", err)
	}
	return epoch, nil
}

// Checkpoint returns an id below those of all events that were committed after a checkpoint was set, or of all events where there is none.
func (l *Log) Checkpoint(ctx context.Context, name string) (after string, err error) {
	err = l.queries.Read(ctx, func(ctx context.Context, q *statements) error {
		return q.selectCheckpoint.QueryRowContext(ctx, name).Scan(&after)
	})
	if err != nil {
		return "", fmt.Errorf("read the checkpoint of %s: %w", name, err)
	}
	var at sequence
	_ = at.after(after) // without an event it stays at the beginning of time
	if !l.shared {
		return bound(time.UnixMilli(at.ms).Add(-fileOverlap)), nil
	}
	return bound(time.UnixMilli(at.ms).Add(-lateEvents)), nil
}

// SetCheckpoint moves a checkpoint to an event, unless the epoch is over. With the epoch "" it only sets one that is not there yet.
func (l *Log) SetCheckpoint(ctx context.Context, name, event, epoch string) error {
	event = min(event, bound(l.now())) // the clock of the event's node may be ahead of the others'
	mark := [2]string{event, epoch}
	if last, _ := l.checkpoints.Load(name); epoch != "" && last == mark {
		return nil // nothing has happened since
	}
	err := l.queries.Write(storage.Freeing(ctx), func(ctx context.Context, q *statements) error {
		_, err := q.upsertCheckpoint.ExecContext(ctx, name, event, epoch)
		return err
	})
	if err != nil {
		return fmt.Errorf("set the checkpoint of %s: %w", name, err)
	}
	l.checkpoints.Store(name, mark)
	return nil
}

// Rewind is called before a subscriber forgets keys. It marks their receipts in the gaps with a replay id that Missed does not count, and
// moves the checkpoint back to the last receipt before them.
func (l *Log) Rewind(ctx context.Context, subscriber, checkpoint, replay string, gaps []events.Gap, keys []string) error {
	defer l.checkpoints.Delete(checkpoint)
	err := l.queries.Write(ctx, func(ctx context.Context, q *statements) error {
		for _, g := range gaps {
			if _, err := q.rewindCheckpoint.ExecContext(ctx, g.After, g.Before, subscriber, checkpoint); err != nil {
				return err
			}
			if _, err := q.voidReceipts.ExecContext(ctx, g.After, g.Before, subscriber, list(keys), replay); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("mark the receipts of keys that %s forgets: %w", subscriber, err)
	}
	return nil
}

// Handled returns up to limit events after one that a subscriber of the module has handled and can forget, oldest first.
func (l *Log) Handled(ctx context.Context, subscriber, after string, limit int) (ids []string, err error) {
	err = l.queries.Read(ctx, func(ctx context.Context, q *statements) (err error) {
		ids, err = all(ctx, q.selectHandled, scanOne[string], after, subscriber, limit)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read what %s has handled: %w", subscriber, err)
	}
	return ids, nil
}

// Unknown returns those of the events that the log does not have, and has not removed for their age either.
func (l *Log) Unknown(ctx context.Context, ids []string) (unknown []string, err error) {
	err = l.queries.Read(ctx, func(ctx context.Context, q *statements) (err error) {
		unknown, err = all(ctx, q.selectUnknown, scanOne[string], list(ids))
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("look for events in the log: %w", err)
	}
	return unknown, nil
}

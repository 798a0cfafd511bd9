package eventlog

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"time"

	"holon/modules/storage/internal/writeflag"
	"holon/transport/events"
)

const (
	insertResumed = `INSERT INTO resumed (after) VALUES ($1) ON CONFLICT DO NOTHING`
	// Of what followed an older start the first may be forgotten by now, and nobody can tell it from what never was.
	deleteResumed = `DELETE FROM resumed WHERE after < (SELECT last FROM forgotten)`
	selectGaps    = `SELECT after, coalesce((SELECT min(id) FROM events WHERE id > after), '` + noEnd + `') FROM resumed
		WHERE after >= coalesce((SELECT last FROM forgotten), '') ORDER BY after DESC LIMIT $1`
	forgetDropped = `DELETE FROM dropped WHERE event <= (SELECT last FROM forgotten) AND event NOT IN (SELECT id FROM events)`
	// $2 is the subscriber between commas.
	selectDelivered = `SELECT id, key FROM events WHERE id > $1 AND instr(',' || subscribers || ',', $2)
		AND id NOT IN (SELECT event FROM deliveries WHERE subscriber = $3)
		AND id NOT IN (SELECT event FROM dropped WHERE subscriber = $3) ORDER BY id LIMIT $4`

	// wasHandled leaves out the receipts of a correction. They have the id of an event whose effect the subscriber may lack.
	wasHandled   = `replay NOT LIKE 'as-is-%'`
	selectLatest = `SELECT coalesce((SELECT event FROM inbox WHERE subscriber = $1 AND ` + wasHandled + ` ORDER BY event DESC LIMIT 1), '')`
	selectHeard  = `SELECT DISTINCT key FROM inbox WHERE event > $1 AND event < $2 AND subscriber = $3 AND key <> '' LIMIT $4`
	deleteHeard  = `DELETE FROM inbox WHERE event > $1 AND event < $2 AND subscriber = $3 AND key IN (SELECT value FROM json_each($4))`
	selectMissed = `SELECT value FROM json_each($1) WHERE value NOT IN (
		SELECT event FROM inbox WHERE event IN (SELECT value FROM json_each($1)) AND subscriber = $2 AND ` + wasHandled + `)`
)

// maxGaps is how many gaps are told: the newest ones.
const maxGaps = 64

// Resume notes after which event the log goes on.
func (l *Log) Resume(ctx context.Context) error {
	if l.shared {
		return nil // it has no start of its own, but checkpoints
	}
	err := l.queries.Write(writeflag.Upkeep.Set(ctx), func(ctx context.Context, q *statements) error {
		for _, old := range []*sql.Stmt{q.deleteResumed, q.forgetDropped} {
			if _, err := old.ExecContext(ctx); err != nil {
				return err
			}
		}
		_, err := q.insertResumed.ExecContext(ctx, l.opened)
		return err
	})
	if err != nil {
		return fmt.Errorf("note where the event log goes on: %w", err)
	}
	return nil
}

// Gaps returns the ranges between the last event before a start and the first after it.
func (l *Log) Gaps(ctx context.Context) (gaps []events.Gap, err error) {
	err = l.queries.Read(ctx, func(ctx context.Context, q *statements) (err error) {
		gaps, err = all(ctx, q.selectGaps, func(r row) (g events.Gap, err error) {
			err = r.Scan(&g.After, &g.Before)
			return g, err
		}, maxGaps)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read where the event log went on: %w", err)
	}
	if l.shared { // db copy has brought the starts along. Other nodes may be filling the last gap, and the checkpoint covers it.
		gaps = slices.DeleteFunc(gaps, func(g events.Gap) bool { return g.Before == noEnd })
	}
	return gaps, nil
}

// Delivered returns deliveries that a subscriber has taken, of events after one and since a time, oldest first.
func (l *Log) Delivered(ctx context.Context, subscriber, after string, since time.Time, limit int) (done []events.Delivery, err error) {
	after = max(after, bound(since))
	err = l.queries.Read(ctx, func(ctx context.Context, q *statements) (err error) {
		done, err = all(ctx, q.selectDelivered, scanReplayed, after, between(subscriber), subscriber, limit)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read what %s has taken: %w", subscriber, err)
	}
	return done, nil
}

// Again delivers events anew, under a replay id. committed is called as by Append.
func (l *Log) Again(ctx context.Context, subscriber, replay string, of []events.Delivery, committed func([]events.Delivery)) error {
	l.keeping.Lock()
	defer l.keeping.Unlock()
	if err := l.deliverAgain(ctx, subscriber, replay, of, committed); err != nil {
		return fmt.Errorf("deliver events to %s again: %w", subscriber, err)
	}
	return nil
}

// Store names a log that several nodes have at once, "" for another.
func (l *Log) Store() string {
	if !l.shared {
		return ""
	}
	return l.store()
}

// Latest returns the newest event that a subscriber of the module has handled, "" for none.
func (l *Log) Latest(ctx context.Context, subscriber string) (event string, err error) {
	err = l.queries.Read(ctx, func(ctx context.Context, q *statements) error {
		return q.selectLatest.QueryRowContext(ctx, subscriber).Scan(&event)
	})
	if err != nil {
		return "", fmt.Errorf("read what %s handled last: %w", subscriber, err)
	}
	return event, nil
}

// Heard returns up to limit keys of events that a subscriber of the module has handled and that lie in the gaps.
func (l *Log) Heard(ctx context.Context, subscriber string, gaps []events.Gap, limit int) (keys []string, err error) {
	err = l.queries.Read(ctx, func(ctx context.Context, q *statements) error {
		keys = nil
		for _, g := range gaps {
			some, err := all(ctx, q.selectHeard, scanOne[string], g.After, g.Before, subscriber, limit-len(keys))
			if err != nil {
				return err
			}
			if keys = append(keys, some...); len(keys) == limit {
				return nil
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read what %s handled in gaps: %w", subscriber, err)
	}
	return keys, nil
}

// Unhear removes the receipts of those events.
func (l *Log) Unhear(ctx context.Context, subscriber string, gaps []events.Gap, keys []string) error {
	err := l.queries.Write(ctx, func(ctx context.Context, q *statements) error {
		for _, g := range gaps {
			if _, err := q.deleteHeard.ExecContext(ctx, g.After, g.Before, subscriber, list(keys)); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("remove receipts of %s: %w", subscriber, err)
	}
	return nil
}

// Missed returns those of the events that a subscriber of the module has not handled.
func (l *Log) Missed(ctx context.Context, subscriber string, ids []string) (missed []string, err error) {
	err = l.queries.Read(ctx, func(ctx context.Context, q *statements) (err error) {
		missed, err = all(ctx, q.selectMissed, scanOne[string], list(ids), subscriber)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read what %s has not handled: %w", subscriber, err)
	}
	return missed, nil
}

package eventlog

import (
	"context"
	"sync"
	"time"
)

// latestReceipts finds the newest event that a subscriber has handled.
//
// The inbox has no index by subscriber, which would slow every handler. So the receipts of a quiet subscriber may lie behind millions of
// others. They are searched for only at the times of nextFullScan, and in between the last result stands. That is safe, because an older
// event only makes the comparison after a restore begin earlier.
type latestReceipts struct {
	// bySubscriber holds a latestReceipt for each name.
	bySubscriber sync.Map
}

type latestReceipt struct {
	event    string
	searchAt time.Time
}

var (
	// selectRecentlyHandled searches the $2 newest receipts.
	selectRecentlyHandled = logSQL.addForBothEngines(`SELECT coalesce(max(CASE WHEN subscriber = $1 AND ` + isNotCorrection + ` THEN event END), ''), count(*)
		FROM (SELECT event, subscriber, replay FROM {inbox} ORDER BY event DESC LIMIT $2) AS newest`)
	// selectReceiptRangeStart returns the event id that begins the range before the id $1. $2 is the size of the range, less one.
	selectReceiptRangeStart = logSQL.addForBothEngines(`SELECT coalesce((SELECT event FROM {inbox} WHERE event < $1 ORDER BY event DESC LIMIT 1 OFFSET $2), '')`)
	// selectLatestHandled searches the events from $2 to $3.
	selectLatestHandled = logSQL.addForBothEngines(`SELECT coalesce((SELECT event FROM {inbox}
		WHERE event BETWEEN $2 AND $3 AND subscriber = $1 AND ` + isNotCorrection + ` ORDER BY event DESC LIMIT 1), '')`)
)

// recentReceipts is how many of the newest receipts each search reads.
const recentReceipts = 256

func (l *latestReceipts) find(ctx context.Context, db *database, subscriber string) (string, error) {
	stored, _ := l.bySubscriber.Load(subscriber)
	last, _ := stored.(latestReceipt)
	var recent string
	var searched int
	err := db.Read(ctx, func(ctx context.Context, q preparedStatements) error {
		return q[selectRecentlyHandled].QueryRowContext(ctx, subscriber, recentReceipts).Scan(&recent, &searched)
	})
	if err != nil {
		return "", err
	}
	if recent != "" || searched < recentReceipts {
		l.bySubscriber.Store(subscriber, latestReceipt{event: recent})
		return recent, nil
	}
	known := last.event
	if last.event, err = queryValueReadOnly[string](ctx, db, selectLatestHandled, subscriber, known, known); err != nil {
		return "", err
	}
	isLost := last.event != known // as after a restore
	if !isLost && time.Now().Before(last.searchAt) {
		return last.event, nil
	}
	began := time.Now()
	if last.event, err = searchReceiptsBackwards(ctx, db, subscriber, last.event); err != nil {
		return "", err
	}
	l.bySubscriber.Store(subscriber, latestReceipt{last.event, nextFullScan(began)})
	return last.event, nil
}

// searchReceiptsBackwards returns a subscriber's newest event, or known if there is no later one. It reads one range of receipts at a time.
func searchReceiptsBackwards(ctx context.Context, db *database, subscriber, known string) (string, error) {
	for upTo := aboveAllIDs; upTo > known; {
		from, err := queryValueReadOnly[string](ctx, db, selectReceiptRangeStart, upTo, rowsPerRange-1)
		if err != nil {
			return "", err
		}
		event, err := queryValueReadOnly[string](ctx, db, selectLatestHandled, subscriber, max(from, known), upTo)
		if err != nil || event != "" {
			return event, err
		}
		upTo = from
	}
	return known, nil
}

package eventlog

import (
	"context"
	"embed"
	"fmt"
	"io/fs"
	"sync"
	"time"

	"holon/modules/storage"
	"holon/transport/events"
)

//go:embed migrations
var embedded embed.FS

// Log is the event log and the inbox of one module. It is safe for concurrent use while its database is open.
type Log struct {
	queries *storage.Queries[*statements]

	// shared says that other nodes write to the log too, because a server keeps it. store tells which one it is.
	shared bool
	store  func() string

	// Those up to the next comment are touched by prepare, while the database opens, and then inside write functions only. Of those
	// one runs at a time, but where the log is shared: there counting guards ids, and the server counts deliveries.
	counting sync.Mutex
	ids      sequence
	last     int64 // id of a delivery

	// Of a shared log: its horizon as of the last heartbeat, and where a count begins.
	horizon horizon
	counted countFloor

	// checkpoints are those that this node has set last, by name, each as its event and epoch.
	checkpoints sync.Map

	// opened is the last event that the file had when it was opened.
	opened string

	// keeping is held by whoever forgets events and by whoever makes new deliveries of old ones, from choosing them on
	// a reader until that is written. It is taken before the write and never inside one.
	keeping sync.Mutex

	// now is the wall clock; only tests have another.
	now func() time.Time
}

// New returns the log of the module whose database db is. It must be called before db is opened.
func New(db *storage.DB) *Log {
	migrations, err := fs.Sub(embedded, "migrations")
	if err != nil {
		panic(err) // only for a path that is not valid, and this one is
	}
	db.Attach("eventlog", migrations)
	l := &Log{now: time.Now, shared: db.Shared(), store: db.StoreID}
	l.queries = storage.BindLoose(db, l.prepare).MayRepeat()
	return l
}

// selectLast asks for the highest ids so far. Those of deliveries that are done are gone and may come again after a
// restart.
const selectLast = `SELECT
	max(coalesce((SELECT max(id) FROM events), ''), coalesce((SELECT last FROM forgotten), '')),
	coalesce((SELECT max(id) FROM deliveries), 0)`

// count has the counters go on from what the file holds. It is done while the database opens and not by the first
// Append: until then the relay may have read deliveries and settled them all, and would take one with a lower id than
// theirs for one that it has seen.
func (l *Log) count(ctx context.Context, q *statements) error {
	var event string
	if err := q.selectLast.QueryRowContext(ctx).Scan(&event, &l.last); err != nil {
		return fmt.Errorf("read the last ids of the event log: %w", err)
	}
	l.ids, l.opened = sequence{}, event
	if event == "" {
		return nil
	}
	if err := l.ids.after(event); err != nil {
		return fmt.Errorf("read the last ids of the event log: %w", err)
	}
	return nil
}

var _ events.Store = (*Log)(nil)

package storage

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	codes "modernc.org/sqlite/lib"

	"holon/modules/storage/internal/sqlitefile"
)

// errExited is the error of the members of a transaction whose last function called runtime.Goexit, which a failed
// assertion does in a test.
var errExited = errors.New("a write function ended its goroutine")

// writer is the one goroutine that writes to a database.
type writer struct {
	queue    *writeQueue
	tx       *transaction
	journal  *checkpointer
	space    *freeSpaceWatcher
	vacuumer *vacuumer
	// transactions counts those that have ended.
	transactions *atomic.Uint64

	// gathered[next:] wait for their turn; members are in the present transaction.
	gathered, members []*request
	next              int
	// careful is how many transactions still get savepoints because one without had to be repeated.
	careful int
	began   time.Time
	ended   bool
	stopped chan struct{} // closed when the queue is closed and all its writes are settled
}

// newWriter sets up the writer's connection after the migrations, and returns a writer whose loop does not run yet.
func (f *file) newWriter(ctx context.Context) (*writer, error) {
	conn, err := f.write.Conn(ctx)
	if err != nil {
		return nil, fmt.Errorf("take the writer's connection: %w", err)
	}
	f.conn = &pinned{Conn: conn}
	// Until now runMigration has turned foreign keys on or off for each migration, and temporary data went to files because migrations sort
	// more than fits into memory. From now on SQLite would create such a file for the savepoints of every large transaction.
	for _, pragma := range []string{"foreign_keys = ON", "temp_store = MEMORY", f.writerCache.Pragma(), "wal_autocheckpoint = " + strconv.Itoa(journalPages)} {
		if _, err := conn.ExecContext(ctx, "PRAGMA "+pragma); err != nil {
			return nil, fmt.Errorf("set up the writer's connection: PRAGMA %s: %w", pragma, err)
		}
	}
	var vacuumMode int
	if err := conn.QueryRowContext(ctx, "PRAGMA auto_vacuum").Scan(&vacuumMode); err != nil {
		return nil, fmt.Errorf("ask whether the file can give space back: %w", err)
	}
	if err := f.space.start(ctx, f.conn, f.file.path); err != nil {
		return nil, err
	}
	tx := &transaction{conn: f.conn, file: f.file, ownership: f.ownership, tail: f.followers.tail, twice: f.twice}
	journal := &checkpointer{file: f.file, conn: f.conn, path: sqlitefile.JournalPath(f.file.path)}
	return &writer{
		queue: &f.queue, tx: tx, journal: journal, space: &f.space, transactions: &f.ended, stopped: make(chan struct{}),
		vacuumer: &vacuumer{tx: tx, journal: journal, space: &f.space, shrinks: vacuumMode == incremental, look: time.NewTimer(spaceLook)},
	}, nil
}

// loop runs transactions until the queue is closed and empty. ctx must not end before.
func (w *writer) loop(ctx context.Context) {
	defer func() {
		if w.ended {
			w.vacuumer.look.Stop()
			close(w.stopped)
			return
		}
		// This goroutine is being ended by the function it ran; another takes over.
		w.conclude(ctx, errExited)
		go w.loop(ctx)
	}()
	for w.gather(ctx) {
		w.queue.standStill()
		w.transact(ctx)
		w.journal.boundJournal(ctx, w.began)
		if near, checked := w.space.watchRoom(ctx, w.began); checked {
			w.journal.moveSooner(ctx, near)
		}
	}
	w.ended = true
}

// gather waits for a request, takes all others that are there, and reports false at the end of the queue. It never
// waits for a second, but lets those that were just settled run first: most come back with their next write, and at
// 16 callers that makes the transactions twice as large.
func (w *writer) gather(ctx context.Context) bool {
	if w.next < len(w.gathered) {
		return true
	}
	runtime.Gosched()
	first, ok := w.await(ctx)
	if !ok {
		return false
	}
	w.gathered, w.next = append(w.gathered[:0], first), 0
	for len(w.gathered) < w.queue.batch {
		select {
		case r, ok := <-w.queue.requests:
			if !ok {
				return true
			}
			w.add(r)
		default:
			return true
		}
	}
	return true
}

// add gathers a request: last, or if it is early, behind the other early ones.
func (w *writer) add(r *request) {
	at := len(w.gathered)
	for r.early && at > 0 && !w.gathered[at-1].early {
		at--
	}
	w.gathered = slices.Insert(w.gathered, at, r)
}

// await returns the next request, and reports false at the end of the queue. It looks after the file meanwhile.
func (w *writer) await(ctx context.Context) (*request, bool) {
	for {
		select {
		case r, ok := <-w.queue.requests:
			w.vacuumer.idle = false
			return r, ok
		case <-w.vacuumer.look.C:
			w.vacuumer.giveBack(ctx)
		}
	}
}

// transact runs the gathered requests in one transaction. Those it did not come to, because the transaction was lost
// before, are left for the next.
func (w *writer) transact(ctx context.Context) {
	r := w.enrol()
	if r == nil {
		return
	}
	// A single member is undone with the whole transaction and needs no savepoint.
	alone := w.next == len(w.gathered)
	bold := !alone && w.mayRepeat(r)
	w.began = time.Now()
	fatal := w.tx.beginChecked(ctx)
	if fatal != nil {
		for w.enrol() != nil { // what keeps one from beginning keeps all
		}
	}
	for fatal == nil && r != nil {
		r.err, fatal = w.tx.member(ctx, r, alone || bold)
		if bold && r.err != nil && fatal == nil {
			bold, w.careful = false, carefulFor
			fatal = w.repeat(ctx)
		}
		if fatal == nil {
			r = w.enrol()
		}
	}
	w.conclude(ctx, fatal)
}

// carefulFor is how many transactions get savepoints after one member had failed where there were none.
const carefulFor = 64

// mayRepeat reports whether a transaction can do without savepoints, for which the database copies each page that a write changes: when one
// member fails, all are undone and run again. first is the one that is a member already.
func (w *writer) mayRepeat(first *request) bool {
	if w.careful > 0 {
		w.careful--
		return false
	}
	return !w.tx.twice && first.repeats && !slices.ContainsFunc(w.gathered[w.next:], func(r *request) bool { return !r.repeats })
}

// repeat undoes what the members have written and runs them again, each with a savepoint.
func (w *writer) repeat(ctx context.Context) (fatal error) {
	w.tx.rollback(ctx)
	fatal = w.tx.begin(ctx)
	for i := 0; fatal == nil && i < len(w.members); i++ {
		r := w.members[i]
		r.again()
		r.err, fatal = w.tx.member(ctx, r, false)
	}
	return fatal
}

// beginChecked is begin, but fails if the file is damaged or another node has taken over the module.
func (t *transaction) beginChecked(ctx context.Context) error {
	if err := t.file.corrupt.Load(); err != nil {
		return *err
	}
	if err := t.ownership.confirm(ctx); err != nil {
		return err
	}
	err := t.begin(ctx)
	if sqlitefile.Code(err)&0xff == codes.SQLITE_BUSY {
		return t.file.busy(err)
	}
	return err
}

// enrol makes the next request whose caller still waits a member, and returns nil when there is none.
func (w *writer) enrol() *request {
	for w.next < len(w.gathered) {
		r := w.gathered[w.next]
		w.gathered[w.next] = nil
		w.next++
		if r.claim() {
			w.members = append(w.members, r)
			return r
		}
	}
	return nil
}

// conclude ends the transaction and tells its members. With a fatal error, or when no member succeeded, it is rolled
// back; members without an error of their own share the error of the transaction.
func (w *writer) conclude(ctx context.Context, fatal error) {
	good := 0
	for _, r := range w.members {
		if r.err == nil {
			good++
		}
	}
	m, err := w.queue.metrics, fatal
	if err == nil && good > 0 {
		err = w.tx.commit(ctx)
	} else {
		w.tx.rollback(ctx)
	}
	w.transactions.Add(1)
	if err == nil {
		// This process may have stood still meanwhile. What was written or found then is of no use to anybody.
		if err = w.tx.ownership.confirm(ctx); err != nil {
			for _, r := range w.members {
				r.err = err
			}
		}
	}
	switch {
	case err != nil:
		m.lost.Add(float64(good))
	case good > 0:
		w.space.hasRoom()
		m.commits.Inc()
		m.committed.Add(float64(good))
	}
	m.failed.Add(float64(len(w.members) - good))
	m.batch.Observe(float64(len(w.members)))
	m.commit.Observe(time.Since(w.began).Seconds())
	for i, r := range w.members {
		if r.err == nil {
			r.err = err
		}
		r.committed()
		r.begun = w.began
		w.members[i] = nil
		r.settle()
	}
	w.members = w.members[:0]
}

// pause asks a writer to stand still between two transactions.
type pause struct {
	begun chan struct{} // closed by the writer when it stands still
	over  chan struct{} // closed by whoever asked when the writer may go on
}

func newPause() *pause { return &pause{begun: make(chan struct{}), over: make(chan struct{})} }

// askPause asks the writer to stand still before its next transaction, and reports false when another has asked
// already. The caller is inside the gate and calls endPause, whether or not the writer stands still by then.
func (q *writeQueue) askPause(p *pause) bool {
	if !q.pause.CompareAndSwap(nil, p) {
		return false
	}
	// A writer without work is woken by a request that it has nothing to do for. With a full queue it is not without.
	nudge := &request{}
	nudge.state.Store(abandoned)
	select {
	case q.requests <- nudge:
	default:
	}
	return true
}

func (q *writeQueue) endPause(p *pause) {
	q.pause.Store(nil) // first, so that the writer does not meet the same pause again
	close(p.over)
}

// standStill is called by the writer between its transactions. It costs one load when nobody asks.
func (q *writeQueue) standStill() {
	if p := q.pause.Load(); p != nil {
		close(p.begun)
		<-p.over
	}
}

package storage

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync/atomic"
	"time"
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

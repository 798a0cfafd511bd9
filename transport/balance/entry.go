package balance

import (
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/go-kit/kit/endpoint"
)

// Entry is an instance in a set, with what is known of it. Its fields are guarded by the set's lock.
type Entry struct {
	set      *Set
	instance Instance
	endpoint endpoint.Endpoint
	closer   io.Closer
	// version never changes, and is read without the lock.
	version string

	inFlight int
	// calls are those that tell how the instance does, failed those of them that failed, since the entry was made.
	calls, failed uint64
	// failures are those in a row; ejections how often it was ejected without working in between.
	failures, ejections int
	// breaks are the rounds of calls that broke since the instance last answered: see blames.
	breaks int
	// until is when an ejected instance may be tried by a call that may be repeated, zero for one that is not ejected; anyway
	// is when any call may. probing says that it is being tried, and probed since when.
	until, anyway, probed time.Time
	probing               bool
	gone                  bool
	// away is nil where nobody tries whether the instance can be reached.
	away *atomic.Bool
	// rank is read once for each pick. away changes without the lock, and a pick that read it for each rank could miss the entry.
	rank int
}

// Away reports whether the instance cannot be reached, as far as somebody knows.
func (e *Entry) Away() bool { return e.away != nil && e.away.Load() }

// Instance returns where the entry is.
func (e *Entry) Instance() Instance {
	e.set.mu.Lock()
	defer e.set.mu.Unlock()
	return e.instance
}

// Endpoint returns what calls the instance.
func (e *Entry) Endpoint() endpoint.Endpoint { return e.endpoint }

// Outcome is what a call tells of its instance.
type Outcome int

// The outcomes. An instance that refuses a request for a good reason works; a caller that goes away tells nothing.
const (
	Worked Outcome = iota
	Failed
	Unknown
	// Erred is an error of the application. It counts against the version, but the instance works.
	Erred
	// Late is a timeout too short to be held against the instance. The other versions have the same, so it counts against the version.
	Late
	// Broken is a connection that broke before the response was whole. The instance has failed, and perhaps its version.
	Broken
	// Unreached is a call that found no way to the instance. The instance has failed, its version has not.
	Unreached
)

// Works says in the middle of a call that the instance works: a call may last for hours.
func (e *Entry) Works() {
	e.set.mu.Lock()
	defer e.set.mu.Unlock()
	e.well()
}

// well forgets what was held against the instance. The caller holds the set's lock.
func (e *Entry) well() {
	if !e.until.IsZero() {
		e.set.changed.Send() // one more to choose from
	}
	e.admit()
	e.failures, e.ejections, e.probing = 0, 0, false
}

// admit ends an ejection. The caller holds the set's lock.
func (e *Entry) admit() {
	if !e.until.IsZero() && !e.gone {
		e.set.params.Group.ejected.Add(-1)
	}
	e.until = time.Time{}
}

// Done ends a call that Pick began.
func (e *Entry) Done(o Outcome) { e.end(o, false) }

// end ends a call. With spare it does not eject the last instance of a version: a guard judges the version, and needs calls for that.
func (e *Entry) end(o Outcome, spare bool) {
	s := e.set
	s.mu.Lock()
	e.inFlight--
	var ejected time.Duration
	switch o {
	case Worked, Erred:
		e.calls++
		e.well()
	case Failed, Broken, Unreached:
		e.calls++
		e.failed++
		e.failures++
		spared := spare && e.lastOfVersion()
		switch {
		case spared && e.probing: // calls from before the ejection must not end it: the next one would last twice as long
			e.admit()
		case !spared && (e.probing || e.until.IsZero() && e.failures >= failuresInARow && s.mayEject()):
			ejected = s.eject(e)
		}
		e.probing = false
	case Unknown, Late:
		e.probing = false
	}
	in, gone := e.instance, e.gone
	s.mu.Unlock()
	if ejected > 0 && !gone && s.params.Ejected != nil {
		s.params.Ejected(in, ejected)
	}
}

// mayProbe reports whether a call may try the ejected instance. The caller holds mu.
func (e *Entry) mayProbe(now time.Time, repeatable bool) bool {
	if e.until.IsZero() || e.probing && now.Sub(e.probed) < longestProbe || e.Away() {
		return false
	}
	return repeatable && !now.Before(e.until) || !now.Before(e.anyway)
}

func rank(e *Entry) int {
	switch {
	case e.Away():
		return rankUnreachable
	case !e.until.IsZero():
		return rankEjected
	case e.instance.Draining:
		return rankDraining
	default:
		return rankReady
	}
}

// lastOfVersion reports whether no other instance of the entry's version is ready. The caller holds the set's lock.
func (e *Entry) lastOfVersion() bool {
	return !slices.ContainsFunc(e.set.entries, func(o *Entry) bool { return o != e && o.version == e.version && rank(o) == rankReady })
}

// breaksOfOneDeath is how many rounds of broken connections an instance that dies may cause before it refuses new ones.
const breaksOfOneDeath = 3

// blames reports whether an outcome counts against the instance's version. A handler that panics breaks its connection. So does an
// instance that dies, for all its calls at once: calls that break together count as one, until that has happened more than
// breaksOfOneDeath times in a row. Before is the entry's breaks when the call began.
func (e *Entry) blames(o Outcome, before int) bool {
	e.set.mu.Lock()
	defer e.set.mu.Unlock()
	switch o {
	case Worked, Failed, Erred:
		e.breaks = 0
		return o != Worked
	case Broken:
		if before >= e.breaks {
			e.breaks++
			return true
		}
		return e.breaks > breaksOfOneDeath
	case Unreached:
		e.breaks = 1
	case Late:
		return true
	case Unknown:
	}
	return false
}

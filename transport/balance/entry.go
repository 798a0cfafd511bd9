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
	calls, failedCalls uint64
	// consecutiveFailures are those in a row; ejections how often it was ejected without working in between.
	consecutiveFailures, ejections int
	// breaks are the rounds of calls that broke since the instance last answered: see blames.
	breaks int
	// ejectedUntil is when an ejected instance may be tried by a call that may be repeated, zero for one that is not ejected; anyway
	// is when any call may. probing says that it is being tried, and probed since when.
	ejectedUntil, anyProbeAt, probeStarted time.Time
	probing                                bool
	removed                                bool
	// unreachable is nil where nobody tries whether the instance can be reached.
	unreachable *atomic.Bool
	// rank is read once for each pick. away changes without the lock, and a pick that read it for each rank could miss the entry.
	rank int
}

// Unreachable reports whether the instance cannot be reached, as far as somebody knows.
func (e *Entry) Unreachable() bool { return e.unreachable != nil && e.unreachable.Load() }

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

// MarkHealthy says in the middle of a call that the instance works: a call may last for hours.
func (e *Entry) MarkHealthy() {
	e.set.mu.Lock()
	defer e.set.mu.Unlock()
	e.markHealthyLocked()
}

// markHealthyLocked forgets what was held against the instance. The caller holds the set's lock.
func (e *Entry) markHealthyLocked() {
	if !e.ejectedUntil.IsZero() {
		e.set.changed.Send() // one more to choose from
	}
	e.endEjection()
	e.consecutiveFailures, e.ejections, e.probing = 0, 0, false
}

// endEjection ends an ejection. The caller holds the set's lock.
func (e *Entry) endEjection() {
	if !e.ejectedUntil.IsZero() && !e.removed {
		e.set.params.Group.ejected.Add(-1)
	}
	e.ejectedUntil = time.Time{}
}

// Done ends a call that Pick began.
func (e *Entry) Done(o Outcome) { e.end(o, false) }

// end ends a call. With spare it does not eject the last instance of a version: a guard judges the version, and needs calls for that.
func (e *Entry) end(o Outcome, spareLast bool) {
	s := e.set
	s.mu.Lock()
	e.inFlight--
	var ejected time.Duration
	switch o {
	case Worked, Erred:
		e.calls++
		e.markHealthyLocked()
	case Failed, Broken, Unreached:
		e.calls++
		e.failedCalls++
		e.consecutiveFailures++
		spared := spareLast && e.isLastOfVersion()
		switch {
		case spared && e.probing: // calls from before the ejection must not end it: the next one would last twice as long
			e.endEjection()
		case !spared && (e.probing || e.ejectedUntil.IsZero() && e.consecutiveFailures >= failuresToEject && s.mayEject()):
			ejected = s.eject(e)
		}
		e.probing = false
	case Unknown, Late:
		e.probing = false
	}
	in, gone := e.instance, e.removed
	s.mu.Unlock()
	if ejected > 0 && !gone && s.params.Ejected != nil {
		s.params.Ejected(in, ejected)
	}
}

// mayProbe reports whether a call may try the ejected instance. The caller holds mu.
func (e *Entry) mayProbe(now time.Time, repeatable bool) bool {
	if e.ejectedUntil.IsZero() || e.probing && now.Sub(e.probeStarted) < maxProbeDuration || e.Unreachable() {
		return false
	}
	return repeatable && !now.Before(e.ejectedUntil) || !now.Before(e.anyProbeAt)
}

func currentRank(e *Entry) int {
	switch {
	case e.Unreachable():
		return rankUnreachable
	case !e.ejectedUntil.IsZero():
		return rankEjected
	case e.instance.Draining:
		return rankDraining
	default:
		return rankReady
	}
}

// isLastOfVersion reports whether no other instance of the entry's version is ready. The caller holds the set's lock.
func (e *Entry) isLastOfVersion() bool {
	return !slices.ContainsFunc(e.set.entries, func(o *Entry) bool { return o != e && o.version == e.version && currentRank(o) == rankReady })
}

// maxBreaksPerCrash is how many rounds of broken connections an instance that dies may cause before it refuses new ones.
const maxBreaksPerCrash = 3

// blamesVersion reports whether an outcome counts against the instance's version. A handler that panics breaks its connection. So does an
// instance that dies, for all its calls at once: calls that break together count as one, until that has happened more than
// maxBreaksPerCrash times in a row. Before is the entry's breaks when the call began.
func (e *Entry) blamesVersion(o Outcome, breaksAtStart int) bool {
	e.set.mu.Lock()
	defer e.set.mu.Unlock()
	switch o {
	case Worked, Failed, Erred:
		e.breaks = 0
		return o != Worked
	case Broken:
		if breaksAtStart >= e.breaks {
			e.breaks++
			return true
		}
		return e.breaks > maxBreaksPerCrash
	case Unreached:
		e.breaks = 1
	case Late:
		return true
	case Unknown:
	}
	return false
}

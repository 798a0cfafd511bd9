package balance

import (
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/go-kit/kit/endpoint"
)

// Entry is an instance in a Set, with its load and its failures. The set's lock guards its fields.
type Entry struct {
	set      *Set
	instance Instance
	endpoint endpoint.Endpoint
	closer   io.Closer
	// version is the version of the software that the instance runs. It never changes, so it is read without the lock.
	version string

	inFlight int
	// calls counts the finished calls, except canceled calls and short timeouts (the outcomes Unknown and Late). failedCalls counts
	// the failures among them.
	calls, failedCalls uint64
	// consecutiveFailures counts the failures since the last success or ejection. ejections counts the ejections since the last
	// success.
	consecutiveFailures, ejections int
	// breaks counts how often connections to the instance have broken since it last responded. Connections that break together count
	// once.
	breaks int
	// These fields control the probes of an ejected instance. A probe is a real call that tests whether the instance works again. From
	// ejectedUntil on, a call that is safe to retry may be the probe, and from anyProbeAt on, any call. ejectedUntil is zero if the
	// instance is not ejected. probing is true while the probe that began at probeStarted runs.
	ejectedUntil, anyProbeAt, probeStarted time.Time
	probing                                bool
	removed                                bool
	// unreachable is true while health checks outside this package cannot reach the instance. The pointer comes from Params.Away, and
	// may be nil.
	unreachable *atomic.Bool
	// rank says how healthy the instance is, such as rankReady or rankDraining. It is computed once each time the set picks an
	// instance. Otherwise the pick could miss this entry, because the field unreachable changes without the lock.
	rank int
}

// Unreachable reports whether health checks outside this package cannot reach the instance. Params.Away supplies their result.
func (e *Entry) Unreachable() bool { return e.unreachable != nil && e.unreachable.Load() }

// Instance returns the entry's ID, address and state.
func (e *Entry) Instance() Instance {
	e.set.mu.Lock()
	defer e.set.mu.Unlock()
	return e.instance
}

// Endpoint returns the endpoint that Params.Factory created for the instance.
func (e *Entry) Endpoint() endpoint.Endpoint { return e.endpoint }

// Outcome says how a call ended. Outcomes decide whether a failing instance is ejected, and whether a failing canary version loses its
// traffic.
type Outcome int

// These are the ways in which a call can end. Worked is a success, or a rejection for a valid reason. Failed is a failure of both the
// instance and the software version that it runs. Unknown is not counted at all; an example is a call that the caller cancels.
const (
	Worked Outcome = iota
	Failed
	Unknown
	// Erred means that the instance responded with an application error. The instance counts as healthy, but the call counts as a
	// failure of its software version.
	Erred
	// Late means that the call timed out, but its timeout was too short to blame the instance. The call still counts as a failure of
	// the instance's software version, because all versions get the same timeouts.
	Late
	// Broken means that the connection broke before the response was complete. It is a failure of the instance, and may also count as
	// a failure of its software version.
	Broken
	// Unreached means that the call could not connect. It is a failure of the instance, but not of the software version that the
	// instance runs.
	Unreached
)

// MarkHealthy records that the instance works, without ending the call. Use it for calls that may last for hours.
func (e *Entry) MarkHealthy() {
	e.set.mu.Lock()
	defer e.set.mu.Unlock()
	e.markHealthyLocked()
}

// markHealthyLocked clears the instance's failures and ends its ejection. The caller holds the set's lock.
func (e *Entry) markHealthyLocked() {
	if !e.ejectedUntil.IsZero() {
		e.set.changed.Send() // waiting calls can now pick this instance
	}
	e.endEjection()
	e.consecutiveFailures, e.ejections, e.probing = 0, 0, false
}

// endEjection lets an instance that was ejected for failing receive calls again. It also updates the number of ejected instances in
// the set's Group. The caller holds the set's lock.
func (e *Entry) endEjection() {
	if !e.ejectedUntil.IsZero() && !e.removed {
		e.set.params.Group.ejected.Add(-1)
	}
	e.ejectedUntil = time.Time{}
}

// Done ends a call that one of the Pick methods has begun, and records its outcome. Call it exactly once.
func (e *Entry) Done(outcome Outcome) { e.endCall(outcome, false) }

// endCall records the outcome of a call, and ejects the instance if it keeps failing.
//
// If keepLastOfVersion is true, the instance is not ejected while no other instance of its version is ready. A Guard needs further
// calls to that version to see whether it fails more often than the others.
func (e *Entry) endCall(outcome Outcome, keepLastOfVersion bool) {
	s := e.set
	s.mu.Lock()
	e.inFlight--
	var ejectionTime time.Duration
	switch outcome {
	case Worked, Erred:
		e.calls++
		e.markHealthyLocked()
	case Failed, Broken, Unreached:
		e.calls++
		e.failedCalls++
		e.consecutiveFailures++
		spared := keepLastOfVersion && e.isLastReadyOfVersion()
		switch {
		case spared && e.probing: // only a probe ends the ejection: if an older call did, the next ejection would last twice as long
			e.endEjection()
		case !spared && (e.probing || e.ejectedUntil.IsZero() && e.consecutiveFailures >= failuresToEject && s.mayEject()):
			ejectionTime = s.eject(e)
		}
		e.probing = false
	case Unknown, Late:
		e.probing = false
	}
	in, removed := e.instance, e.removed
	s.mu.Unlock()
	if ejectionTime > 0 && !removed && s.params.Ejected != nil {
		s.params.Ejected(in, ejectionTime)
	}
}

// mayReceiveTestCall reports whether a call may be sent to this ejected instance now, to test whether it works again. It is false for an
// instance that is not ejected. The caller holds the set's lock.
func (e *Entry) mayReceiveTestCall(now time.Time, repeatable bool) bool {
	if e.ejectedUntil.IsZero() || e.probing && now.Sub(e.probeStarted) < maxProbeDuration || e.Unreachable() {
		return false
	}
	return repeatable && !now.Before(e.ejectedUntil) || !now.Before(e.anyProbeAt)
}

// healthRank classifies the instance as ready, draining, ejected or unreachable. Lower ranks are picked first. The caller holds the
// set's lock.
func healthRank(e *Entry) int {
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

// isLastReadyOfVersion reports whether no other instance of the entry's version is ready. The caller holds the set's lock.
func (e *Entry) isLastReadyOfVersion() bool {
	return !slices.ContainsFunc(e.set.entries, func(o *Entry) bool { return o != e && o.version == e.version && healthRank(o) == rankReady })
}

// maxBreaksPerCrash is how many times in a row a crashing instance may break its connections before it refuses new ones. Further
// breaks are all blamed on the instance's software version.
const maxBreaksPerCrash = 3

// countsAgainstVersion reports whether an outcome counts against the instance's version. breaksAtStart is the value of e.breaks when
// the call began.
//
// A broken connection is ambiguous. A handler that panics breaks its own connection, but a crashing instance breaks all of its
// connections at once. Calls that break together therefore count as one failure, until that has happened more than maxBreaksPerCrash
// times in a row.
func (e *Entry) countsAgainstVersion(outcome Outcome, breaksAtStart int) bool {
	e.set.mu.Lock()
	defer e.set.mu.Unlock()
	switch outcome {
	case Worked, Failed, Erred:
		e.breaks = 0
		return outcome != Worked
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

package chaos

import (
	"cmp"
	"iter"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// The pause between two injected outages is random, from minPause to twice that. Each outage is extended by a random time of up to
	// maxExtraDuration.
	minPause         = 500 * time.Millisecond
	maxExtraDuration = time.Second
	// A delay fault adds a round-trip time from minDelay to maxDelay.
	minDelay, maxDelay = 20 * time.Millisecond, 200 * time.Millisecond
)

// minDurationByKind is the shortest duration of each kind of injected outage. Killing a node, freezing it or cutting its network must
// last until calls time out, to show which routes fail. Calls time out after 4 s if the node is gone, and after 10 s if it is silent.
// Restarts and delays are shorter, because they should fail no request.
var minDurationByKind = map[string]time.Duration{restartFault: time.Second, killFault: 5 * time.Second, freezeFault: 11 * time.Second, cutFault: 11 * time.Second, delayFault: 2 * time.Second}

// scheduledFault is a temporary fault to inject, with its duration and the pause before it.
type scheduledFault struct {
	fault
	pauseBefore, duration time.Duration
	// rtt is the added round-trip time, if the fault is a delay.
	rtt time.Duration
}

// scheduleOutages returns the outages to inject, in order. If testDuration is 0, the sequence is endless. The schedule ignores the
// time that nodes take to recover, so it is the same on a slow machine. It ends with a pause, in which requests can reveal damage from
// the last outage.
func scheduleOutages(seed uint64, outages []fault, testDuration time.Duration) iter.Seq[scheduledFault] {
	return func(yield func(scheduledFault) bool) {
		random := rand.New(rand.NewPCG(seed, 0))
		between := func(least, most time.Duration) time.Duration {
			return (least + time.Duration(random.Int64N(int64(most-least)))).Round(time.Millisecond)
		}
		remaining, first := testDuration-pauseAfterLastOutage(testDuration), true
		for len(outages) > 0 {
			for _, f := range shuffleFaults(random, outages) {
				s := scheduledFault{fault: f, pauseBefore: between(minPause, 2*minPause), duration: minDurationByKind[f.kind] + between(0, maxExtraDuration), rtt: between(minDelay, maxDelay)}
				if testDuration > 0 {
					if first { // even the shortest run has a fault
						s.pauseBefore = min(s.pauseBefore, remaining/3)
					} else if remaining < s.pauseBefore+s.duration {
						return
					}
					s.duration = min(s.duration, remaining-s.pauseBefore)
					remaining, first = remaining-s.pauseBefore-s.duration, false
				}
				if !yield(s) {
					return
				}
			}
		}
	}
}

// pauseAfterLastOutage returns the minimum time between the last injected outage and the end of the test.
func pauseAfterLastOutage(testDuration time.Duration) time.Duration {
	return min(2*minPause, testDuration/4)
}

// shuffleFaults returns the outages in a random order, except that all node kills and one outage of each other kind come first. These
// reveal the most, and a short test may end before it has injected every outage.
func shuffleFaults(random *rand.Rand, outages []fault) []fault {
	shuffled := slices.SortedFunc(slices.Values(outages), func(a, b fault) int { return cmp.Compare(a.String(), b.String()) })
	random.Shuffle(len(shuffled), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
	rank, countByKind := make(map[fault]int), make(map[string]int)
	for _, f := range shuffled {
		if rank[f] = countByKind[f.kind]; f.kind != killFault {
			countByKind[f.kind]++
		}
	}
	slices.SortStableFunc(shuffled, func(a, b fault) int { return rank[a] - rank[b] })
	return shuffled
}

// testDurationForFaults returns how long a test must last to inject each of these faults once.
func testDurationForFaults(faults []fault) time.Duration {
	total := 2 * minPause
	for _, f := range faults {
		if !f.isInjectedByMiddleware() {
			total += 2*minPause + minDurationByKind[f.kind] + maxExtraDuration
		}
	}
	return total
}

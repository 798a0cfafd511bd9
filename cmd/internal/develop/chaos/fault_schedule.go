package chaos

import (
	"cmp"
	"iter"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// A calm lasts from minCalm to twice that. A fault lasts up to spread longer than its kind says.
	minCalm = 500 * time.Millisecond
	spread  = time.Second
	// A delay adds a round-trip time between these.
	minDelay, maxDelay = 20 * time.Millisecond, 200 * time.Millisecond
)

// lasts is how long each kind of fault lasts at least. A call waits 4 s for a node that is gone, and 10 s for the reply of one that is silent.
// Only a longer outage shows which routes fail. A restarted node starts at once, so that no request has to fail.
var lasts = map[string]time.Duration{restart: time.Second, kill: 5 * time.Second, freeze: 11 * time.Second, cut: 11 * time.Second, delay: 2 * time.Second}

// step is a calm and the fault after it.
type step struct {
	fault
	calm, lasts time.Duration
	// rtt is that of a delay.
	rtt time.Duration
}

// plan returns the steps of a run that lasts total, or endless steps for 0. The time that nodes take to recover does not count, so that
// the steps are the same on a slow machine. The run ends with a calm, in which the load meets what the last fault has left.
func plan(seed uint64, outages []fault, total time.Duration) iter.Seq[step] {
	return func(yield func(step) bool) {
		dice := rand.New(rand.NewPCG(seed, 0))
		between := func(least, most time.Duration) time.Duration {
			return (least + time.Duration(dice.Int64N(int64(most-least)))).Round(time.Millisecond)
		}
		left, first := total-lastCalm(total), true
		for len(outages) > 0 {
			for _, f := range deal(dice, outages) {
				s := step{fault: f, calm: between(minCalm, 2*minCalm), lasts: lasts[f.kind] + between(0, spread), rtt: between(minDelay, maxDelay)}
				if total > 0 {
					if first { // even the shortest run has a fault
						s.calm = min(s.calm, left/3)
					} else if left < s.calm+s.lasts {
						return
					}
					s.lasts = min(s.lasts, left-s.calm)
					left, first = left-s.calm-s.lasts, false
				}
				if !yield(s) {
					return
				}
			}
		}
	}
}

func lastCalm(total time.Duration) time.Duration { return min(2*minCalm, total/4) }

// deal shuffles the faults. The kill of each node and one fault of each other kind come first, because they show the most in a short run.
func deal(dice *rand.Rand, outages []fault) []fault {
	deck := slices.SortedFunc(slices.Values(outages), func(a, b fault) int { return cmp.Compare(a.String(), b.String()) })
	dice.Shuffle(len(deck), func(i, j int) { deck[i], deck[j] = deck[j], deck[i] })
	rank, dealt := make(map[fault]int), make(map[string]int)
	for _, f := range deck {
		if rank[f] = dealt[f.kind]; f.kind != kill {
			dealt[f.kind]++
		}
	}
	slices.SortStableFunc(deck, func(a, b fault) int { return rank[a] - rank[b] })
	return deck
}

// timeFor returns a length of a run in which each of these faults happens.
func timeFor(faults []fault) time.Duration {
	total := 2 * minCalm
	for _, f := range faults {
		if !f.isInside() {
			total += 2*minCalm + lasts[f.kind] + spread
		}
	}
	return total
}

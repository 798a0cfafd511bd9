package balance

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// The test of a guard. Requests are sorted into blocks in the order in which they begin. Within a block, each request's version is
// drawn with the same weights. So if two versions are equal, chance alone decides which of them gets the block's failures, whenever
// those happen and whatever causes them. The evidence of a block is the log of the likelihood ratio of the split that was seen
// (Fisher's noncentral against the central hypergeometric distribution), and the evidence of blocks adds up. A guard looks for the
// stretch of blocks with the most evidence (Page's CUSUM), so what came before that stretch does not count.
const (
	// falseAlarmRate is the chance of a wrong pull that the test spends in each alarmPeriod: see doubt.
	falseAlarmRate = 1e-5
	alarmPeriod    = 24 * time.Hour
	// minFailures and minRateDifference are the floor: a version needs so many failures, and a failure rate so far above the other's.
	minFailures       = 10
	minRateDifference = 0.05

	// A block has about minShareRequests requests of its smallest version, and minBlockSize requests or more.
	minShareRequests = 4
	minBlockSize     = 16
	// A result is judged with the blocks that are up to nearBlocks from its own. A guard has maxBlocks for results that come late.
	nearBlocks = 128
	maxBlocks  = 4096
)

// failureCounter counts the failures of about the last alarmPeriod. Each failure is one more occasion for a wrong pull, so they share
// falseAlarmRate among them. That keeps wrong pulls rare at any rate of requests, and a quiet service needs less evidence.
type failureCounter struct {
	failures  float64
	updatedAt time.Time
}

func (c *failureCounter) add(now time.Time) {
	c.failures, c.updatedAt = 1+c.failures*math.Exp(-now.Sub(c.updatedAt).Seconds()/alarmPeriod.Seconds()), now
}

// evidenceThreshold returns how much evidence a pull needs. Equal versions reach evidence x with a chance of exp(-x) at most.
func (c *failureCounter) evidenceThreshold() float64 {
	return math.Log(max(c.failures, minFailures) / falseAlarmRate)
}

// oddsRatios are how much worse the test supposes a version to be. Each is tested by itself.
var oddsRatios = [...]float64{4, 16, 256}

// comparison is the requests of a suspect and of another version.
type comparison struct{ suspect, other requestCounts }

func (c *comparison) add(o comparison) {
	c.suspect.add(o.suspect)
	c.other.add(o.other)
}

// differs reports whether the suspect's failure rate is minRateDifference above the other's.
func (c comparison) differs() bool {
	return c.suspect.begun > 0 && c.other.begun > 0 && c.suspect.minFailureRate()-c.other.maxFailureRate() >= minRateDifference
}

// blockEvidence is the comparison of one block, with the evidence against the suspect for each of oddsRatios.
type blockEvidence struct {
	comparison

	evidence [len(oddsRatios)]float64
}

// requestCounts counts requests. Those that have neither worked nor failed are still running, or told nothing.
type requestCounts struct{ begun, worked, failed int }

func (c *requestCounts) add(o requestCounts) {
	c.begun, c.worked, c.failed = c.begun+o.begun, c.worked+o.worked, c.failed+o.failed
}

// minFailureRate and most bound the failure rate: a request without a result may have gone either way.
func (c requestCounts) minFailureRate() float64 { return float64(c.failed) / float64(c.begun) }
func (c requestCounts) maxFailureRate() float64 { return float64(c.begun-c.worked) / float64(c.begun) }

func (c requestCounts) results() int { return c.worked + c.failed }

// block is requests whose version was drawn with the same weights. Its guard's lock protects it.
type block struct {
	// number counts the blocks of the guard.
	number int
	shares []Share
	// capacityLeft is how many more requests it takes, failed how many of its requests have failed.
	capacityLeft, failed int
	countsByEntry        map[*Entry]*requestCounts
	// evidenceCache caches the evidence for a suspect and another version, until a tally changes.
	evidenceCache map[[2]string]blockEvidence
}

func newBlock(number int, shares []Share) *block {
	sum, smallest := 0, math.MaxInt
	for _, s := range shares {
		sum, smallest = sum+s.Weight, min(smallest, s.Weight)
	}
	return &block{number: number, shares: slices.Clone(shares), capacityLeft: max(minShareRequests*sum/smallest, minBlockSize),
		countsByEntry: make(map[*Entry]*requestCounts), evidenceCache: make(map[[2]string]blockEvidence)}
}

// count changes the tally of an instance.
func (b *block) count(e *Entry, change requestCounts) {
	if b.countsByEntry[e] == nil {
		b.countsByEntry[e] = new(requestCounts)
	}
	b.countsByEntry[e].add(change)
	b.capacityLeft, b.failed = b.capacityLeft-change.begun, b.failed+change.failed
	clear(b.evidenceCache)
}

func (b *block) versionCounts(version string) (sum requestCounts) {
	for e, t := range b.countsByEntry {
		if e.version == version {
			sum.add(*t)
		}
	}
	return sum
}

// evidence returns the evidence that suspect fails more than other. A request without a result counts in the suspect's favour on both
// sides. Else a version that fails fast would look worse than one that hangs.
func (b *block) evidence(suspect, other string) blockEvidence {
	pair := [2]string{suspect, other}
	w, known := b.evidenceCache[pair]
	if !known {
		s, o := b.versionCounts(suspect), b.versionCounts(other)
		w.suspect, w.other = s, o
		for i, ratio := range oddsRatios {
			w.evidence[i] = logRatio(s.begun, s.failed, o.begun, o.begun-o.worked, ratio)
		}
		b.evidenceCache[pair] = w
	}
	return w
}

// hasEvidence reports whether the block has any evidence that suspect fails more than other.
func (b *block) hasEvidence(suspect, other string) bool {
	if b.failed == 0 {
		return false
	}
	w := b.evidence(suspect, other)
	return w.suspect.failed > 0 && slices.Max(w.evidence[:]) > 0
}

// logRatio is the log of how much likelier it is that x of n requests fail and y of m, given x+y, if the odds of the first are ratio
// times those of the second than if they are equal.
func logRatio(n, x, m, y int, ratio float64) float64 {
	failed := x + y
	first, last := max(0, failed-m), min(n, failed)
	// The chance of each split follows from the one before. Logs keep large blocks from overflowing.
	var chance, equal, worse float64
	step := math.Log(ratio)
	for k := first; k < last; k++ {
		chance += math.Log(float64(n-k) * float64(failed-k) / (float64(k+1) * float64(m-failed+k+1)))
		equal, worse = logSum(equal, chance), logSum(worse, chance+float64(k+1-first)*step)
	}
	return float64(x-first)*step - worse + equal
}

// logSum is log(exp(a) + exp(b)).
func logSum(a, b float64) float64 { return max(a, b) + math.Log1p(math.Exp(-math.Abs(a-b))) }

// blockRange is blocks that follow each other, with the sums of their comparisons and of their evidence.
type blockRange struct {
	comparison

	from, to int
	evidence float64
}

// strongestRange returns the stretch with the most evidence that suspect fails more than other, among those that are above the floor. A
// stretch ends when it falls below the floor. Else the successes after one stray failure would hide the failures that come later.
func strongestRange(blocks []*block, suspect, other string) (best blockRange) {
	var open [len(oddsRatios)]blockRange
	for at, b := range blocks {
		w := b.evidence(suspect, other)
		for i := range open {
			s := &open[i]
			if s.evidence <= 0 || !s.differs() {
				*s = blockRange{from: at}
			}
			s.add(w.comparison)
			s.to, s.evidence = at+1, s.evidence+w.evidence[i]
			if s.evidence > best.evidence && s.suspect.failed >= minFailures && s.differs() {
				best = *s
			}
		}
	}
	return best
}

// pullReason says why suspect is to be pulled in favour of other, or "" if it is not.
func pullReason(blocks []*block, suspect, other string, threshold float64) string {
	best := strongestRange(blocks, suspect, other)
	if best.evidence <= threshold {
		return ""
	}
	s, o := best.suspect, best.other
	instances := make(map[*Entry]requestCounts)
	for _, b := range blocks[best.from:best.to] {
		for e, t := range b.countsByEntry {
			if e.version == suspect {
				sum := instances[e]
				sum.add(*t)
				instances[e] = sum
			}
		}
	}
	if explainedByOneInstance(instances, s, o) {
		return ""
	}
	return fmt.Sprintf("version %s failed %d of %d requests (%d%%) while version %s failed %d of %d (%d%%)",
		suspect, s.failed, s.results(), failurePercent(s), other, o.failed, o.results(), failurePercent(o))
}

// explainedByOneInstance reports whether one instance explains the suspect's failures: others are ready, and show less than half of the difference.
func explainedByOneInstance(instances map[*Entry]requestCounts, suspect, other requestCounts) bool {
	var worst *Entry
	for e, t := range instances {
		if t.failed > instances[worst].failed {
			worst = e
		}
	}
	failed, results := suspect.failed-instances[worst].failed, suspect.results()-instances[worst].results()
	worst.set.mu.Lock()
	defer worst.set.mu.Unlock()
	return !worst.isLastOfVersion() && float64(failed) <= float64(results)*(suspect.minFailureRate()+other.maxFailureRate())/2
}

func failurePercent(t requestCounts) int {
	return int(math.Round(100 * float64(t.failed) / float64(max(t.results(), 1))))
}

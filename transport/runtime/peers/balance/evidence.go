package balance

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// This file has the statistical test with which a guard compares two versions.
//
// Requests are grouped into blocks in the order in which they begin. Within a block, the version of each request is drawn with the
// same weights. If two versions are equally good, chance alone therefore decides how the block's failures are split between them,
// whatever their time and cause.
//
// The evidence of a block is the log likelihood ratio of the observed split (Fisher's noncentral against the central hypergeometric
// distribution). The evidence of several blocks adds up. The guard finds the range of blocks with the most evidence (Page's CUSUM), so
// that earlier results do not dilute it.
const (
	// falseAlarmRate is the accepted probability that a healthy canary version is mistaken for a failing one, and loses its traffic.
	// It applies to each alarmPeriod.
	falseAlarmRate = 1e-5
	alarmPeriod    = 24 * time.Hour
	// A version loses its traffic only if it has failed at least minFailures times. Its failure rate must also exceed that of another
	// version by minRateDifference.
	minFailures       = 10
	minRateDifference = 0.05

	// Failure rates are compared within blocks of consecutive requests, and these constants set a block's size. The version with the
	// least traffic should get about minShareRequests requests in each block. A block holds at least minBlockSize requests.
	minShareRequests = 4
	minBlockSize     = 16
	// Requests are counted in blocks of consecutive requests. After each result, the versions' failure rates are compared over
	// nearBlocks blocks before and after that request. A Guard keeps maxBlocks blocks, because results may arrive late.
	nearBlocks = 128
	maxBlocks  = 4096
)

// decayingFailureCounter counts recent failures, with an exponential decay over alarmPeriod.
//
// The count keeps false alarms rare at any request rate. Each failure triggers a statistical test that could wrongly blame a healthy
// version, so falseAlarmRate is divided by the count. A quiet service thus needs less evidence.
type decayingFailureCounter struct {
	failures  float64
	updatedAt time.Time
}

func (c *decayingFailureCounter) add(now time.Time) {
	c.failures, c.updatedAt = 1+c.failures*math.Exp(-now.Sub(c.updatedAt).Seconds()/alarmPeriod.Seconds()), now
}

// evidenceThreshold returns how strong the statistical evidence must be before a failing version loses its traffic. The result is a
// log likelihood ratio. Equally good versions reach the value x with a probability of at most exp(-x).
func (c *decayingFailureCounter) evidenceThreshold() float64 {
	return math.Log(max(c.failures, minFailures) / falseAlarmRate)
}

// oddsRatios are the hypotheses with which a failing version is detected: its odds of failure are 4, 16 or 256 times those of another
// version. Each hypothesis is tested separately.
var oddsRatios = [...]float64{4, 16, 256}

// versionComparison holds the request counts of two versions of a service, to test whether suspect fails more often than other.
type versionComparison struct{ suspect, other requestCounts }

func (c *versionComparison) add(o versionComparison) {
	c.suspect.add(o.suspect)
	c.other.add(o.other)
}

// suspectFailsMore reports whether the suspect's failure rate exceeds the other's by at least minRateDifference.
func (c versionComparison) suspectFailsMore() bool {
	return c.suspect.begun > 0 && c.other.begun > 0 && c.suspect.minFailureRate()-c.other.maxFailureRate() >= minRateDifference
}

// blockEvidence compares two versions within one block of requests. It holds their counts and, for each of oddsRatios, the log
// likelihood ratio that the suspect version is worse.
type blockEvidence struct {
	versionComparison

	evidence [len(oddsRatios)]float64
}

// requestCounts counts requests by result. A request that has neither worked nor failed is still running, or had an outcome that does
// not count.
type requestCounts struct{ begun, worked, failed int }

func (c *requestCounts) add(other requestCounts) {
	c.begun, c.worked, c.failed = c.begun+other.begun, c.worked+other.worked, c.failed+other.failed
}

// minFailureRate returns the failure rate if all requests without a result succeed. maxFailureRate assumes that they all fail.
func (c requestCounts) minFailureRate() float64 { return float64(c.failed) / float64(c.begun) }
func (c requestCounts) maxFailureRate() float64 { return float64(c.begun-c.worked) / float64(c.begun) }

func (c requestCounts) finishedCount() int { return c.worked + c.failed }

// requestBlock counts the successes and failures of a group of consecutive requests. Its requests were all split between the versions
// with the same weights, so the versions' failure rates are comparable. Guard.mu protects it.
type requestBlock struct {
	// number is the block's sequence number, starting at 0.
	number int
	shares []Share
	// capacityLeft is how many more requests may join the block. failed counts the block's failed requests.
	capacityLeft, failed int
	countsByEntry        map[*Entry]*requestCounts
	// evidenceCache caches, for each pair of versions, the statistical evidence that the first fails more often than the second. It is
	// cleared when a count changes.
	evidenceCache map[[2]string]blockEvidence
}

func newRequestBlock(number int, shares []Share) *requestBlock {
	sum, smallest := 0, math.MaxInt
	for _, s := range shares {
		sum, smallest = sum+s.Weight, min(smallest, s.Weight)
	}
	return &requestBlock{number: number, shares: slices.Clone(shares), capacityLeft: max(minShareRequests*sum/smallest, minBlockSize),
		countsByEntry: make(map[*Entry]*requestCounts), evidenceCache: make(map[[2]string]blockEvidence)}
}

// addCounts adds change to the counts of an instance.
func (b *requestBlock) addCounts(e *Entry, change requestCounts) {
	if b.countsByEntry[e] == nil {
		b.countsByEntry[e] = new(requestCounts)
	}
	b.countsByEntry[e].add(change)
	b.capacityLeft, b.failed = b.capacityLeft-change.begun, b.failed+change.failed
	clear(b.evidenceCache)
}

func (b *requestBlock) versionCounts(version string) (sum requestCounts) {
	for e, t := range b.countsByEntry {
		if e.version == version {
			sum.add(*t)
		}
	}
	return sum
}

// evidenceAgainst measures how strongly the block's requests indicate that the suspect version fails more often than the other
// version.
//
// A request without a result counts in the suspect's favor: as a success of the suspect, or as a failure of the other version.
// Otherwise a version that fails fast would appear worse than a version that hangs.
func (b *requestBlock) evidenceAgainst(suspectVersion, otherVersion string) blockEvidence {
	pair := [2]string{suspectVersion, otherVersion}
	result, known := b.evidenceCache[pair]
	if !known {
		s, o := b.versionCounts(suspectVersion), b.versionCounts(otherVersion)
		result.suspect, result.other = s, o
		for i, ratio := range oddsRatios {
			result.evidence[i] = logLikelihoodRatio(s.begun, s.failed, o.begun, o.begun-o.worked, ratio)
		}
		b.evidenceCache[pair] = result
	}
	return result
}

// hasEvidenceAgainst reports whether the block's requests give any sign that the suspect version fails more often than the other
// version.
func (b *requestBlock) hasEvidenceAgainst(suspectVersion, otherVersion string) bool {
	if b.failed == 0 {
		return false
	}
	result := b.evidenceAgainst(suspectVersion, otherVersion)
	return result.suspect.failed > 0 && slices.Max(result.evidence[:]) > 0
}

// logLikelihoodRatio measures how strongly the counts indicate that the requests of group A fail more often than those of group B.
//
// It compares two hypotheses, given the total number of failures. One says that A's odds of failure are oddsRatio times B's. The other
// says that the odds are equal.
func logLikelihoodRatio(requestsA, failuresA, requestsB, failuresB int, oddsRatio float64) float64 {
	failed := failuresA + failuresB
	first, last := max(0, failed-requestsB), min(requestsA, failed)
	// The loop visits every way to split the failures between the two groups, and derives each probability from the previous one.
	// Logarithms prevent an overflow.
	var chance, equal, worse float64
	step := math.Log(oddsRatio)
	for k := first; k < last; k++ {
		chance += math.Log(float64(requestsA-k) * float64(failed-k) / (float64(k+1) * float64(requestsB-failed+k+1)))
		equal, worse = logSumExp(equal, chance), logSumExp(worse, chance+float64(k+1-first)*step)
	}
	return float64(failuresA-first)*step - worse + equal
}

// logSumExp is log(exp(a) + exp(b)).
func logSumExp(a, b float64) float64 { return max(a, b) + math.Log1p(math.Exp(-math.Abs(a-b))) }

// evidenceRange is the statistical evidence that one version fails more often than another, summed over consecutive blocks of
// requests. It also holds the request counts of both versions.
type evidenceRange struct {
	versionComparison

	from, to int
	evidence float64
}

// strongestEvidenceRange finds the consecutive blocks of requests that show most clearly that the version suspect fails more often
// than other. It considers only ranges that meet minFailures and minRateDifference.
//
// A range ends when the difference in failure rate falls below minRateDifference. Otherwise the successes after one stray failure
// would hide later failures.
func strongestEvidenceRange(blocks []*requestBlock, suspect, other string) (best evidenceRange) {
	var open [len(oddsRatios)]evidenceRange
	for at, b := range blocks {
		w := b.evidenceAgainst(suspect, other)
		for i := range open {
			s := &open[i]
			if s.evidence <= 0 || !s.suspectFailsMore() {
				*s = evidenceRange{from: at}
			}
			s.add(w.versionComparison)
			s.to, s.evidence = at+1, s.evidence+w.evidence[i]
			if s.evidence > best.evidence && s.suspect.failed >= minFailures && s.suspectFailsMore() {
				best = *s
			}
		}
	}
	return best
}

// reasonToStopVersion decides whether the version suspect should lose its traffic, because it fails more often than the version other.
// It returns the reason as a sentence, or "" if the version should keep its traffic.
func reasonToStopVersion(blocks []*requestBlock, suspect, other string, threshold float64) string {
	best := strongestEvidenceRange(blocks, suspect, other)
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
	if failuresComeFromOneInstance(instances, s, o) {
		return ""
	}
	return fmt.Sprintf("version %s failed %d of %d requests (%d%%) while version %s failed %d of %d (%d%%)",
		suspect, s.failed, s.finishedCount(), failurePercent(s), other, o.failed, o.finishedCount(), failurePercent(o))
}

// failuresComeFromOneInstance reports whether a version's failures come from one bad instance, so that the version is not to blame.
//
// Two conditions must hold. The version has another ready instance. Without the worst instance, the gap between the failure rates of
// the two versions shrinks to half or less.
func failuresComeFromOneInstance(instances map[*Entry]requestCounts, suspect, other requestCounts) bool {
	var worst *Entry
	for e, t := range instances {
		if t.failed > instances[worst].failed {
			worst = e
		}
	}
	failed, results := suspect.failed-instances[worst].failed, suspect.finishedCount()-instances[worst].finishedCount()
	worst.set.mu.Lock()
	defer worst.set.mu.Unlock()
	return !worst.isLastReadyOfVersion() && float64(failed) <= float64(results)*(suspect.minFailureRate()+other.maxFailureRate())/2
}

func failurePercent(counts requestCounts) int {
	return int(math.Round(100 * float64(counts.failed) / float64(max(counts.finishedCount(), 1))))
}

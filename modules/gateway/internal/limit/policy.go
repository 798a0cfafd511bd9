package limit

import (
	"fmt"
	"math/bits"
	"strconv"
	"strings"
	"time"
)

// The bounds of a policy. They keep one request worth at least a microsecond, so that counting in nanoseconds is exact to
// a tenth of a percent, and every time well inside an int64.
const (
	// MaxRequests is the most of Policy.Requests and Policy.Burst.
	MaxRequests = 1_000_000
	// MinPer and MaxPer bound Policy.Per, which is whole seconds: the header that tells clients of it knows no others.
	MinPer = time.Second
	MaxPer = 24 * time.Hour
	// MaxRefill is the longest that an empty bucket may take until it is full: Burst / Requests * Per.
	MaxRefill = 7 * 24 * time.Hour

	maxPolicyNameLength = 40
)

// Policy is how many requests a key may make: Requests in every Per on average, and up to Burst at once after a rest.
type Policy struct {
	// Name tells policies apart, here and for clients: 1 to 40 of a-z, 0-9 and "-". A policy under the same name with other
	// numbers is the same policy, changed.
	Name string
	// Requests in Per are what a key may make for ever: 1 to MaxRequests.
	Requests int
	Per      time.Duration
	// Burst is how many may come at once, 0 for as many as Requests.
	Burst int
}

// Validate says what is wrong with a policy, naming the field and what it may be.
func (p Policy) Validate() error {
	switch {
	case p.Name == "" || len(p.Name) > maxPolicyNameLength || strings.Trim(p.Name, "abcdefghijklmnopqrstuvwxyz0123456789-") != "":
		return fmt.Errorf("policy %q: the name is not 1 to %d of a-z, 0-9 and -", p.Name, maxPolicyNameLength)
	case p.Requests < 1 || p.Requests > MaxRequests:
		return fmt.Errorf("policy %q: requests %d is not between 1 and %d", p.Name, p.Requests, MaxRequests)
	case p.Per < MinPer || p.Per > MaxPer || p.Per%time.Second != 0:
		return fmt.Errorf("policy %q: per %s is not whole seconds between %s and %s", p.Name, p.Per, MinPer, MaxPer)
	case p.Burst < 0 || p.Burst > MaxRequests:
		return fmt.Errorf("policy %q: burst %d is not between 0 and %d", p.Name, p.Burst, MaxRequests)
	case float64(p.Burst)/float64(p.Requests)*float64(p.Per) > float64(MaxRefill):
		return fmt.Errorf("policy %q: a burst of %d takes longer than %s to refill", p.Name, p.Burst, MaxRefill)
	}
	return nil
}

// bucketParams are a policy as one of several gateways applies it.
type bucketParams struct {
	// interval is the time that one request is worth, the inverse of the rate.
	interval int64
	// burst are the requests a full bucket holds, room the time they are worth: how long an empty one takes to fill.
	burst, fillTime int64
}

// bucketParams divides the policy among the gateways. A time is rounded up, so that a rate is never higher than it should be.
// Numbers that Validate refuses are brought into its bounds: what is wrong with a policy is said where it is read, and
// here it must not bring a request down.
func (p Policy) bucketParams(gateways int) bucketParams {
	requests := uint64(min(max(p.Requests, 1), MaxRequests))
	per := uint64(min(max(p.Per, MinPer), MaxPer))
	burst := int64(min(p.Burst, MaxRequests))
	if burst < 1 {
		burst = int64(requests)
	}
	gateways = max(gateways, 1)
	// One in Per is the least: a share greater than Requests divides no further.
	hi, lo := bits.Mul64(per, min(uint64(gateways), requests))
	interval, remainder := bits.Div64(hi, lo, requests)
	if remainder > 0 {
		interval++
	}
	t := bucketParams{interval: int64(interval)}
	t.burst = min(max(burst/int64(gateways), 1), max(int64(MaxRefill)/t.interval, 1))
	t.fillTime = t.burst * t.interval
	return t
}

// Decision is what came of a request.
type Decision struct {
	// Allowed says that it may be made.
	Allowed bool
	// Limit is the most that Remaining can be, the burst of this gateway; Remaining are the requests that may be made now.
	Limit, Remaining int
	// Reset is when Remaining is Limit again if none is made, Next when it is one more.
	Reset, Next time.Duration
	// RetryAfter is when a refused request would be allowed, to the nanosecond, if none is made until then; 0 for one that
	// was allowed.
	RetryAfter time.Duration
}

// Header returns the policy as a member of the RateLimit-Policy field: `"default";q=100;w=60`
// (draft-ietf-httpapi-ratelimit-headers-10). It tells of the whole policy, not of a gateway's share, because it should
// be the same in all answers; make it once. Several members are joined by ", ".
func (p Policy) Header() string {
	return fmt.Sprintf(`"%s";q=%d;w=%d`, p.Name, p.Requests, ceilSeconds(p.Per))
}

// Header returns the verdict under the policy of that name as a member of the RateLimit field: `"default";r=42;t=17`. Where nothing
// remains, t is when there is something again, as in Retry-After: clients wait for it.
func (v Decision) Header(policy string) string {
	b := make([]byte, 0, 80)
	b = append(b, '"')
	b = append(b, policy...)
	b = append(b, `";r=`...)
	b = strconv.AppendInt(b, int64(v.Remaining), 10)
	b = append(b, ";t="...)
	until := v.Reset
	if v.Remaining == 0 {
		until = v.Next
	}
	b = strconv.AppendInt(b, ceilSeconds(until), 10)
	return string(b)
}

// RetryAfter returns a wait as the Retry-After field has it (RFC 9110, 10.2.3): whole seconds, rounded up, at least 1.
func RetryAfter(d time.Duration) string {
	return strconv.FormatInt(max(ceilSeconds(d), 1), 10)
}

// ceilSeconds rounds up: who waits that long has waited long enough.
func ceilSeconds(d time.Duration) int64 { return int64((d + time.Second - 1) / time.Second) }

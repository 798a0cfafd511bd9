package limit

import (
	"fmt"
	"math/bits"
	"strconv"
	"strings"
	"time"
)

// The following constants bound the values of a rate limit. They keep the interval between two requests at a microsecond or more, so
// rounding to nanoseconds changes a rate by at most 0.1 %. They also keep all times well within an int64.
const (
	// MaxRequests is the highest value of Policy.Requests and Policy.Burst.
	MaxRequests = 1_000_000
	// MinPer and MaxPer limit Policy.Per. Per must be whole seconds, because the RateLimit-Policy header cannot express fractions.
	MinPer = time.Second
	MaxPer = 24 * time.Hour
	// MaxRefill limits the time that an empty bucket takes to fill, which is Burst / Requests * Per.
	MaxRefill = 7 * 24 * time.Hour

	maxPolicyNameLength = 40
)

// Policy is a rate limit. On average, each client may make Requests requests in each period of length Per. After a pause, it may make
// up to Burst requests at once.
type Policy struct {
	// Name identifies the rate limit, and appears in response headers. It has 1 to 40 characters from a-z, 0-9 and "-". If the rate
	// changes but the name stays, clients keep their token buckets.
	Name string
	// The sustained rate is Requests requests in each period of length Per. Requests is between 1 and MaxRequests.
	Requests int
	Per      time.Duration
	// Burst is how many requests may arrive at once. Zero means the value of Requests.
	Burst int
}

// Validate returns an error that names the first invalid field and its allowed range.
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

// bucketParams holds the size and the refill rate of a token bucket, for one gateway's share of a rate limit. Times are in
// nanoseconds.
type bucketParams struct {
	// interval is the time in which the token bucket gains one token, which allows one request.
	interval int64
	// burst is the number of requests in a full bucket, and fillTime is how long an empty bucket takes to fill.
	burst, fillTime int64
}

// bucketParams divides the rate limit evenly among the gateways, and returns the token bucket's parameters for one gateway. It rounds
// the refill interval up, so the rate is never too high. Invalid numbers are clamped, so that they cannot make a request panic;
// Validate reports them.
func (p Policy) bucketParams(gateways int) bucketParams {
	requests := uint64(min(max(p.Requests, 1), MaxRequests))
	per := uint64(min(max(p.Per, MinPer), MaxPer))
	burst := int64(min(p.Burst, MaxRequests))
	if burst < 1 {
		burst = int64(requests)
	}
	gateways = max(gateways, 1)
	// Each gateway allows at least one request per Per, even if there are more gateways than Requests.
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

// RateDecision is the result of checking one request against a rate limit.
type RateDecision struct {
	// Allowed is true if the request may proceed.
	Allowed bool
	// Limit is the most requests that the client may send to this gateway at once. Remaining is how many more it may send right now.
	Limit, Remaining int
	// Reset is the time until the client has its full allowance again. Next is the time until it is allowed one more request than now.
	// Both assume that it sends no further requests.
	Reset, Next time.Duration
	// RetryAfter is the exact time until a rejected request would be allowed, if no other request arrives. It is 0 for an allowed
	// request.
	RetryAfter time.Duration
}

// Header formats the policy for the RateLimit-Policy header, for example `"default";q=100;w=60`
// (draft-ietf-httpapi-ratelimit-headers-10). It describes the whole policy and not this gateway's share, so the value is the same in
// all responses and can be computed once.
func (p Policy) Header() string {
	return fmt.Sprintf(`"%s";q=%d;w=%d`, p.Name, p.Requests, ceilSeconds(p.Per))
}

// Header formats the decision for the RateLimit header, for example `"default";r=42;t=17`. r is the number of remaining requests. t is
// the seconds until the allowance is full again. A client with no requests left waits t seconds, so if r is 0, t is the time until the
// next request is allowed.
func (v RateDecision) Header(policy string) string {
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

// FormatRetryAfter formats a delay for the Retry-After header (RFC 9110, section 10.2.3): whole seconds, rounded up, and at least 1.
func FormatRetryAfter(delay time.Duration) string {
	return strconv.FormatInt(max(ceilSeconds(delay), 1), 10)
}

// ceilSeconds rounds up to whole seconds, so that a client does not retry too early.
func ceilSeconds(d time.Duration) int64 { return int64((d + time.Second - 1) / time.Second) }

package delivery_test

import (
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"golang.org/x/time/rate"

	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

var errTooMany = errors.New("429 Too Many Requests")

// limit reports whether a receiver accepts a request with n events.
type limit func(n int) bool

func fixedWindow(events int, length time.Duration) limit {
	var window time.Time
	var used int
	return func(n int) bool {
		if now := time.Now().Add(length / 3).Truncate(length); !now.Equal(window) {
			window, used = now, 0
		}
		if used+n > events {
			return false
		}
		used += n
		return true
	}
}

func tokenBucket(perSecond rate.Limit, burst int) limit {
	bucket := rate.NewLimiter(perSecond, burst)
	return func(n int) bool { return bucket.AllowN(time.Now(), n) }
}

func perRequest(l limit) limit { return func(int) bool { return l(1) } }

// limitedReceiver simulates the senders of webhooks and EventBridge with their receivers. Up to 8 requests run at once, and the
// batches in flight begin no request after a refusal.
type limitedReceiver struct {
	eventsPerRequest int
	refusal          error
	slots            chan struct{}

	mu    sync.Mutex
	limit limit
	// stuck is the id of an event that is always refused.
	stuck                        string
	delivered, requests, refused int
	// noticed counts the refusals that have reached the sender.
	noticed     int
	lastRequest time.Time
}

func (r *limitedReceiver) with(fn func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fn()
}

func (r *limitedReceiver) Publish(_ string, messages ...*message.Message) error {
	const latency = 20 * time.Millisecond
	errs := slices.Repeat([]error{r.refusal}, len(messages))
	var before, now int
	r.with(func() { before = r.noticed })
	var requests sync.WaitGroup
	for results := range slices.Chunk(errs, r.eventsPerRequest) {
		first := messages[0]
		messages = messages[len(results):]
		r.slots <- struct{}{}
		if r.with(func() { now = r.noticed }); now != before {
			<-r.slots
			break
		}
		requests.Go(func() {
			accepted := r.request(first.UUID, len(results))
			if <-time.After(latency); accepted {
				clear(results)
			} else {
				r.with(func() { r.noticed++ })
			}
			<-r.slots
		})
	}
	requests.Wait()
	return &model.PartialError{Errs: errs}
}

func (r *limitedReceiver) request(id string, n int) (accepted bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.requests, r.lastRequest = r.requests+1, time.Now()
	if id == r.stuck || !r.limit(n) {
		r.refused++
		return false
	}
	r.delivered += n
	return true
}

func (r *limitedReceiver) last() (at time.Time) {
	r.with(func() { at = r.lastRequest })
	return at
}

// during lets time pass, and returns the events delivered each second and the share of requests that were refused.
func (r *limitedReceiver) during(d time.Duration) (perSecond, refused float64) {
	r.with(func() { r.delivered, r.requests, r.refused = 0, 0, 0 })
	advance(d)
	r.mu.Lock()
	defer r.mu.Unlock()
	return float64(r.delivered) / d.Seconds(), float64(r.refused) / float64(r.requests)
}

// limitedOutlet starts an outlet with a backlog of events, each with a key of its own.
func limitedOutlet(t *testing.T, backlog, eventsPerRequest int, refusal error, l limit) (*fixture, *limitedReceiver) {
	t.Helper()
	r := &limitedReceiver{eventsPerRequest: eventsPerRequest, refusal: refusal, limit: l, slots: make(chan struct{}, 8)}
	h := &fixture{shop: openModule(t, t.TempDir(), "shop"), logs: &logRecorder{}}
	metrics, err := delivery.NewMetrics(prometheus.NewRegistry())
	require.NoError(t, err)
	h.outbox, err = delivery.NewOutbox(delivery.OutboxParams{
		Module: "shop", Topics: []contract.AnyTopic{sold}, Ports: h.shop.Ports(), Publisher: publisherFunc(r.Publish), Settings: model.DefaultSettings(),
		Subscribers: []contract.Subscriber{{Name: "outlet.far", Topics: []contract.AnyTopic{sold}}}, Outlets: map[string]int{"outlet.far": 1 << 20},
		Free: func() (int64, error) { return 1 << 40, nil }, Log: slog.New(h.logs), Metrics: metrics,
	})
	require.NoError(t, err)
	h.sellEach(t, backlog, 1, 1)
	h.startOutbox(t)
	return h, r
}

// These are what the senders of webhooks and EventBridge return for a receiver's rate limit.
var (
	withRetryAfter = events.RetryAfter(errTooMany, time.Second)
	withoutHeader  = events.Throttled(errTooMany, 1)
	throttledCall  = events.Throttled(errTooMany, 10)
)

func TestAnOutletDrainsAtTheAllowedRate(t *testing.T) {
	for name, c := range map[string]struct {
		refusal          error
		eventsPerRequest int
		limit            func() limit
		allowed          float64
		short            bool
	}{
		"window, Retry-After":          {withRetryAfter, 1, func() limit { return fixedWindow(20, time.Second) }, 20, true},
		"window":                       {withoutHeader, 1, func() limit { return fixedWindow(20, time.Second) }, 20, false},
		"bucket, Retry-After":          {withRetryAfter, 1, func() limit { return tokenBucket(20, 20) }, 20, false},
		"bucket":                       {withoutHeader, 1, func() limit { return tokenBucket(20, 20) }, 20, false},
		"bucket of one":                {withoutHeader, 1, func() limit { return tokenBucket(20, 1) }, 20, false},
		"calls, window of entries":     {throttledCall, 10, func() limit { return fixedWindow(100, time.Second) }, 100, false},
		"calls, bucket of whole calls": {throttledCall, 10, func() limit { return perRequest(tokenBucket(8, 8)) }, 80, false},
	} {
		t.Run(name, func(t *testing.T) {
			if !c.short {
				testenv.Deep(t)
			}
			bubble(t, func(t *testing.T) {
				h, r := limitedOutlet(t, int(65*c.allowed), c.eventsPerRequest, c.refusal, c.limit())
				perSecond, refused := r.during(time.Minute)
				t.Logf("%.1f events a second, %.1f %% of the requests refused", perSecond, 100*refused)
				require.GreaterOrEqual(t, perSecond, 0.85*c.allowed)
				require.Less(t, refused, 0.1)
				require.Len(t, h.logs.of("an outlet slows down, because its receiver limits the rate"), 1)
			})
		})
	}
}

func TestAnOutletSpeedsUpWhenTheLimitGoes(t *testing.T) {
	testenv.Deep(t)
	bubble(t, func(t *testing.T) {
		h, r := limitedOutlet(t, 3000, 1, withoutHeader, tokenBucket(10, 10))
		advance(30 * time.Second)
		// A limit that concerns one event does not keep the others slow.
		waiting := h.entries(t, model.Waiting)
		r.with(func() { r.limit, r.stuck = tokenBucket(rate.Inf, 0), waiting[len(waiting)-1].Event.ID })
		advance(45 * time.Second)
		require.Equal(t, 1, h.countOpen(t))
	})
}

func TestAnOutletBacksOffFromAReceiverThatTakesNothing(t *testing.T) {
	testenv.Slow(t)
	bubble(t, func(t *testing.T) {
		h, r := limitedOutlet(t, 300, 1, withRetryAfter, tokenBucket(20, 20))
		advance(5 * time.Second)
		r.with(func() { r.limit = tokenBucket(0, 0) })
		advance(time.Minute)
		for range 3 {
			next, before := h.outbox.RelayStates()[0].Until, r.last()
			advance(time.Until(next) - time.Millisecond)
			require.Equal(t, before, r.last())
			advance(time.Second)
			require.Equal(t, next, r.last(), "the state tells the time of the next attempt")
			require.GreaterOrEqual(t, next.Sub(before), 8*time.Second)
		}
		r.with(func() { r.limit = tokenBucket(20, 20) })
		advance(time.Minute)
		require.Zero(t, h.countOpen(t), "the outage has not lowered the rate")
	})
}

// slowReceiver is a Publisher that takes a second for each Publish, and records how many messages it has had at once.
type slowReceiver struct {
	mu                        sync.Mutex
	inFlight, peak, delivered int
}

func (r *slowReceiver) Publish(_ string, messages ...*message.Message) error {
	r.mu.Lock()
	r.inFlight += len(messages)
	r.peak = max(r.peak, r.inFlight)
	r.mu.Unlock()
	<-time.After(time.Second)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inFlight, r.delivered = r.inFlight-len(messages), r.delivered+len(messages)
	return nil
}

func TestAnOutletKeepsItsConcurrency(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h, r := newFixture(t), &slowReceiver{}
		p := h.outboxParams()
		p.Publisher, p.Outlets = publisherFunc(r.Publish), map[string]int{"outlet.far": 100}
		p.Subscribers = []contract.Subscriber{{Name: "outlet.far", Topics: []contract.AnyTopic{sold}, Concurrency: 2}}
		var err error
		h.outbox, err = delivery.NewOutbox(p)
		require.NoError(t, err)
		h.sellEach(t, 10, 1, 1)
		h.startOutbox(t)
		advance(time.Minute)
		r.mu.Lock()
		defer r.mu.Unlock()
		require.Equal(t, 10, r.delivered)
		require.Equal(t, 2, r.peak)
	})
}

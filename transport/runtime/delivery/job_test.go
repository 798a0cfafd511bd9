package delivery_test

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/delivery/relay"
	"holon/transport/runtime/testkit/testenv"
)

// localAndRemote runs a test with the subscriber in the publisher's process, and on another node.
func localAndRemote(t *testing.T, test func(*testing.T, *fixture)) {
	t.Helper()
	t.Parallel()
	t.Run("near", func(t *testing.T) { bubble(t, func(t *testing.T) { test(t, newFixture(t)) }) })
	t.Run("far", func(t *testing.T) {
		bubble(t, func(t *testing.T) {
			h := newFixture(t)
			h.onTwoNodes().honorsDeadline = true
			test(t, h)
		})
	})
}

// worker is a preparation that takes long for the keys that begin with "key", and counts its runs.
type worker struct {
	takes time.Duration
	// ignoresContext makes the preparation ignore its context.
	ignoresContext bool
	// refusal, if set, is returned instead of any work.
	refusal error

	mu              sync.Mutex
	runs, now, most int
}

func (w *worker) prepare(ctx context.Context, s sale) error {
	if !strings.HasPrefix(s.Key, "key") || w.refusal != nil {
		return w.refusal
	}
	w.mu.Lock()
	w.runs, w.now, w.most = w.runs+1, w.now+1, max(w.most, w.now+1)
	w.mu.Unlock()
	defer func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.now--
	}()
	if w.ignoresContext {
		ctx = context.WithoutCancel(ctx)
	}
	select {
	case <-time.After(w.takes):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// counts returns how many runs have begun, and the highest number of concurrent ones.
func (w *worker) counts() [2]int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return [2]int{w.runs, w.most}
}

// runWithLimits builds and starts the fixture with a subscriber that declares limits.
func (h *fixture) runWithLimits(t *testing.T, timeout time.Duration, concurrency int, w *worker) {
	t.Helper()
	s := contract.Subscriber{Name: ledger.Name, Topics: []contract.AnyTopic{sold}, Timeout: timeout, Concurrency: concurrency}
	h.subscribers = []contract.Subscriber{s, mirror}
	h.runSubscriber(t, s, delivery.OnPrepared(sold, w.prepare, h.post))
}

// A job of an hour runs once and takes effect, even if its publisher restarts meanwhile. Events of the same transaction do not wait
// for it.
func TestJobOfAnHour(t *testing.T) {
	testenv.Slow(t)
	localAndRemote(t, func(t *testing.T, h *fixture) {
		w := &worker{takes: time.Hour}
		h.runWithLimits(t, 2*time.Hour, 0, w)
		h.sell(t, sale{Key: "key", Version: 1}, sale{Key: "quick", Version: 1}, sale{Key: "quick", Version: 2})
		advance(saveTime)
		require.Len(t, h.postings(t), 2)

		advance(20 * time.Minute)
		began := time.Now()
		h.outbox.Stop()
		require.Zero(t, time.Since(began), "the publisher does not wait for the job")
		var err error
		h.outbox, err = delivery.NewOutbox(h.outboxParams())
		require.NoError(t, err)
		h.startOutbox(t)

		advance(39 * time.Minute)
		require.Zero(t, h.entries(t, model.Waiting)[0].Attempts)
		advance(time.Minute + 2*time.Second)
		h.requireOrder(t, 3)
		require.Zero(t, h.countOpen(t))
		require.Equal(t, [2]int{1, 1}, w.counts())
	})
}

// As many jobs run at once as the subscriber declares. The wait for a slot does not count towards a job's timeout.
func TestConcurrency(t *testing.T) {
	localAndRemote(t, func(t *testing.T, h *fixture) {
		w := &worker{takes: 50 * time.Second}
		h.runWithLimits(t, time.Minute, 3, w)
		h.sellEach(t, 12, 1, 1)
		advance(4*w.takes + 5*time.Second)
		h.requireOrder(t, 12)
		require.Equal(t, [2]int{12, 3}, w.counts())
	})
}

// A job that runs past its timeout keeps its slot, although the relay has given it up.
func TestConcurrencyHoldsForLateJobs(t *testing.T) {
	localAndRemote(t, func(t *testing.T, h *fixture) {
		h.settings.Retry = nil
		w := &worker{takes: 2 * time.Minute, ignoresContext: true}
		h.runWithLimits(t, time.Second, 1, w)
		h.sellEach(t, 2, 1, 1)
		advance(5 * time.Minute)
		h.requireOrder(t, 2)
		require.Equal(t, [2]int{2, 1}, w.counts())
	})
}

// A job's context ends at its timeout. That counts as an attempt, and the error names the timeout.
func TestJobTimeout(t *testing.T) {
	localAndRemote(t, func(t *testing.T, h *fixture) {
		h.settings.Retry = nil
		w := &worker{takes: time.Hour}
		h.runWithLimits(t, 2*time.Minute, 0, w)
		h.sell(t, sale{Key: "key", Version: 1})
		advance(2*time.Minute + 2*time.Second)
		require.Equal(t, "the job takes longer than the subscriber's Timeout of 2m0s: context deadline exceeded", h.entries(t, model.Parked)[0].Reason)
		require.Equal(t, [2]int{1, 1}, w.counts())
	})
}

// A job that fails between two polls keeps its error for the next poll, and does not start again uncounted.
func TestJobFailsWhileNobodyWaits(t *testing.T) {
	localAndRemote(t, func(t *testing.T, h *fixture) {
		h.settings.Retry = nil
		w := &worker{takes: time.Hour}
		h.runWithLimits(t, time.Minute, 0, w)
		h.sell(t, sale{Key: "key", Version: 1})
		advance(time.Second)
		h.outbox.Stop()
		advance(80 * time.Second)
		var err error
		h.outbox, err = delivery.NewOutbox(h.outboxParams())
		require.NoError(t, err)
		h.startOutbox(t)
		advance(saveTime)
		require.Len(t, h.entries(t, model.Parked), 1)
		require.Equal(t, [2]int{1, 1}, w.counts())
	})
}

// A slow preparation of a subscriber without limits ignores its context. It never runs twice at once, a warning is logged, and it
// takes effect when it succeeds.
func TestLongWorkThatIgnoresItsContext(t *testing.T) {
	localAndRemote(t, func(t *testing.T, h *fixture) {
		h.settings.Retry = model.DefaultSettings().Retry
		w := &worker{takes: 5 * time.Minute, ignoresContext: true}
		h.runWithHandler(t, delivery.OnPrepared(sold, w.prepare, h.post))
		h.sell(t, sale{Key: "key", Version: 1})
		advance(40 * time.Second)
		reason := h.entries(t, model.Retrying)[0].Reason
		advance(20 * time.Minute)
		require.Equal(t, [2]int{1, 1}, w.counts())
		h.requireOrder(t, 1)
		require.Zero(t, h.countOpen(t))
		require.Empty(t, h.entries(t, model.Parked))
		require.Equal(t, "the job ignores its context, and takes longer than delivery.timeout (30s): declare a Timeout for the subscriber", reason)
		require.Len(t, h.logs.of("a job has succeeded, but only after its time limit"), 1)
	})
}

// A subscriber without limits has more slow deliveries than the relay has slots.
func TestSlowEventsFreeTheirSlots(t *testing.T) {
	localAndRemote(t, func(t *testing.T, h *fixture) {
		w := &worker{takes: 20 * time.Second}
		h.runWithHandler(t, delivery.OnPrepared(sold, w.prepare, h.post))
		for i := range 2 * relay.MaxSends {
			h.sell(t, sale{Key: fmt.Sprint("key-", i), Version: 1})
			advance(200 * time.Millisecond)
		}
		h.sell(t, sale{Key: "quick", Version: 1})
		advance(saveTime)
		posted := len(h.postings(t))
		advance(time.Minute)
		require.Equal(t, 1, posted)
	})
}

// An hour's work is not repeated if the disk is full when it ends.
func TestJobOutlastsItsStore(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		var full atomic.Bool
		full.Store(true)
		h.inbox = func(i model.InboxPort) model.InboxPort { return fullInbox{i, &full} }
		w := &worker{takes: time.Hour}
		h.runWithLimits(t, 2*time.Hour, 0, w)
		h.sell(t, sale{Key: "key", Version: 1})
		advance(time.Hour + time.Minute)
		full.Store(false)
		advance(3 * time.Second)
		h.requireOrder(t, 1)
		require.Equal(t, [2]int{1, 1}, w.counts())
	})
}

type fullInbox struct {
	model.InboxPort
	full *atomic.Bool
}

func (i fullInbox) HandleOne(ctx context.Context, r model.Receipt, handle func(context.Context) error) (bool, error) {
	if i.full.Load() {
		return false, errDiskFull
	}
	return i.InboxPort.HandleOne(ctx, r, handle)
}

// If the probe after a backoff is a long job, the other keys wait neither for its end nor for the delivery's timeout.
func TestJobAsProbe(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		r := h.onTwoNodes()
		r.set(errDiskFull, false)
		h.runWithLimits(t, time.Hour, 0, &worker{takes: time.Minute})
		h.sell(t, sale{Key: "key", Version: 1})
		advance(100 * time.Millisecond)
		r.set(nil, false)
		advance(time.Second)
		h.sell(t, sale{Key: "quick", Version: 1})
		advance(3 * time.Second)
		require.Len(t, h.postings(t), 1)
		advance(time.Minute)
		h.requireOrder(t, 2)
	})
}

// A slow handler that is the probe after a backoff gets the full timeout, although polls of jobs return within seconds.
func TestSlowHandlerAsProbe(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		r := h.onTwoNodes()
		r.set(errDiskFull, false)
		s := contract.Subscriber{Name: ledger.Name, Topics: []contract.AnyTopic{sold}, Timeout: time.Hour}
		h.subscribers, h.settings.Retry = []contract.Subscriber{s, mirror}, nil
		h.runSubscriber(t, s, delivery.On(sold, func(ctx context.Context, s sale) error {
			<-time.After(10 * time.Second)
			return h.post(ctx, s)
		}))
		h.sell(t, sale{Key: "a", Version: 1})
		advance(100 * time.Millisecond)
		r.set(nil, false)
		advance(time.Minute)
		h.requireOrder(t, 1)
		require.Empty(t, h.entries(t, model.Parked))
	})
}

// Each poll of a job returns within seconds, because a stopping node waits for the calls in flight.
func TestJobHoldsNoCall(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		var longest atomic.Int64
		h.publisher = publisherFunc(func(topic string, messages ...*message.Message) error {
			began := time.Now()
			defer func() { longest.Store(max(longest.Load(), int64(time.Since(began)))) }()
			return h.local.Publish(topic, messages...)
		})
		h.runWithLimits(t, time.Hour, 0, &worker{takes: time.Minute})
		h.sell(t, sale{Key: "key", Version: 1})
		advance(2 * time.Minute)
		h.requireOrder(t, 1)
		require.LessOrEqual(t, time.Duration(longest.Load()), 3*time.Second)
	})
}

// Stop cancels the jobs, which does not count as an attempt. The test uses real time, because a closing router holds locks.
func TestStopEndsJobs(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	h, w := newFixture(t), &worker{takes: time.Hour}
	h.stopTimeout = time.Second
	h.runWithLimits(t, 2*time.Hour, 0, w)
	h.sell(t, sale{Key: "key", Version: 1})
	require.Eventually(t, func() bool { return w.counts()[0] == 1 }, time.Minute, time.Millisecond)
	h.consumer.Stop()
	require.Eventually(t, func() bool { return h.outbox.RelayStates()[0].IsPaused }, time.Minute, time.Millisecond)
	h.outbox.Stop()
	require.Zero(t, h.entries(t, model.Waiting)[0].Attempts)
}

func TestInvalidJobLimits(t *testing.T) {
	t.Parallel()
	h := newFixture(t)
	for want, s := range map[string]contract.Subscriber{
		"has the Timeout 30ns: give it a unit":       {Timeout: 30},
		"has the Concurrency 5000: use 1 to 1024":    {Concurrency: 5000},
		"has the Concurrency -1":                     {Concurrency: -1},
		"give the long work a subscriber of its own": {Timeout: time.Hour, Forgets: true},
	} {
		p := h.consumerParams()
		s.Name, s.Topics = ledger.Name, ledger.Topics
		p.Declared = []contract.Subscriber{s}
		_, err := delivery.NewConsumer(p)
		require.ErrorContains(t, err, want)
	}
}

// The pause is longer than any of delivery.retry, and neither a restart nor a subscriber that comes back shortens it.
func TestRetryAfterWaits(t *testing.T) {
	localAndRemote(t, func(t *testing.T, h *fixture) {
		var runs atomic.Int32
		h.runWithHandler(t, delivery.On(sold, func(ctx context.Context, s sale) error {
			if s.Key == "a" && runs.Add(1) == 1 {
				return fmt.Errorf("ask: %w", events.RetryAfter(errBadSale, 2*time.Minute))
			}
			return h.post(ctx, s)
		}))
		h.sell(t, sale{Key: "a", Version: 1})
		advance(saveTime)
		h.outbox.Resume()
		h.sell(t, sale{Key: "b", Version: 1})
		advance(saveTime)
		require.Len(t, h.postings(t), 1, "other keys do not wait")
		require.Zero(t, h.entries(t, model.Retrying)[0].Attempts)

		h.outbox.Stop()
		var err error
		h.outbox, err = delivery.NewOutbox(h.outboxParams())
		require.NoError(t, err)
		h.startOutbox(t)
		advance(time.Second)
		h.outbox.Resume()
		advance(118 * time.Second)
		require.Len(t, h.postings(t), 1)
		advance(time.Second)
		require.Len(t, h.postings(t), 2)
	})
}

// runJobs starts the fixture with a subscriber as modules.Job declares it. Both topics have the same job.
func (h *fixture) runJobs(t *testing.T, concurrency int, job func(context.Context, sale) error, more ...delivery.Handler) {
	t.Helper()
	s := contract.Subscriber{Name: ledger.Name, Topics: ledger.Topics, HasJobs: true, Concurrency: concurrency}
	h.subscribers = []contract.Subscriber{s, mirror}
	h.runSubscriber(t, s, append(more, delivery.OnPrepared(sold, job, h.post), delivery.OnPrepared(repaid, job, h.post))...)
}

func TestTopicsTakeTurnsAtSharedLimit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h, w := newFixture(t), &worker{takes: time.Second}
		h.runJobs(t, 1, w.prepare)
		h.sellEach(t, 10, 1, 1)
		advance(saveTime)
		require.NoError(t, h.publish(t.Context(), repaid, sale{Key: "key-9", Version: 2}, sale{Key: "quick", Version: 1}))
		advance(11 * time.Second)
		h.requireOrder(t, 12)
		require.Equal(t, "quick", h.postings(t)[1].Key)
		require.Equal(t, [2]int{11, 1}, w.counts())
	})
}

// Only one customer's provider is down, so the probes must reach the topic's other jobs.
func TestProbesReachJobBehindUnavailableOnes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.runJobs(t, 0, func(_ context.Context, s sale) error {
			if <-time.After(time.Millisecond); s.Key != "quick" {
				return errDiskFull
			}
			return nil
		})
		h.sellEach(t, 100, 1, 1)
		h.sell(t, sale{Key: "quick", Version: 1})
		advance(time.Second)
		require.Contains(t, h.outbox.RelayStates()[0].Reason, "shop.sold: ")
		advance(5 * time.Second)
		require.Len(t, h.postings(t), 1)
	})
}

// The publisher stops before it learns of the failure. The job must not succeed after OnParked, until an operator retries it.
func TestLostFailureIsNotRunAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		var runs atomic.Int32
		h.runJobs(t, 0, func(context.Context, sale) error { return []error{events.Permanent(errBadSale), nil}[runs.Add(1)-1] },
			delivery.OnParked(sold, func(context.Context, sale) error { <-time.After(4 * saveTime); return nil }))
		h.sell(t, sale{Key: "a", Version: 1})
		advance(saveTime)
		h.outbox.Stop()
		var err error
		h.outbox, err = delivery.NewOutbox(h.outboxParams())
		require.NoError(t, err)
		h.startOutbox(t)
		advance(time.Second)
		require.Len(t, h.entries(t, model.Parked), 1)
		require.Empty(t, h.postings(t))

		_, err = h.outbox.Retry(t.Context(), model.Filter{})
		require.NoError(t, err)
		advance(saveTime)
		require.Len(t, h.postings(t), 1)
	})
}

// The rows are claims in their stored format, as a killed process has left them.
func TestClaimsOfDeadProcess(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h, w := newFixture(t), &worker{takes: time.Second}
		h.runJobs(t, 0, w.prepare)
		require.NoError(t, h.outbox.Hold(t.Context()))
		h.sellEach(t, 4, 1, 1)
		for i, row := range [][]any{{1, 8, ""}, {1, 9, ""}, {0, 0, "hopeless no stamp"}, {0, 0, "hopeless no stamp\nan earlier round"}} {
			h.till.exec(t, `INSERT INTO holon_claims (attempt, crashes, failure, event, subscriber, replay, holder, until)
				VALUES (?, ?, ?, ?, 'till.ledger', '', 'dead', 0)`, append(row, h.sales(t)[i].ID)...)
		}
		h.outbox.Resume()
		advance(2 * time.Second)
		require.Equal(t, [2]int{2, 2}, w.counts())
		parked := h.entries(t, model.Parked)
		require.Equal(t, []string{"key-2", "no stamp", "key-1"}, []string{parked[0].Event.Key, parked[0].Reason, parked[1].Event.Key})
	})
}

func TestOnParkedFails(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h, calls := newFixture(t), 0
		h.runJobs(t, 0, func(context.Context, sale) error { return events.Permanent(errBadSale) },
			delivery.OnParked(sold, func(context.Context, sale) error {
				if calls++; calls == 1 {
					return errDiskFull
				}
				panic("a bug")
			}))
		h.sell(t, sale{Key: "a", Version: 1})
		advance(saveTime)
		require.Empty(t, h.entries(t, model.Parked), "the event waits until the function can run")
		advance(time.Second)
		require.Regexp(t, "OnParked has failed too .*a bug.*"+errBadSale.Error(), h.entries(t, model.Parked)[0].Reason)
	})
}

// A handler that falls behind slows the module's writes, and a job does not.
func TestJobsDelayNoWrite(t *testing.T) {
	testenv.Slow(t)
	for _, hasJobs := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			h, w := newFixture(t), &worker{takes: 100 * time.Millisecond}
			var delays atomic.Int64
			s := contract.Subscriber{Name: ledger.Name, Topics: []contract.AnyTopic{sold}, HasJobs: hasJobs}
			h.subscribers, h.slowWrites = []contract.Subscriber{s, mirror}, func(d time.Duration) { delays.Add(int64(d)) }
			h.runSubscriber(t, s, delivery.OnPrepared(sold, w.prepare, nil))
			for version := range int64(100) {
				h.sellEach(t, 5, version+1, version+1)
				advance(20 * time.Millisecond)
			}
			advance(10 * time.Second)
			require.Equal(t, hasJobs, delays.Load() == 0)
		})
	}
}

// A job that ends its goroutine, as t.Fatal does, has not succeeded.
func TestJobEndsItsGoroutine(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		var runs atomic.Int32
		h.runJobs(t, 1, func(context.Context, sale) error {
			if runs.Add(1) == 1 {
				runtime.Goexit()
			}
			return nil
		})
		h.sell(t, sale{Key: "a", Version: 1})
		advance(saveTime)
		require.Equal(t, "the job has ended its goroutine", h.entries(t, model.Retrying)[0].Reason)
		advance(2 * time.Second)
		require.Len(t, h.postings(t), 1)
	})
}

// slowTimeMover lets timers fire after a test has moved the time of the log, and before it moves that of the relay's queue.
type slowTimeMover struct{ model.JobPort }

func (m slowTimeMover) ShortenWaits(ctx context.Context, by time.Duration) error {
	defer advance(time.Minute)
	return m.JobPort.ShortenWaits(ctx, by)
}

// The job of a timer that fires while time moves fails only afterwards, so the move does not shorten its retry delay.
func TestMovingTimeShortensNoLaterRetry(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.settings.Retry = []time.Duration{time.Hour}
		var runs atomic.Int32
		h.runJobs(t, 0, func(context.Context, sale) error {
			runs.Add(1)
			return errBadSale
		})
		h.outbox.Stop()
		ports := *h.shop.Ports()
		ports.Jobs = slowTimeMover{ports.Jobs}
		params := h.outboxParams()
		params.Ports = &ports
		var err error
		h.outbox, err = delivery.NewOutbox(params)
		require.NoError(t, err)
		h.startOutbox(t)
		require.NoError(t, h.shop.Update(t.Context(), func(ctx context.Context) error {
			return h.outbox.PublishAt(ctx, time.Now().Add(10*time.Second), sold.Fact(sale{Key: "a", Version: 1}))
		}))

		admin := delivery.NewAdmin([]*delivery.Outbox{h.outbox}, h.subscribers)
		for _, by := range []time.Duration{2 * time.Hour, 0} {
			_, err = admin.ShortenWaits(t.Context(), by)
			require.NoError(t, err)
		}
		advance(time.Minute)
		require.EqualValues(t, 1, runs.Load())
	})
}

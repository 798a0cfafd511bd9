package limit_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/limit"
)

// newLimit returns a limit of a hundred that has not moved yet.
func newLimit(t *testing.T, change func(*limit.Params)) *limit.ConcurrencyLimiter {
	t.Helper()
	p := limit.DefaultParams()
	p.Start = 100
	if change != nil {
		change(&p)
	}
	return limit.NewConcurrencyLimiter(p)
}

func noQueue(p *limit.Params) { p.Queue = 0 }

// fill acquires for a class until it is refused, and returns the tickets.
func fill(t *testing.T, c *limit.ConcurrencyLimiter, class limit.PriorityClass) []limit.AdmissionTicket {
	t.Helper()
	var tickets []limit.AdmissionTicket
	for {
		ticket, err := c.Acquire(t.Context(), class)
		if err != nil {
			require.ErrorAs(t, err, new(*limit.RejectedError))
			return tickets
		}
		tickets = append(tickets, ticket)
	}
}

func TestShareOfEachClass(t *testing.T) {
	t.Parallel()
	c := newLimit(t, noQueue)
	require.Len(t, fill(t, c, limit.Anonymous), 70)
	require.Len(t, fill(t, c, limit.Read), 15)
	require.Empty(t, fill(t, c, limit.PriorityClass(77)), "a class that there is none of")
	require.Len(t, fill(t, c, limit.Write), 10)
	require.Len(t, fill(t, c, limit.Critical), 5)
	s := c.State()
	require.Equal(t, 100, s.Limit)
	require.Equal(t, 100, s.InFlight)
}

func TestRefused(t *testing.T) {
	t.Parallel()
	c := newLimit(t, noQueue)
	fill(t, c, limit.Critical)
	for class := range limit.PriorityClass(limit.Classes) {
		_, err := c.Acquire(t.Context(), class)
		var refused *limit.RejectedError
		require.ErrorAs(t, err, &refused)
		require.Equal(t, class, refused.Class)
		require.Equal(t, 100, refused.Limit)
		require.GreaterOrEqual(t, refused.RetryAfter, time.Second)
		require.Less(t, refused.RetryAfter, time.Duration(class+2)*time.Second)
	}
	_, err := c.Acquire(t.Context(), limit.Anonymous)
	require.EqualError(t, err, "anonymous request refused at a limit of 100 at once")
	require.Equal(t, "class 9", limit.PriorityClass(9).String())
}

func TestDoneOnce(t *testing.T) {
	t.Parallel()
	c := newLimit(t, nil)
	var none limit.AdmissionTicket
	none.Done(limit.Served)
	tickets := make([]limit.AdmissionTicket, 3)
	for i, o := range []limit.RequestOutcome{limit.Served, limit.Dropped, limit.Ignored} {
		var err error
		tickets[i], err = c.Acquire(t.Context(), limit.Read)
		require.NoError(t, err)
		tickets[i].Done(o)
		tickets[i].Done(o)
	}
	s := c.State()
	require.Zero(t, s.InFlight)
}

// waiting starts queued requests, and records the order in which they are admitted or rejected.
type waiting struct {
	t       *testing.T
	limit   *limit.ConcurrencyLimiter
	running sync.WaitGroup
	mu      sync.Mutex
	began   []string
	refused []string
}

// enqueue starts a request that has to wait.
func (w *waiting) enqueue(ctx context.Context, name string, class limit.PriorityClass) {
	w.running.Go(func() {
		_, err := w.limit.Acquire(ctx, class)
		w.mu.Lock()
		defer w.mu.Unlock()
		if err != nil {
			w.refused = append(w.refused, name)
		} else {
			w.began = append(w.began, name)
		}
	})
	synctest.Wait()
}

// free ends a request, so that another may begin.
func (w *waiting) free(tickets *[]limit.AdmissionTicket, n int) {
	for range n {
		(*tickets)[0].Done(limit.Ignored)
		*tickets = (*tickets)[1:]
		synctest.Wait()
	}
}

func TestQueueOrder(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &waiting{t: t, limit: newLimit(t, func(p *limit.Params) { p.Shares = [limit.Classes]float64{1, 1, 1, 1}; p.Queue = 5 })}
		tickets := make([]limit.AdmissionTicket, 100)
		for i := range tickets {
			tickets[i], _ = w.limit.Acquire(t.Context(), limit.Critical)
		}
		w.enqueue(t.Context(), "read 1", limit.Read)
		w.enqueue(t.Context(), "critical 1", limit.Critical)
		w.enqueue(t.Context(), "read 2", limit.Read)
		w.enqueue(t.Context(), "anonymous 1", limit.Anonymous)
		w.enqueue(t.Context(), "write 1", limit.Write)
		require.Equal(t, 5, w.limit.State().Queued)
		require.Empty(t, w.refused)
		w.enqueue(t.Context(), "anonymous 2", limit.Anonymous)
		require.Equal(t, []string{"anonymous 1"}, w.refused, "the oldest of the least important makes room")
		w.enqueue(t.Context(), "critical 2", limit.Critical)
		w.enqueue(t.Context(), "anonymous 3", limit.Anonymous)
		require.Equal(t, []string{"anonymous 1", "anonymous 2", "anonymous 3"}, w.refused, "and goes itself where all are more important")
		w.enqueue(t.Context(), "read 3", limit.Read)
		require.Equal(t, []string{"anonymous 1", "anonymous 2", "anonymous 3", "read 1"}, w.refused)
		w.free(&tickets, 5)
		require.Equal(t, []string{"critical 2", "critical 1", "write 1", "read 3", "read 2"}, w.began)
		w.running.Wait()
		require.Len(t, w.refused, 4)
	})
}

// A queued request is admitted only when the load is below the share of its class.
func TestTheQueueKeepsShares(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &waiting{t: t, limit: newLimit(t, nil)}
		tickets := make([]limit.AdmissionTicket, 100)
		for i := range tickets {
			tickets[i], _ = w.limit.Acquire(t.Context(), limit.Critical)
		}
		w.enqueue(t.Context(), "anonymous", limit.Anonymous)
		w.enqueue(t.Context(), "read", limit.Read)
		w.free(&tickets, 15)
		require.Empty(t, w.began)
		w.free(&tickets, 1)
		require.Equal(t, []string{"read"}, w.began)
		w.free(&tickets, 15)
		require.Equal(t, []string{"read"}, w.began)
		w.free(&tickets, 1)
		require.Equal(t, []string{"read", "anonymous"}, w.began)
		w.running.Wait()
	})
}

func TestWaitingEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newLimit(t, nil)
		for range 100 {
			_, err := c.Acquire(t.Context(), limit.Critical)
			require.NoError(t, err)
		}
		start := time.Now()
		_, err := c.Acquire(t.Context(), limit.Critical)
		require.ErrorAs(t, err, new(*limit.RejectedError))
		require.Equal(t, 50*time.Millisecond, time.Since(start))

		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		start = time.Now()
		_, err = c.Acquire(ctx, limit.Critical)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, 20*time.Millisecond, time.Since(start))
		s := c.State()
		require.Zero(t, s.Queued)
	})
}

// Under concurrent use, the limit holds and no slot is lost.
func TestConcurrencyTogether(t *testing.T) {
	t.Parallel()
	c := newLimit(t, func(p *limit.Params) { p.Min, p.Start, p.Max, p.Queue, p.Wait = 4, 4, 4, 2, 100*time.Microsecond })
	var running sync.WaitGroup
	for i := range 8 {
		running.Go(func() {
			for n := range 2000 {
				ctx, cancel := context.WithCancel(t.Context())
				if n%7 == 0 {
					cancel()
				}
				ticket, err := c.Acquire(ctx, limit.PriorityClass(i%limit.Classes))
				if s := c.State(); s.InFlight > 4 || s.Queued > 2 {
					t.Errorf("%d in flight, %d queued", s.InFlight, s.Queued)
				}
				if err == nil {
					ticket.Done(limit.RequestOutcome(n % 3))
				}
				cancel()
			}
		})
	}
	running.Wait()
	s := c.State()
	require.Zero(t, s.InFlight)
	require.Zero(t, s.Queued)
}

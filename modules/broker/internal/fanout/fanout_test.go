package fanout_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/broker/internal/fanout"
)

func TestFanoutStopsAllBatchesAtAFault(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		limiter, errUnreachable, respond := fanout.New(2, time.Minute), errors.New("away"), make(chan struct{})
		var wg sync.WaitGroup
		started, reasons := make([]int, 8), make([]error, 8)
		for b := range started {
			wg.Go(func() {
				started[b], reasons[b] = limiter.RunRequests(t.Context(), 64, func(context.Context, int) error { <-respond; return errUnreachable })
			})
			synctest.Wait()
		}
		close(respond)
		wg.Wait()
		require.Equal(t, []int{2, 0, 0, 0, 0, 0, 0, 0}, started)
		for _, reason := range reasons {
			require.Equal(t, errUnreachable, reason)
		}
		n, reason := limiter.RunRequests(t.Context(), 64, func(context.Context, int) error { return nil })
		require.NoError(t, reason)
		require.Equal(t, 64, n, "the next batch tries again")
	})
}

func TestFanoutBeginsNoRequestThatItsDeadlineWouldCut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		started, reason := fanout.New(2, 10*time.Second).RunRequests(ctx, 64, func(ctx context.Context, _ int) error {
			<-time.After(7 * time.Second)
			return ctx.Err()
		})
		require.EqualError(t, reason, "the receiver is too slow for 2 requests at once: raise concurrency")
		require.Equal(t, 6, started, "at 0, 7 and 14 s")
		require.NoError(t, ctx.Err())
	})
}

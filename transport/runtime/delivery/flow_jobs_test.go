package delivery_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/jobs"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// The oracle is the same outage in plain jobs.
func TestJobsThatWaitAsideBackOffLikeOthers(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const waiting = 300
	callsInTwoMinutes := func(outage error, meanwhile func(*testing.T, *fixture, int)) (calls int32) {
		synctest.Test(t, func(t *testing.T) {
			h := newFixture(t)
			var failures atomic.Int32
			var isOver atomic.Bool
			h.runJobs(t, 0, func(_ context.Context, s sale) error {
				<-time.After(time.Millisecond)
				if s.Key == "healthy" || isOver.Load() {
					return nil
				}
				failures.Add(1)
				return outage
			})
			h.sellEach(t, waiting, 1, 1)
			advance(30 * time.Second)
			failures.Store(0)
			for i := range 12 {
				meanwhile(t, h, i)
				advance(10 * time.Second)
			}
			calls = failures.Load()
			require.True(t, h.outbox.RelayStates()[0].IsPaused)
			healthy := len(h.postings(t))
			isOver.Store(true)
			advance(15 * time.Second)
			require.Len(t, h.postings(t), healthy+waiting)
			require.False(t, h.outbox.RelayStates()[0].IsPaused)
		})
		return calls
	}
	plain := callsInTwoMinutes(errDiskFull, func(*testing.T, *fixture, int) {})
	aside := callsInTwoMinutes(model.WaitForService("mail", "down"), func(t *testing.T, h *fixture, earlier int) {
		h.sell(t, sale{Key: "healthy", Version: int64(earlier + 1)})
		advance(saveTime)
		require.Len(t, h.postings(t), earlier+1, "a healthy job does not wait for the backoff")
	})
	require.InEpsilon(t, plain, aside, 0.4)
}

func TestBriefOutageDoesNotWaitBehindAnotherService(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		var hasFailed atomic.Bool
		h.runJobs(t, 0, func(_ context.Context, s sale) error {
			if s.Key != "payment" {
				return model.WaitForService("mail", "down")
			}
			if !hasFailed.Swap(true) {
				return model.WaitForService("bank", "down")
			}
			return nil
		})
		h.sellEach(t, 100, 1, 1)
		advance(30 * time.Second)
		h.sell(t, sale{Key: "payment", Version: 1})
		advance(time.Second)
		require.Len(t, h.postings(t), 1)
	})
}

func TestNewsEndsAWaitAside(t *testing.T) {
	t.Parallel()
	for _, wait := range []error{model.WaitForService("mail", "down"), model.WaitForUpgrade("too old")} {
		synctest.Test(t, func(t *testing.T) {
			h := newFixture(t)
			var isOver atomic.Bool
			h.runJobs(t, 0, func(context.Context, sale) error {
				if isOver.Load() {
					return nil
				}
				return wait
			})
			h.sell(t, sale{Key: "a", Version: 1})
			advance(time.Minute)
			isOver.Store(true)
			h.sell(t, sale{Key: "a", Version: 2})
			advance(saveTime)
			h.requireOrder(t, 2)
		})
	}
}

func TestJobFindsTheOnlyUpgradedInstance(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newInstancePool(t, 2, time.Millisecond)
		c.addInstances(t, 4)
		for i := range 3 {
			c.workers[fmt.Sprint("n", i+1)].refusal = model.WaitForUpgrade("too old")
		}
		for i := range 10 {
			c.h.sell(t, sale{Key: fmt.Sprint("key", i), Version: 1})
			advance(saveTime)
			c.h.requireOrder(t, i+1)
		}
	})
}

func TestJobOutlastsALiftedTimeLimit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		w := &worker{takes: 5 * time.Minute}
		h.runJobs(t, 0, func(ctx context.Context, s sale) error { return w.prepare(jobs.LiftTimeLimit(ctx), s) })
		h.sell(t, sale{Key: "key", Version: 1})
		advance(w.takes - time.Second)
		require.Empty(t, h.entries(t, model.Retrying))
		advance(5 * time.Second)
		h.requireOrder(t, 1)
	})
}

package scheduler

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/events"
	"holon/transport/status"
)

var errModuleIsDown = status.New(status.Unavailable, "module_unavailable", "no node runs the module")

// A monthly run is missed while its node is down, and catches up before the module that it calls has started.
func TestRunWaitsForAnOutage(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		outageEnds := time.Now().Add(10 * time.Minute)
		var successes int
		h := &testNode{t: t, dir: dir, run: func(context.Context) error {
			if time.Now().Before(outageEnds) {
				return errModuleIsDown
			}
			successes++
			return nil
		}}
		h.setClock("2026-05-31T12:00:00Z")
		_, stop := h.open("@monthly")
		synctest.Wait()
		stop()

		h.setClock("2026-06-02T12:00:00Z")
		s, stop := h.open("@monthly")
		advanceTime(5 * time.Minute)
		require.Len(t, s.Failed(), 1)
		stop()

		s, stop = h.open("@monthly")
		defer stop()
		advanceTime(7 * time.Minute)
		require.Empty(t, s.Failed())
		require.Equal(t, 1, successes)
	})
}

func TestRunIsRetriedLikeAJob(t *testing.T) {
	errNoPaper := errors.New("no paper")
	for name, c := range map[string]struct {
		run func() error
		// minutes has the times of the attempts. The schedule comes at 10 and at 20.
		minutes  []int
		isFailed bool
	}{
		"error":            {func() error { return errNoPaper }, []int{10, 11, 13, 20, 21, 23}, true},
		"panic":            {func() error { panic(errNoPaper) }, []int{10, 11, 13, 20, 21, 23}, true},
		"own cancellation": {func() error { return context.Canceled }, []int{10, 11, 13, 20, 21, 23}, true},
		"permanent":        {func() error { return events.Permanent(errNoPaper) }, []int{10, 20}, true},
		"short pause":      {func() error { return events.RetryAfter(nil, 4*time.Minute) }, []int{10, 14, 18, 22}, false},
		"long pause":       {func() error { return events.RetryAfter(nil, 14*time.Minute) }, []int{10, 24}, false},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				var minutes []int
				h := &testNode{t: t, dir: dir, retryDelays: []time.Duration{time.Minute, 2 * time.Minute}, run: func(context.Context) error {
					minutes = append(minutes, int(time.Since(began).Minutes()))
					return c.run()
				}}
				_, stop := h.open("@every 10m")
				advanceTime(12 * time.Minute)
				stop()
				s, stop := h.open("@every 10m")
				defer stop()
				advanceTime(13 * time.Minute)
				require.Equal(t, c.minutes, minutes)
				require.Equal(t, c.isFailed, len(s.Failed()) == 1)
			})
		})
	}
}

func TestRequestedRunHasAllAttempts(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		var attempts int
		h := &testNode{t: t, dir: dir, retryDelays: []time.Duration{time.Second}, run: func(context.Context) error {
			attempts++
			return errors.New("no paper")
		}}
		s, stop := h.open(Manual)
		defer stop()
		for range 2 {
			s.Run("shop.nightly")
			advanceTime(time.Minute)
		}
		require.Equal(t, 4, attempts)
	})
}

func TestOutcomeOfAnEarlierReleaseHasNoRetry(t *testing.T) {
	t.Parallel()
	for _, outcome := range []string{"", "no paper", "no paper\nretry: later"} {
		fault, retry := decodeOutcome(outcome)
		require.Equal(t, outcome, fault)
		require.Zero(t, retry)
	}
}

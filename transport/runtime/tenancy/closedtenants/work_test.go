package closedtenants_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/tenancy/closedtenants"
)

const name tenancy.Name = "tenant"

func as(t testing.TB, id string) context.Context {
	return callctx.WithEncodedValues(t.Context(), "tenant=%22"+id+"%22")
}

func begin(ctx context.Context, t *testing.T, s *closedtenants.Set) *closedtenants.Work {
	t.Helper()
	w, err := s.BeginTransaction(ctx)
	require.NoError(t, err)
	return w
}

// closeAndAwait closes the tenant a, and returns a function that reports whether AwaitIdle has returned.
func closeAndAwait(t *testing.T, s *closedtenants.Set) (isIdle func() bool) {
	s.Close("a")
	result := make(chan error, 1)
	go func() { result <- s.AwaitIdle(t.Context(), "a") }()
	return func() bool {
		synctest.Wait()
		return len(result) > 0
	}
}

func TestWhatAwaitIdleWaitsFor(t *testing.T) {
	t.Parallel()
	type start = func(*testing.T, *closedtenants.Set) *closedtenants.Work
	for label, tc := range map[string]struct {
		isAwaited bool
		start     start
	}{
		"its transaction":       {true, func(t *testing.T, s *closedtenants.Set) *closedtenants.Work { return begin(as(t, "a"), t, s) }},
		"another's transaction": {false, func(t *testing.T, s *closedtenants.Set) *closedtenants.Work { return begin(as(t, "b"), t, s) }},
		"a transaction for all": {true, func(t *testing.T, s *closedtenants.Set) *closedtenants.Work {
			return begin(name.All().With(t.Context()), t, s)
		}},
		"another's transaction with its statement": {true, func(t *testing.T, s *closedtenants.Set) *closedtenants.Work {
			w := begin(as(t, "b"), t, s)
			require.NoError(t, w.Check(as(t, "a")))
			return w
		}},
		"a job with its key": {true, func(t *testing.T, s *closedtenants.Set) *closedtenants.Work {
			return s.Track(t.Context(), name.Of(as(t, "a")).Key("1001"))
		}},
		"a job with its value": {true, func(t *testing.T, s *closedtenants.Set) *closedtenants.Work { return s.Track(as(t, "a"), "1001") }},
		"a job for all": {false, func(t *testing.T, s *closedtenants.Set) *closedtenants.Work {
			return s.Track(name.All().With(t.Context()), "1001")
		}},
	} {
		t.Run(label, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := closedtenants.New(name)
				w := tc.start(t, s)
				isIdle := closeAndAwait(t, s)
				require.Equal(t, tc.isAwaited, !isIdle())
				w.End()
				require.True(t, isIdle())
			})
		})
	}
}

func TestAwaitIdleWaitsForAStepThatOutlivesItsJobButForNoLaterTransaction(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := closedtenants.New(name)
		job := s.Track(as(t, "a"), "1001")
		isIdle := closeAndAwait(t, s)
		require.False(t, isIdle())
		defer begin(name.All().With(t.Context()), t, s).End()
		step := s.Track(as(t, "a"), "1001")
		job.End()
		require.False(t, isIdle())
		step.End()
		require.True(t, isIdle())
	})
}

// BenchmarkTransaction measures what a transaction with one statement pays.
func BenchmarkTransaction(b *testing.B) {
	withClosed := closedtenants.New(name)
	withClosed.Close("a")
	for label, s := range map[string]*closedtenants.Set{
		"no tenants": closedtenants.New(""), "none closed": closedtenants.New(name), "one closed": withClosed,
	} {
		b.Run(label, func(b *testing.B) {
			ctx := as(b, "b")
			b.ReportAllocs()
			for b.Loop() {
				w, err := s.BeginTransaction(ctx)
				if err != nil || w.Check(ctx) != nil {
					b.Fatal("refused")
				}
				w.End()
			}
		})
	}
}

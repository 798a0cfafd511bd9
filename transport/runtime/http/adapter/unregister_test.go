package adapter_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/http/adapter"
)

func TestUnregisterWaitsForRequestsAndEndsStreams(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		release, ended := make(chan struct{}), make(chan error, 3)
		handler := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			select {
			case <-release:
			case <-r.Context().Done():
			}
			ended <- context.Cause(r.Context())
		})
		a := newServingAdapter(t, handler)
		request := func(streaming bool) bool {
			r := httptest.NewRequest(http.MethodGet, "/", nil)
			if streaming {
				adapter.SetStreaming(r.Header)
			}
			return a.ServeLocal(httptest.NewRecorder(), r, "shop")
		}
		again := func(streaming bool) {
			require.NoError(t, a.Register("shop", handler, ""))
			a.Serve("shop")
			go request(streaming)
			synctest.Wait()
			require.Empty(t, ended, "the end of one run does not end requests of the next")
		}

		go request(false)
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := a.Unregister(ctx, "shop")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "module shop still had running requests (1), which were cancelled")
		require.ErrorIs(t, <-ended, context.Canceled)
		require.False(t, request(false))

		again(true)
		require.NoError(t, a.Unregister(t.Context(), "shop"))
		require.ErrorContains(t, <-ended, "the module is stopping")

		again(false)
		unregistered := make(chan error, 1)
		go func() { unregistered <- a.Unregister(t.Context(), "shop") }()
		synctest.Wait()
		require.Empty(t, unregistered)
		close(release)
		require.NoError(t, <-unregistered)
		require.NoError(t, <-ended)
		require.NoError(t, a.Unregister(t.Context(), "shop"), "there is nothing to do")
	})
}

func TestEachRunHasItsOwnHealthCheck(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var asked atomic.Int64
		ill := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			asked.Add(1)
			w.WriteHeader(http.StatusInternalServerError)
		})
		a := adapter.New(adapter.Params{Log: discardLog})
		a.StartChecks(nil)
		defer a.StopChecks()
		for range 2 {
			asked.Store(0)
			require.NoError(t, a.Register("shop", ill, "/health"))
			require.Zero(t, asked.Load(), "the module has not started yet")
			a.Serve("shop")
			a.Serve("shop")
			require.ErrorContains(t, a.Faults()["shop"], "returned status 500")
			<-time.After(1500 * time.Millisecond)
			require.NoError(t, a.Unregister(t.Context(), "shop"))
			<-time.After(time.Minute)
			require.EqualValues(t, 2, asked.Load())
			require.Empty(t, a.Faults())
		}
	})
}

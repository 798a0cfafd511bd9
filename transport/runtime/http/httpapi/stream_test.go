package httpapi_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/web"
)

// TestHeadOfAStream checks that a HEAD request for a stream ends after the headers.
func TestHeadOfAStream(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var over error
		e := newTestAPI(t, func(a *web.API) {
			web.AddStream(a, public("GET", "/news"), "text/event-stream", func(context.Context, *struct{}) (func(*web.Stream), error) {
				return func(s *web.Stream) { over = s.Wait(nil, time.Hour) }, nil
			})
		})
		w := e.do(t, "HEAD", "/news", nil)
		require.Equal(t, []any{200, "text/event-stream", 0}, []any{w.Code, w.Header().Get("Content-Type"), w.Body.Len()})
		require.ErrorIs(t, over, web.ErrStreamOver)
		e.do(t, "GET", "/news", nil)
		require.NoError(t, over, "a GET waits for news")
	})
}

func TestStreamWithABodyOutlastsTheTimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		over := web.ErrStreamOver
		e := newTestAPI(t, func(a *web.API) {
			web.AddStream(a, public("POST", "/answers"), "text/event-stream", func(context.Context, *titleIn) (func(*web.Stream), error) {
				return func(s *web.Stream) { over = s.Wait(nil, time.Hour) }, nil
			})
		})
		e.do(t, "POST", "/answers", textBody(`{"title":"why"}`))
		require.NoError(t, over)
	})
}

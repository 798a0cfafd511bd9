package httpapi_test

import (
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

// burst describes how a client sends or reads: some bytes, and then a pause.
type burst struct {
	bytes int
	pause time.Duration
}

// TestSlowBodiesArrive checks uploads over slow networks. Phones send 20 to 60 KB a second, with pauses.
func TestSlowBodiesArrive(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		size int
		burst
		want int
		took time.Duration
	}{
		"20 KB a second":        {900_000, burst{20_000, time.Second}, 204, 44 * time.Second},
		"30 KB a second":        {2 << 20, burst{30_000, time.Second}, 204, 69 * time.Second},
		"in bursts":             {900_000, burst{300_000, 25 * time.Second}, 204, 50 * time.Second},
		"a little at a time":    {200_000, burst{500, 100 * time.Millisecond}, 204, 40 * time.Second},
		"just fast enough":      {1 << 20, burst{4 << 10, time.Second}, 204, 255 * time.Second},
		"trickles":              {1 << 20, burst{1, time.Second}, 408, 30 * time.Second},
		"trickles, but lumps":   {1 << 20, burst{20_000, 20 * time.Second}, 408, 35 * time.Second},
		"stops behind the half": {900_000, burst{500_000, time.Hour}, 408, 30 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				e := newTestAPI(t, func(a *web.API) { web.Add(a, public("POST", "/books"), ok) }, func(p *httpapi.Params) { p.Limits.MaxBody = 4 << 20 })
				s, p := serve(t, e, e.limits)
				defer stop(t, s)
				c, began := p.dial(t), time.Now()
				c.send(fmt.Sprintf("POST /books HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n", row.size))
				responded := make(chan struct{})
				defer close(responded)
				go func() {
					for left := row.size; left > 0; left -= row.bytes {
						if _, err := io.WriteString(c, strings.Repeat("x", min(left, row.bytes))); err != nil {
							return // reading the response reports the failure
						}
						select {
						case <-time.After(row.pause):
						case <-responded:
							return
						}
					}
				}()
				r, body := c.receive()
				require.Equal(t, row.want, r.StatusCode, body)
				require.InDelta(t, row.took, time.Since(began), float64(2*time.Second))
				require.NoError(t, c.Close())
			})
		})
	}
}

// TestSlowReadersGetTheirResponse checks that a steady reader is served, and one that stalls or trickles is disconnected, whatever the
// route's timeout is.
func TestSlowReadersGetTheirResponse(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		burst
		whole bool
	}{
		"20 KB a second": {burst{20_000, time.Second}, true},
		"in bursts":      {burst{400_000, 50 * time.Second}, true},
		"trickles":       {burst{100, time.Second}, false},
		"stops":          {burst{100_000, 5 * time.Minute}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				recorder := httpapi.NewRecorder(time.Second)
				e := newTestAPI(t, func(a *web.API) { web.Add(a, public("GET", "/large"), largeResponse) }, func(p *httpapi.Params) { p.Recorder = recorder })
				s, p := serve(t, e, e.limits)
				defer stop(t, s)
				c := p.dial(t)
				c.send("GET /large HTTP/1.1\r\nHost: x\r\n\r\n")
				got := 0
				for b := make([]byte, row.bytes); ; {
					n, err := io.ReadFull(c, b)
					if got += n; err != nil || got > 4<<20 {
						break
					}
					<-time.After(row.pause)
				}
				require.NoError(t, c.Close())
				synctest.Wait()
				require.Equal(t, row.whole, got > 4<<20)
				kept := recorder.List(httpapi.Filter{})
				if row.whole {
					require.Empty(t, kept, "the client was slow, and not the request")
					return
				}
				require.Len(t, kept, 1)
				require.Equal(t, "aborted", kept[0].Code)
				require.Contains(t, kept[0].Why, "write_timeout")
				require.Greater(t, kept[0].Read, 50*time.Second)
			})
		})
	}
}

// TestLateBodiesAreRecorded checks the record of a request whose body timed out.
func TestLateBodiesAreRecorded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		recorder := httpapi.NewRecorder(time.Second)
		var log logBuffer
		e := newTestAPI(t, func(a *web.API) { web.Add(a, public("POST", "/books"), ok) }, func(p *httpapi.Params) {
			p.Recorder, p.Log = recorder, slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		})
		s, p := serve(t, e, e.limits)
		defer stop(t, s)
		c := p.dial(t)
		c.send("POST /books HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\n{")
		r, body := c.receive()
		require.Equal(t, http.StatusRequestTimeout, r.StatusCode)
		require.Contains(t, body, `"code":"request_timeout"`)
		c.requireClosed()
		kept := recorder.List(httpapi.Filter{Kind: httpapi.Failed})
		require.Len(t, kept, 1)
		require.Equal(t, []any{408, "request_timeout", 30 * time.Second}, []any{kept[0].Status, kept[0].Code, kept[0].Waited})
		require.Contains(t, kept[0].Why, "did not arrive in time")
		require.Contains(t, log.String(), "status=408 took=30s why=")
	})
}

package proxy_test

import (
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/routes"
	"holon/modules/gateway/runtime/gatewaystatus"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/testkit/testenv"
)

// drip writes pieces slowly, until it has written all or a write fails.
func drip(w io.Writer, piece string, times int) {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for range times {
		if _, err := io.WriteString(w, piece); err != nil {
			return
		}
		<-tick.C
	}
}

// TestSlowUploadsDoNotCountAgainstUpstream checks that a slow upload neither counts against the upstream nor uses up the route's
// timeout.
func TestSlowUploadsDoNotCountAgainstUpstream(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	u, other := newUpstream(t, echo), newUpstream(t, echo)
	f := newFront(t, with(to("s", "/s", u, other), func(r *routes.Route) { r.Timeout = 1200 * time.Millisecond }),
		with(to("up", "/up", u), func(r *routes.Route) { r.Streams, r.Timeout = true, 1200*time.Millisecond }))
	for _, path := range []string{"/s", "/up"} {
		read, write := io.Pipe()
		go func() {
			drip(write, strings.Repeat("x", 7000), 20)
			_ = write.Close()
		}()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+f.addr+path, read)
		require.NoError(t, err)
		r.ContentLength = 140_000
		resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
		require.NoError(t, err)
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, 200, resp.StatusCode, path)
		require.Len(t, body, 140_000)
	}
	for _, s := range f.router.Services() {
		for _, i := range s.Instances {
			require.Zero(t, i.Failures)
			require.Equal(t, gatewaystatus.Closed, i.Breaker)
		}
	}
}

// TestUnfinishedBodiesEnd checks that a client which stops sending its body gets an error and is disconnected, on every kind of route.
func TestUnfinishedBodiesEnd(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	u := newUpstream(t, echo)
	auth := func(r *routes.Route) { r.Auth = routes.AuthAny }
	outside := newFront(t, with(to("plain", "/plain", u), auth), with(to("feed", "/feed", u), func(r *routes.Route) { auth(r); r.Streams = true }),
		with(to("ws", "/ws", u), func(r *routes.Route) { r.Upgrade = true }), with(to("big", "/big", u), func(r *routes.Route) { auth(r); r.MaxBody = 1 << 30 }),
		to("open", "/open", u))
	here, there := local(t, newShop()), remote(t, newShop())
	ended, all := make(chan string), 0
	stop := func(f *front, path, framing, want string) {
		all++
		go func() {
			c, err := net.Dial("tcp", f.addr)
			if err != nil {
				ended <- err.Error()
				return
			}
			defer func() { _ = c.Close() }()
			_, _ = io.WriteString(c, "POST "+path+" HTTP/1.1\r\nHost: h\r\n"+framing+"\r\n\r\n"+strings.Repeat("1\r\nx\r\n", 100))
			got, _ := io.ReadAll(c) // until the connection is over
			if !strings.HasPrefix(string(got), "HTTP/1.1 "+want) {
				ended <- path + ": " + string(got)
				return
			}
			ended <- ""
		}()
	}
	const short, long, chunked = "Content-Length: 1000", "Content-Length: 100000", "Transfer-Encoding: chunked"
	stop(outside, "/plain", short, "401")
	stop(outside, "/feed", short, "401")
	stop(outside, "/big", chunked, "401")
	stop(outside, "/ws", short, "408")
	for _, framing := range []string{short, long, chunked} {
		stop(outside, "/open", framing, "408")
		stop(here, "/shop/dump", framing, "408")
		stop(there, "/shop/dump", framing, "408")
	}
	late := time.After(time.Minute)
	for range all {
		select {
		case wrong := <-ended:
			require.Empty(t, wrong)
		case <-late:
			t.Fatal("somebody is still there")
		}
	}
	for _, f := range []*front{outside, here, there} {
		for _, key := range f.recorder.List(httpapi.Filter{}) {
			require.Equal(t, []any{408, "request_timeout"}, []any{key.Status, key.Code})
			require.Contains(t, key.Why, "did not arrive in time")
		}
	}
}

// everywhere is an application as a service outside, in the gateway's process and on another node.
func everywhere(t *testing.T, app http.HandlerFunc, edit func(*routes.Route)) map[string]*front {
	return map[string]*front{
		"outside": newFront(t, with(to("shop", "/shop/{rest...}", newUpstream(t, app)), edit)), "here": local(t, app, edit), "there": remote(t, app, edit),
	}
}

// TestActiveResponseOutlastsTimeout checks that the route's timeout limits only the upstream's silence. A response that keeps flowing
// arrives complete, even if the client pauses for longer than the timeout.
func TestActiveResponseOutlastsTimeout(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	const size = 32 << 20 // more than the connections can buffer
	for name, f := range everywhere(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/shop/drips" {
			drip(flushed{w}, "x", 40)
			return
		}
		_, _ = io.Copy(w, io.LimitReader(endless{}, size))
	}, func(r *routes.Route) { r.Timeout = 2 * time.Second }) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, strings.Repeat("x", 40), f.request("GET", "/shop/drips", "").body)
			resp := f.open(t, "/shop/big")
			defer func() { _ = resp.Body.Close() }()
			<-time.After(4 * time.Second)
			n, err := io.Copy(io.Discard, resp.Body)
			require.NoError(t, err)
			require.Equal(t, int64(size), n)
			require.Empty(t, f.recorder.List(httpapi.Filter{}))
		})
	}
}

// open sends a request, and leaves the response body to the test.
func (f *front) open(t *testing.T, path string) *http.Response {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+f.addr+path, nil)
	require.NoError(t, err)
	resp, err := http.DefaultClient.Do(r)
	require.NoError(t, err, path)
	return resp
}

// flushed sends each piece at once.
type flushed struct{ http.ResponseWriter }

func (f flushed) Write(p []byte) (int, error) {
	n, err := f.ResponseWriter.Write(p)
	return n, errors.Join(err, http.NewResponseController(f.ResponseWriter).Flush())
}

// endless is a body that never ends.
type endless struct{}

func (endless) Read(p []byte) (int, error) { return len(p), nil }

// TestSilentUpstreamTimesOut covers silence before and during a response. The error must name the setting.
func TestSilentUpstreamTimesOut(t *testing.T) {
	t.Parallel()
	for name, f := range everywhere(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/shop/known" {
			w.Header().Set("Content-Length", "8")
		}
		if r.URL.Path != "/shop/none" {
			_, _ = flushed{w}.Write([]byte("half"))
		}
		<-r.Context().Done()
	}, func(r *routes.Route) { r.Timeout = 300 * time.Millisecond }) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			setting := "timeout of route shop"
			if name != "outside" {
				setting = "gateway.request_timeout"
			}
			a := f.request("GET", "/shop/none", "")
			require.Equal(t, []any{http.StatusGatewayTimeout, "upstream_timeout"}, []any{a.code, a.problem()})
			require.Contains(t, a.body, "did not answer within 300ms ("+setting)
			for _, path := range []string{"/shop/half", "/shop/known"} {
				resp := f.open(t, path)
				got, err := io.ReadAll(resp.Body)
				_ = resp.Body.Close()
				require.ErrorIs(t, err, io.ErrUnexpectedEOF, "half an answer must not look whole")
				require.Equal(t, "half", string(got))
			}
			var kept []httpapi.Request
			require.Eventually(t, func() bool { kept = f.recorder.List(httpapi.Filter{}); return len(kept) == 3 }, time.Minute, time.Millisecond)
			for i, want := range []int{200, 200, 504} {
				require.Equal(t, []any{want, "upstream_timeout"}, []any{kept[i].Status, kept[i].Code})
				require.Contains(t, kept[i].Why, setting)
			}
		})
	}
}

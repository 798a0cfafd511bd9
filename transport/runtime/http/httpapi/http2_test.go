package httpapi_test

import (
	"context"
	"fmt"
	"io"
	"math"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"

	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

// pathRouter finds proxy routes by their paths.
type pathRouter map[string]*httpapi.ProxyRoute

func (o pathRouter) Find(r *http.Request) *httpapi.ProxyRoute { return o[r.URL.Path] }

// http2Fixture is an API that is served over HTTP/2 in a synctest bubble.
type http2Fixture struct {
	*testAPI
	*pipes
	server   *httpapi.Server
	recorder *httpapi.Recorder
	// release ends the requests to /deaf, whose handler reads nothing and ignores a disconnect.
	release chan struct{}
}

func withHTTP2(t *testing.T, test func(*testing.T, *http2Fixture), options ...func(*httpapi.Params)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &http2Fixture{recorder: httpapi.NewRecorder(time.Second), release: make(chan struct{})}
		w.testAPI = newTestAPI(t, func(a *web.API) {
			web.Add(a, public("POST", "/books"), ok)
			web.Add(a, public("GET", "/books"), ok)
			web.Add(a, public("GET", "/large"), largeResponse)
			web.AddStream(a, public("GET", "/events"), "text/event-stream", func(context.Context, *struct{}) (func(*web.Stream), error) {
				return func(s *web.Stream) {
					for err := error(nil); err == nil; err = s.Wait(nil, time.Hour) {
						_, _ = io.WriteString(s, "x")
					}
				}, nil
			})
		}, append(options, clearHTTP2, func(p *httpapi.Params) { p.Recorder = w.recorder })...)
		count := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			n, err := io.Copy(io.Discard, r.Body)
			w.Header().Set("Connection", "close")
			fmt.Fprint(w, n, err)
		})
		w.SetProxyRouter(pathRouter{
			"/count":  {Name: "count", Handler: count},
			"/pieces": {Name: "pieces", Handler: count, Streams: true},
			"/call":   {Name: "call", Handler: count, GRPC: true},
			"/deaf":   {Name: "deaf", Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-w.release })},
		})
		w.server, w.pipes = serve(t, w.testAPI, w.limits)
		defer stop(t, w.server)
		defer close(w.release)
		test(t, w)
	})
}

func TestHTTP2RefusalsEndOnlyTheirStream(t *testing.T) {
	withHTTP2(t, func(t *testing.T, w *http2Fixture) {
		c := w.dial2(t)
		for _, row := range []struct {
			request []string
			status  int
			says    string
		}{
			{[]string{"GET", "/books?" + strings.Repeat("x", 9000)}, 414, "gateway.max_url"},
			{[]string{"GET", "/books", "x", strings.Repeat("x", 100<<10)}, 431, "gateway.max_header_size"},
			{append([]string{"GET", "/books"}, strings.Fields(strings.Repeat("x y ", 101))...), 431, "gateway.max_header_fields"},
			{[]string{"POST", "/books", "content-length", "2000000"}, 413, "gateway.max_body"},
			{[]string{"GET /admin", "/count"}, 400, ":method"},
			{[]string{"GET", "/count?a HTTP/1.1"}, 400, "space"},
			{[]string{"GET", "/count", ":authority", "a b"}, 400, ":authority"},
			{[]string{"GET", "/count", "host", "other"}, 400, "more than one host"},
			{[]string{"POST", "/count", "content-length", "five"}, 400, "Content-Length"},
		} {
			got := c.roundTrip(row.request[0], row.request[1], row.request[2:]...)
			require.Equal(t, row.status, got.status, row.says)
			require.Equal(t, "application/problem+json", got.header.Get("Content-Type"))
			require.Contains(t, got.body, row.says)
		}
		require.Equal(t, 5, w.refusalCount(t, "malformed"))
		// Whether net/http resets these streams before holon can refuse them depends on the release of Go.
		for _, request := range [][]string{
			{"GET", "http://other/count"},
			{"GET", "/count", "content-length", "5"},
			{"POST", "/count", "content-length", "5", "content-length", "6"},
		} {
			got := c.roundTrip(request[0], request[1], request[2:]...)
			require.True(t, got.reset || got.status == http.StatusBadRequest, "%q got %d", request, got.status)
		}
		require.Equal(t, "0 <nil>", c.roundTrip("GET", "/count", "host", "x").body)
		require.Nil(t, c.roundTrip("GET", "/books").goneAway, "a handler has said Connection: close")
	})
}

// TestHTTP2EarlyResponseIsAheadOfItsReset checks the pause before the reset, without which curl would drop the response.
func TestHTTP2EarlyResponseIsAheadOfItsReset(t *testing.T) {
	withHTTP2(t, func(t *testing.T, w *http2Fixture) {
		c, began := w.dial2(t), time.Now()
		id := c.begin("POST", "/books", "content-length", "2000000")
		require.Equal(t, 413, (<-c.events).status)
		require.Contains(t, (<-c.events).body, "too_large")
		require.Zero(t, time.Since(began))
		require.True(t, c.readResponse(id).ended)
		require.Equal(t, 100*time.Millisecond, time.Since(began))
	})
}

// TestHTTP2ReadAfterTheHandlerKeepsTheConnection has a handler that leaves a goroutine reading the body, as a proxy does after an early
// response. The client reads nothing at first, so the response is still unsent when the body arrives.
func TestHTTP2ReadAfterTheHandlerKeepsTheConnection(t *testing.T) {
	withHTTP2(t, func(t *testing.T, w *http2Fixture) {
		early := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			go func() { _, _ = r.Body.Read(make([]byte, 16<<10)) }() // the bubble waits for it
			synctest.Wait()
			w.WriteHeader(http.StatusAccepted)
		})
		w.SetProxyRouter(pathRouter{"/early": {Name: "early", Handler: early}})
		c := newDeafFrameClient(t, w.dial(t))
		id := c.begin("POST", "/early")
		for _, isLast := range []bool{false, true} {
			<-time.After(time.Millisecond) // the server has done all that it can
			require.NoError(t, c.WriteData(id, isLast, make([]byte, 16<<10)))
		}
		synctest.Wait()
		go c.listen() // the bubble waits for it
		require.Equal(t, http.StatusAccepted, c.readResponse(id).status)
		require.Equal(t, http.StatusNoContent, c.roundTrip("GET", "/books").status)
	})
}

func TestHTTP2SlowBodies(t *testing.T) {
	for name, row := range map[string]struct {
		path    string
		headers []string
		burst
		times int
		want  string
	}{
		"a slow line":       {"/count", nil, burst{8 << 10, 2 * time.Second}, 30, "245760 <nil>"},
		"trickles":          {"/count", nil, burst{1, 7 * time.Second}, 10, "5 i/o timeout"},
		"streams":           {"/pieces", nil, burst{1, 50 * time.Second}, 5, "5 <nil>"},
		"a stream stops":    {"/pieces", nil, burst{1, 61 * time.Second}, 1, "1 i/o timeout"},
		"a gRPC call rests": {"/call", []string{"content-type", "application/grpc"}, burst{1, 24 * time.Hour}, 2, "2 <nil>"},
	} {
		t.Run(name, func(t *testing.T) {
			withHTTP2(t, func(t *testing.T, w *http2Fixture) {
				c := w.dial2(t)
				id := c.begin("POST", row.path, row.headers...)
				for range row.times {
					require.NoError(t, c.WriteData(id, false, make([]byte, row.bytes)))
					<-time.After(row.pause)
				}
				require.NoError(t, c.WriteData(id, true, nil))
				require.Equal(t, row.want, c.readResponse(id).body)
				require.Equal(t, strings.Count(row.want, "timeout"), w.refusalCount(t, "body_timeout"))
			})
		})
	}
}

// TestHTTP2UploadsShareThePace checks that the minimum throughput is shared by a connection's uploads. A browser sends all its files
// at once.
func TestHTTP2UploadsShareThePace(t *testing.T) {
	withHTTP2(t, func(t *testing.T, w *http2Fixture) {
		c := w.dial2(t)
		var ids []uint32
		for range 10 {
			ids = append(ids, c.begin("POST", "/count"))
		}
		for range 10 {
			<-time.After(10 * time.Second)
			for _, id := range ids {
				require.NoError(t, c.WriteData(id, false, make([]byte, 5000)))
			}
		}
		for _, id := range ids {
			require.NoError(t, c.WriteData(id, true, nil))
			require.Equal(t, "50000 <nil>", c.readResponse(id).body)
		}
	})
}

func TestHTTP2LateBodyIsRecorded(t *testing.T) {
	withHTTP2(t, func(t *testing.T, w *http2Fixture) {
		c := w.dial2(t)
		late := c.begin("POST", "/books")
		require.Equal(t, 204, c.roundTrip("GET", "/books").status)
		require.Contains(t, c.readResponse(late).body, `"code":"request_timeout"`)
		require.Equal(t, 204, c.roundTrip("GET", "/books").status)
		kept := w.recorder.List(httpapi.Filter{Kind: httpapi.Failed})
		require.Len(t, kept, 1)
		require.Equal(t, []any{408, 30 * time.Second}, []any{kept[0].Status, kept[0].Waited})
	})
}

func TestHTTP2StalledUploadsStarveNobody(t *testing.T) {
	withHTTP2(t, func(t *testing.T, w *http2Fixture) {
		c := w.dial2(t)
		var id uint32
		for range 15 {
			id = c.begin("POST", "/deaf")
			for range 16 { // the server would reset a stream that is over a window
				require.NoError(t, c.WriteData(id, false, make([]byte, 16<<10)))
			}
		}
		other := c.begin("POST", "/count")
		require.NoError(t, c.WriteData(other, true, make([]byte, 16<<10)))
		require.Equal(t, "16384 <nil>", c.readResponse(other).body)
		require.NoError(t, c.WriteData(id, false, []byte("x")))
		require.True(t, c.readResponse(id).reset, "no more is kept of one body")
	})
}

// TestHTTP2ClientWithoutAWindow checks that the stream is reset, even if the whole response fits into net/http's buffer.
func TestHTTP2ClientWithoutAWindow(t *testing.T) {
	withHTTP2(t, func(t *testing.T, w *http2Fixture) {
		c := w.dial2(t, http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0})
		for i, path := range []string{"/large", "/count"} {
			began := time.Now()
			require.True(t, c.roundTrip("GET", path).reset)
			require.Equal(t, time.Minute, time.Since(began))
			require.Equal(t, i+1, w.refusalCount(t, "write_timeout"))
		}
		require.Equal(t, 204, c.roundTrip("GET", "/books").status)
		kept := w.recorder.List(httpapi.Filter{})
		require.Len(t, kept, 1)
		require.Equal(t, []any{"aborted", time.Minute}, []any{kept[0].Code, kept[0].Read})
		require.Contains(t, kept[0].Why, "write_timeout")
		require.NotContains(t, w.log.String(), "panicked")

		c = w.dial2(t, http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30})
		require.Len(t, c.roundTrip("GET", "/large").body, 65535, "the window of the connection")
		require.True(t, c.roundTrip("GET", "/count").reset)
	})
}

func TestHTTP2ClientThatReadsNothing(t *testing.T) {
	withHTTP2(t, func(t *testing.T, w *http2Fixture) {
		newDeafFrameClient(t, w.dial(t)).begin("GET", "/large")
		<-time.After(63 * time.Second)
		require.Equal(t, []int{0, 0, 1}, []int{w.server.InFlight(), w.server.Connections(), w.refusalCount(t, "write_timeout")})
	})
}

func TestHTTP2SlowHeadersAreCut(t *testing.T) {
	withHTTP2(t, func(t *testing.T, w *http2Fixture) {
		for i, begin := range []func() (wait func()){
			func() func() {
				c := w.dial(t)
				c.send(http2.ClientPreface[:10])
				return func() { _, _ = io.ReadAll(c) }
			},
			func() func() { c := w.dial(t); c.send(http2.ClientPreface[:20]); return c.requireClosed },
			func() func() {
				c := w.dial2(t)
				c.send("\x00\x00\x20\x01\x05\x00\x00\x00\x01\x82")
				return c.awaitClose
			},
			func() func() {
				c := w.dial2(t)
				require.NoError(t, c.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte{0x82}}))
				<-time.After(4 * time.Second)
				require.NoError(t, c.WriteContinuation(1, false, []byte{0x86}))
				return c.awaitClose
			},
		} {
			began := time.Now()
			begin()()
			require.Equal(t, 5*time.Second, time.Since(began), i)
			require.Equal(t, i+1, w.refusalCount(t, "read_header_timeout"))
		}
	})
}

func TestHTTP2IdleConnections(t *testing.T) {
	withHTTP2(t, func(t *testing.T, w *http2Fixture) {
		busy, idle := w.dial2(t), w.dial2(t)
		events := busy.begin("GET", "/events")
		require.Equal(t, 204, idle.roundTrip("GET", "/books").status)
		<-time.After(2 * time.Second)
		third, began := w.dial2(t), time.Now()
		idle.awaitClose()
		require.Equal(t, 204, third.roundTrip("GET", "/books").status)
		require.Zero(t, time.Since(began), "the idle one has made room")
		third.awaitClose()
		require.InDelta(t, w.limits.IdleTimeout, time.Since(began), float64(time.Second))
		<-time.After(time.Hour)
		w.server.StartDrain()
		got := busy.readResponse(events)
		require.Equal(t, []any{"xx", true}, []any{got.body, got.ended}, "a stream lasts until the server is lame")
		require.Empty(t, busy.pings, "pings are off by default")
	}, func(p *httpapi.Params) { p.Limits.MaxConns = 2 })
}

func TestHTTP2PingsEndOnlyASilentClient(t *testing.T) {
	withHTTP2(t, func(t *testing.T, w *http2Fixture) {
		c, began := w.dial2(t), time.Now()
		c.begin("POST", "/call", "content-type", "application/grpc")
		for range 10 {
			require.NoError(t, c.WritePing(true, <-c.pings))
		}
		require.Equal(t, 10*w.limits.PingInterval, time.Since(began))
		require.Equal(t, 1, w.server.InFlight())

		began = time.Now()
		c.awaitClose()
		require.Equal(t, w.limits.PingInterval+w.limits.PingTimeout, time.Since(began))
		synctest.Wait()
		require.Zero(t, w.server.InFlight())

		idle, began := w.dial2(t), time.Now()
		for range 2 {
			require.NoError(t, idle.WritePing(true, <-idle.pings))
		}
		idle.awaitClose()
		require.InDelta(t, w.limits.IdleTimeout, time.Since(began), float64(time.Second), "pings do not keep an unused connection open")
	}, func(p *httpapi.Params) { p.Limits.PingInterval = 30 * time.Second })
}

// TestHTTP2WorkIsBounded checks the limit on handlers, whether a client resets its streams or disconnects.
func TestHTTP2WorkIsBounded(t *testing.T) {
	withHTTP2(t, func(t *testing.T, w *http2Fixture) {
		c, other := w.dial2(t), w.dial2(t)
		for range 10 {
			require.NoError(t, c.WriteRSTStream(c.begin("GET", "/deaf"), http2.ErrCodeCancel))
		}
		synctest.Wait()
		require.Equal(t, 3, w.server.InFlight())
		require.NoError(t, c.Close())
		synctest.Wait()
		require.True(t, w.server.Full(), "its handlers keep the connection's place")

		other.begin("GET", "/deaf")
		other.begin("GET", "/deaf")
		synctest.Wait()
		got := other.roundTrip("GET", "/books")
		require.Equal(t, []any{503, "1", 1}, []any{got.status, got.header.Get("Retry-After"), w.refusalCount(t, "max_connections")})
		require.Contains(t, got.body, `"code":"crowded"`)
		for range 3 {
			w.release <- struct{}{}
		}
		synctest.Wait()
		require.Equal(t, 1, w.server.Connections())
	}, func(p *httpapi.Params) { p.Limits.MaxConns, p.Limits.MaxStreams = 2, 3 })
}

// TestHTTP2AddressLeavesCapacityForOthers covers requests that run, and requests whose refusal the client does not read.
func TestHTTP2AddressLeavesCapacityForOthers(t *testing.T) {
	withHTTP2(t, func(t *testing.T, w *http2Fixture) {
		for range 2 { // the second round shows that the capacity is released
			var greedy []*frameClient
			for range 8 {
				c := w.dial2(t, http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0})
				for range 10 {
					c.begin("GET", "/events")
					synctest.Wait()
				}
				greedy = append(greedy, c)
			}
			require.Equal(t, 8+10, w.server.InFlight(), "one for each connection, and a quarter of the room")
			other := newFrameClient(t, w.dialFrom(t, "192.0.2.2:1"))
			for range 10 {
				other.begin("GET", "/events")
				require.Equal(t, 200, (<-other.events).status)
				require.Equal(t, "x", (<-other.events).body)
			}
			for _, c := range append(greedy, other) {
				require.NoError(t, c.Close())
			}
			synctest.Wait()
		}
	}, func(p *httpapi.Params) {
		p.Limits.MaxConns, p.Limits.MaxConnsPerAddress, p.Limits.MaxStreams = 40, 8, 10
	})
}

func TestHTTP2StreamsAreShedOneByOne(t *testing.T) {
	d := &fakeAdmission{open: true}
	withHTTP2(t, func(t *testing.T, w *http2Fixture) {
		c := w.dial2(t)
		upload := c.begin("POST", "/count")
		synctest.Wait()
		d.open = false
		got := c.roundTrip("GET", "/books", "authorization", "Bearer x")
		require.Equal(t, []any{503, "1", 1}, []any{got.status, got.header.Get("Retry-After"), w.refusalCount(t, "overload")})
		require.Contains(t, got.body, `"code":"crowded"`)
		require.NoError(t, c.WriteData(upload, true, []byte("in")))
		require.Equal(t, "2 <nil>", c.readResponse(upload).body)
		require.Equal(t, []httpapi.AdmissionHints{{}, {Known: true}}, d.says)
		require.Equal(t, 1, d.left)
	}, func(p *httpapi.Params) { p.Admission = d })
}

func TestHTTP2DrainLosesNoRequest(t *testing.T) {
	withHTTP2(t, func(t *testing.T, w *http2Fixture) {
		c := w.dial2(t)
		w.server.StartDrain()
		require.Equal(t, uint32(math.MaxInt32), *(<-c.events).goneAway, "an idle connection is told")
		require.Equal(t, 204, c.roundTrip("GET", "/books").status, "a request that has crossed it is answered")

		fresh := w.dial2(t)
		require.Empty(t, fresh.events, "a new client gets one answer at least")
		upload := fresh.begin("POST", "/count")
		require.Equal(t, 204, fresh.roundTrip("GET", "/books").status)
		require.NotNil(t, (<-fresh.events).goneAway)

		stopped := make(chan error, 1)
		go func() { stopped <- w.server.Shutdown(t.Context()) }()
		require.Equal(t, uint32(1), *(<-c.events).goneAway)
		c.awaitClose()
		<-time.After(10 * time.Second)
		require.Empty(t, stopped)
		require.NoError(t, fresh.WriteData(upload, true, []byte("late")))
		require.Equal(t, "4 <nil>", fresh.readResponse(upload).body)
		require.NoError(t, <-stopped)
	})
}

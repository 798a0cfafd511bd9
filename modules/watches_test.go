package modules_test

import (
	"bufio"
	"context"
	"errors"
	"math/big"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/web"
)

// sighting is an event with text marshalers.
type sighting struct {
	N     int64                   `json:"n"`
	Share *big.Rat                `json:"share,omitempty"`
	Seen  map[netip.Addr]struct{} `json:"seen,omitempty"`
	Note  *unwritable             `json:"note,omitempty"`
}

type unwritable struct{ _ int }

func (unwritable) MarshalText() ([]byte, error) { return nil, errors.New("out of ink") }
func (*unwritable) UnmarshalText([]byte) error  { return nil }

func skyTopic(name string) contract.Topic[sighting] {
	return contract.Topic[sighting]{Name: name, Schema: 1, Key: func(sighting) string { return "k" }, Version: func(s sighting) int64 { return s.N }}
}

var sighted, unwatched = skyTopic("sky.sighted"), skyTopic("sky.unwatched")

// sky is a module that publishes sightings.
type sky struct {
	sql    *moduledb.Queries[sqlconn.DBTX]
	outbox *events.Outbox
}

func (s *sky) module() modules.Module {
	return modules.New(contract.Contract{Module: "sky", Major: 1, Topics: []contract.AnyTopic{sighted, unwatched}},
		modules.Database(fstest.MapFS{"00001_sky.sql": {Data: []byte("-- +goose Up\nCREATE TABLE stars (id text PRIMARY KEY);\n")}}),
		fx.Invoke(func(d *moduledb.DB, o *events.Outbox) {
			s.outbox = o
			s.sql = moduledb.Bind(d, func(_ context.Context, c sqlconn.DBTX) (sqlconn.DBTX, error) { return c, nil })
		}))
}

func (s *sky) write(t *testing.T, fn func(context.Context) error) error {
	return s.sql.Write(t.Context(), func(ctx context.Context, _ sqlconn.DBTX) error { return fn(ctx) })
}

func (s *sky) publish(t *testing.T, e sighting) {
	t.Helper()
	require.NoError(t, s.write(t, func(ctx context.Context) error { return s.outbox.Publish(ctx, sighted.Fact(e)) }))
}

// watcherOf is a module without storage.
func watcherOf(name string, watchers ...any) modules.Module {
	return modules.New(contract.Contract{Module: name}, watchers...)
}

// inEachMode is modulestest.Each for tests whose modules keep state.
func inEachMode(t *testing.T, test func(*testing.T, modulestest.Mode)) {
	for _, mode := range modulestest.Modes() {
		t.Run(mode.Name, func(t *testing.T) {
			if mode != modulestest.Wire {
				testenv.Slow(t)
			}
			t.Parallel()
			test(t, mode)
		})
	}
}

func TestWatchersReceiveOnlyCommittedEvents(t *testing.T) {
	t.Parallel()
	inEachMode(t, func(t *testing.T, mode modulestest.Mode) {
		var s sky
		received, missed, release := make(chan sighting, 100), make(chan struct{}, 100), make(chan struct{})
		n := modulestest.Start(t, mode, []modules.Module{
			s.module(),
			watcherOf("eye", modules.Watch(sighted, func(_ context.Context, e sighting) { received <- e })),
			watcherOf("clumsy", modules.Watch(sighted, func(context.Context, sighting) { panic("ouch") }),
				modules.Missed(func(context.Context) { missed <- struct{}{} })),
			watcherOf("slow", modules.Watch(sighted, func(ctx context.Context, _ sighting) {
				select {
				case <-release:
				case <-ctx.Done():
				}
			})),
		})
		first := sighting{N: 1, Share: big.NewRat(1, 3), Seen: map[netip.Addr]struct{}{netip.MustParseAddr("::1"): {}}}
		s.publish(t, first)
		require.Equal(t, first, <-received)

		undone := errors.New("undone")
		require.ErrorIs(t, s.write(t, func(ctx context.Context) error {
			return errors.Join(s.outbox.Publish(ctx, sighted.Fact(sighting{N: -1})), undone)
		}), undone)
		require.ErrorContains(t, s.write(t, func(ctx context.Context) error {
			return s.outbox.Publish(ctx, sighted.Fact(sighting{N: -2, Note: &unwritable{}}))
		}), "out of ink")
		require.NoError(t, s.write(t, func(ctx context.Context) error {
			return errors.Join(s.outbox.Publish(ctx, unwatched.Fact(sighting{N: -3})), s.outbox.PublishAt(ctx, time.Now(), sighted.Fact(sighting{N: 2})))
		}))
		require.Equal(t, sighting{N: 2}, <-received, "the event of the timer, and none of the others")

		close(release)
		n.AwaitEvents(t)
		n.Restart(t, "eye")
		s.publish(t, sighting{N: 3})
		n.Restart(t, "sky") // the stop sends the queued events first
		for i := range int64(10) {
			s.publish(t, sighting{N: 4 + i})
		}
		n.AwaitEvents(t)
		require.Len(t, received, 11)
		for i := range int64(11) {
			require.Equal(t, sighting{N: 3 + i}, <-received)
		}
		require.Len(t, missed, 13, "one for each panic")
	})
}

// TestStreamsGetWatchedEvents feeds the streams of a plain handler, and those of typed routes on the gateway's node.
func TestStreamsGetWatchedEvents(t *testing.T) {
	t.Parallel()
	odd := func(e sighting) (any, bool) { return e, e.N%2 == 1 }
	plain := modules.New(contract.Contract{Module: "plain", Major: 1}, modules.Handler(modules.HTTP{
		Prefix: "/plain/", Access: web.Public, Streams: true,
		Handler: func(feed *events.Feed[sighting]) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_ = feed.Serve(web.OpenStream(w, r, "text/event-stream"), odd)
			})
		},
	}))
	plain = plain.With(modules.Feed(sighted))
	inEachMode(t, func(t *testing.T, mode modulestest.Mode) {
		var s sky
		typed := s.module().With(modules.Feed(sighted), modules.Routes(func(a *web.API, feed *events.Feed[sighting]) {
			web.AddStream(a, web.Route{ID: "watch-sky", Method: http.MethodGet, Path: "/sky", Summary: "Watch the sky", Access: web.Public}, "text/event-stream",
				func(context.Context, *struct{}) (func(*web.Stream), error) {
					return func(s *web.Stream) { _ = feed.Serve(s, odd) }, nil
				})
		}))
		server := httptest.NewServer(modulestest.Start(t, mode, []modules.Module{gatewayfx.Module(), typed, plain}).API)
		defer server.Close()
		var streams []*bufio.Scanner
		for _, path := range []string{"/plain/", "/sky", "/sky"} {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL+path, nil)
			require.NoError(t, err)
			resp, err := server.Client().Do(req)
			require.NoError(t, err)
			defer resp.Body.Close()
			require.Equal(t, http.StatusOK, resp.StatusCode)
			streams = append(streams, bufio.NewScanner(resp.Body))
		}
		for i := range int64(3) {
			s.publish(t, sighting{N: 1 + i})
		}
		for _, lines := range streams {
			var got []string
			for len(got) < 2 && lines.Scan() {
				if line := lines.Text(); line != "" && line != ":" {
					got = append(got, line)
				}
			}
			require.Equal(t, []string{`data: {"n":1}`, `data: {"n":3}`}, got)
		}
	})
}

func TestWatchesThatContradictTheirDeclaration(t *testing.T) {
	t.Parallel()
	for want, m := range map[string]modules.Module{
		"module eye watches no topic: add modules.Watch": watcherOf("eye", modules.Missed(func(context.Context) {})),
		`module "eye" watches "sky.other", which module "sky" does not publish`: watcherOf("eye",
			modules.Watch(skyTopic("sky.other"), func(context.Context, sighting) {})),
	} {
		var host *kernel.Host
		all := []modules.Module{m, new(sky).module(), toy("gateway", nil)}
		require.ErrorContains(t, build(t, kernel.Placement{All: kernel.OpenAll(all...), Placed: []string{"eye", "gateway"}}, t.TempDir(), &host), want)
	}
}

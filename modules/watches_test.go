package modules_test

import (
	"bufio"
	"context"
	"errors"
	"io/fs"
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
	"holon/modules/storage"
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
	sql    *storage.Queries[storage.DBTX]
	outbox *events.Outbox
}

func (s *sky) module() modules.Module {
	return modules.Module{
		Name: "sky", Contract: contract.Contract{Module: "sky", Major: 1, Topics: []contract.AnyTopic{sighted, unwatched}},
		Offer: fx.Options(
			modules.Storage(func() (fs.FS, error) {
				return fstest.MapFS{"00001_sky.sql": {Data: []byte("-- +goose Up\nCREATE TABLE stars (id text PRIMARY KEY);\n")}}, nil
			}),
			fx.Invoke(func(d *storage.DB, o *events.Outbox) {
				s.outbox = o
				s.sql = storage.Bind(d, func(_ context.Context, c storage.DBTX) (storage.DBTX, error) { return c, nil })
			}),
		),
	}
}

func (s *sky) write(t *testing.T, fn func(context.Context) error) error {
	return s.sql.Write(t.Context(), func(ctx context.Context, _ storage.DBTX) error { return fn(ctx) })
}

func (s *sky) publish(t *testing.T, e sighting) {
	t.Helper()
	require.NoError(t, s.write(t, func(ctx context.Context) error { return s.outbox.Publish(ctx, sighted.Fact(e)) }))
}

// watcherOf is a module without storage that has these watchers of sighted.
func watcherOf(name string, watchers ...events.Watcher) modules.Module {
	return modules.Module{Name: name, Watches: []contract.AnyTopic{sighted}, Offer: modules.Watches(func() []events.Watcher { return watchers })}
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
			watcherOf("eye", events.Watch(sighted, func(_ context.Context, e sighting) { received <- e })),
			watcherOf("clumsy", events.Watch(sighted, func(context.Context, sighting) { panic("ouch") }),
				events.Missed(func(context.Context) { missed <- struct{}{} })),
			watcherOf("slow", events.Watch(sighted, func(ctx context.Context, _ sighting) {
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

// TestStreamsGetWatchedEvents feeds the streams of a plain handler, and those of a Surface on the gateway's node.
func TestStreamsGetWatchedEvents(t *testing.T) {
	t.Parallel()
	odd := func(e sighting) (any, bool) { return e, e.N%2 == 1 }
	plain := modules.FromHTTP(modules.HTTP{
		Name: "plain", Version: "1.0.0", Prefix: "/plain/", Access: web.Public, Streams: true,
		Handler: func(feed *events.Feed[sighting]) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_ = feed.Serve(web.OpenStream(w, r, "text/event-stream"), odd)
			})
		},
	})
	plain.Watches = []contract.AnyTopic{sighted}
	plain.Offer = fx.Options(plain.Offer, modules.Watches(func() (*events.Feed[sighting], []events.Watcher) {
		feed := new(events.Feed[sighting])
		return feed, feed.Watch(sighted)
	}))
	inEachMode(t, func(t *testing.T, mode modulestest.Mode) {
		var s sky
		typed := s.module()
		typed.SurfaceWatches = []contract.AnyTopic{sighted}
		typed.Surface = func() (web.Surface, []events.Watcher) {
			feed := new(events.Feed[sighting])
			return web.Surface{Module: "sky", Routes: func(a *web.API) {
				web.AddStream(a, web.Route{ID: "watch-sky", Method: http.MethodGet, Path: "/sky", Summary: "Watch the sky", Access: web.Public}, "text/event-stream",
					func(context.Context, *struct{}) (func(*web.Stream), error) {
						return func(s *web.Stream) { _ = feed.Serve(s, odd) }, nil
					})
			}}, feed.Watch(sighted)
		}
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
	watch := func(topic contract.Topic[sighting]) events.Watcher {
		return events.Watch(topic, func(context.Context, sighting) {})
	}
	with := func(m modules.Module, change func(*modules.Module)) modules.Module {
		change(&m)
		return m
	}
	eye := watcherOf("eye", watch(sighted))
	for want, m := range map[string]modules.Module{
		"module eye has watchers and declares no topics for them: list the topics in Module.Watches": with(eye, func(m *modules.Module) { m.Watches = nil }),
		"module eye watches sky.unwatched without declaring it: add the topic to Module.Watches":     watcherOf("eye", watch(sighted), watch(unwatched)),
		"module eye has no watcher for sky.sighted: add an events.Watch, or remove the topic":        watcherOf("eye"),
		`module "eye" has topics in Module.Watches and no watchers: add modules.Watch`:               with(eye, func(m *modules.Module) { m.Offer = fx.Options() }),
		`module "eye" watches "sky.other", which module "sky" does not publish`: with(eye, func(m *modules.Module) {
			m.Watches = []contract.AnyTopic{skyTopic("sky.other")}
		}),
		"modules.Routes of module eye has no watchers for the topics in Module.SurfaceWatches": with(eye, func(m *modules.Module) {
			m.SurfaceWatches, m.Surface = m.Watches, func() web.Surface { return web.Surface{} }
		}),
		"modules.Routes of module eye has watchers and declares no topics for them: list the topics in Module.SurfaceWatches": with(eye, func(m *modules.Module) {
			m.Surface = func() (web.Surface, []events.Watcher) { return web.Surface{}, []events.Watcher{watch(sighted)} }
		}),
	} {
		var host *modules.Host
		all := []modules.Module{m, new(sky).module(), toy("gateway", nil)}
		require.ErrorContains(t, build(t, modules.Placement{All: all, Placed: []string{"eye", "gateway"}}, t.TempDir(), &host), want)
	}
}

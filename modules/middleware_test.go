package modules_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/go-kit/kit/endpoint"
	"github.com/go-kit/kit/ratelimit"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/sony/gobreaker"
	"github.com/stretchr/testify/require"
	"golang.org/x/time/rate"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
	"holon/transport/web"
)

// callRecorder records the calls of middleware and handlers, in order. It can also serve as the output of a logger.
type callRecorder struct {
	mu  sync.Mutex
	all []string
}

func (n *callRecorder) add(words ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.all = append(n.all, strings.Join(words, " "))
}

func (n *callRecorder) Write(p []byte) (int, error) {
	n.add(string(p))
	return len(p), nil
}

func (n *callRecorder) take() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	all := n.all
	n.all = nil
	return all
}

func (n *callRecorder) errors() modulestest.Option {
	return modulestest.Log(slog.New(slog.NewTextHandler(n, &slog.HandlerOptions{Level: slog.LevelError})))
}

// eachMode is modulestest.Each for tests whose modules have state of their own.
func eachMode(t *testing.T, test func(*testing.T, modulestest.Mode)) {
	t.Helper()
	t.Parallel()
	for _, mode := range modulestest.Modes() {
		t.Run(mode.Name, func(t *testing.T) {
			t.Parallel()
			test(t, mode)
		})
	}
}

var fromGateway = []contract.Caller{contract.Gateway}

func pingerOf(n *modulestest.Node, module string) *pinger {
	return modulestest.Client[*pinger](n, module, contract.Gateway)
}

// tracingMiddleware adds its name and the call to both the request and the reply.
func tracingMiddleware(name string) endpoint.Middleware {
	return func(next endpoint.Endpoint) endpoint.Endpoint {
		return func(ctx context.Context, request any) (any, error) {
			call := rpc.CallOf(ctx)
			reply, err := next(ctx, ping{Text: request.(ping).Text + " " + name})
			return pong{From: reply.(pong).From + " " + name + "(" + call.Method + "," + string(call.Caller) + ")"}, err
		}
	}
}

// toyWithHandler is a toy module with this handler.
func toyWithHandler(name string, h rpc.Handler, parts ...any) modules.Module {
	m := method(name, fromGateway...)
	return modules.New(contract.Contract{Module: name, Major: 1, Methods: []contract.Described{m}},
		modules.Serve(func(l rpc.Link) *pinger { return &pinger{rpc.Bind(l, m)} }, func() []rpc.Handler { return []rpc.Handler{h} })).With(parts...)
}

func echoHandler(name string) rpc.Handler {
	return rpc.Handle(method(name, contract.Gateway), func(_ context.Context, p ping) (pong, error) { return pong{From: p.Text + " |"}, nil })
}

func TestCallMiddlewareRunsOnceAndInOrder(t *testing.T) {
	t.Parallel()
	type settings struct{ Name string }
	a := toyWithHandler("a", echoHandler("a"), modules.CallMiddleware(func(s *settings) []endpoint.Middleware {
		return []endpoint.Middleware{tracingMiddleware(s.Name), tracingMiddleware("own2")}
	}))
	a = a.With(modules.Settings(func() *settings { return &settings{Name: "own1"} }))
	program := modules.Middleware{Calls: []endpoint.Middleware{tracingMiddleware("p1"), tracingMiddleware("p2")}}
	all := program.Wrap(a, toyWithHandler("b", echoHandler("b")), toyWithHandler("c", echoHandler("c").WithoutMiddleware()), toyWithHandler("registry", echoHandler("registry")))
	modulestest.Each(t, all, func(t *testing.T, n *modulestest.Node) {
		for module, want := range map[string]string{
			"a":        "in p1 p2 own1 own2 | own2(a.ping,gateway) own1(a.ping,gateway) p2(a.ping,gateway) p1(a.ping,gateway)",
			"b":        "in p1 p2 | p2(b.ping,gateway) p1(b.ping,gateway)",
			"c":        "in |",
			"registry": "in |",
		} {
			got, err := pingerOf(n, module).ping(t.Context(), ping{Text: "in"})
			require.NoError(t, err)
			require.Equal(t, want, got.From)
		}
	})
}

func TestLimiterOfGoKit(t *testing.T) {
	eachMode(t, func(t *testing.T, mode modulestest.Mode) {
		var log callRecorder
		limited := func(m endpoint.Middleware) modules.Option {
			return modules.CallMiddleware(func() []endpoint.Middleware { return []endpoint.Middleware{m} })
		}
		n := modulestest.Start(t, mode, []modules.Module{
			toy("erroring", fromGateway, limited(ratelimit.NewErroringLimiter(rate.NewLimiter(rate.Every(time.Hour), 2)))),
			toy("delaying", fromGateway, limited(ratelimit.NewDelayingLimiter(rate.NewLimiter(rate.Every(time.Hour), 2)))),
		}, log.errors())
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for _, module := range []string{"erroring", "delaying"} {
			for range 2 {
				_, err := pingerOf(n, module).ping(ctx, ping{})
				require.NoError(t, err)
			}
			_, err := pingerOf(n, module).ping(ctx, ping{})
			require.ErrorIs(t, err, status.New(status.Exhausted, "rate_limited", ""))
		}
		require.Empty(t, log.take())
	})
}

// TestMiddlewareAfterARestart checks that a restart rebuilds the module's middleware with its metric, and that the program's
// middleware keeps its state.
func TestMiddlewareAfterARestart(t *testing.T) {
	eachMode(t, func(t *testing.T, mode modulestest.Mode) {
		limit := func(n int) []endpoint.Middleware {
			return []endpoint.Middleware{ratelimit.NewErroringLimiter(rate.NewLimiter(0, n))}
		}
		a := toy("a", fromGateway, modules.CallMiddleware(func(r prometheus.Registerer) ([]endpoint.Middleware, error) {
			return limit(1), r.Register(prometheus.NewCounter(prometheus.CounterOpts{Name: "a_calls_total"}))
		}))
		n := modulestest.Start(t, mode, modules.Middleware{Calls: limit(2)}.Wrap(a))
		for _, want := range []status.Code{0, 0, status.Exhausted} {
			_, err := pingerOf(n, "a").ping(t.Context(), ping{})
			require.Equal(t, want, status.CodeOf(err), "%v", err)
			n.Restart(t, "a")
		}
	})
}

// kitResponse is a response as go-kit's examples have them.
type kitResponse struct {
	V   string
	Err error
}

func (r kitResponse) Failed() error { return r.Err }

type kitRefusal struct{}

func (kitRefusal) Error() string   { return "who are you" }
func (kitRefusal) StatusCode() int { return http.StatusUnauthorized }

// TestResultsOfEndpointsAndMiddleware makes an endpoint and a middleware return the result that the request names.
func TestResultsOfEndpointsAndMiddleware(t *testing.T) {
	cases := map[string]struct {
		response any
		err      error
		code     status.Code
		logged   string
	}{
		"failer":         {response: kitResponse{Err: status.New(status.Conflict, "", "taken")}, code: status.Conflict},
		"failer of ours": {response: kitResponse{Err: errors.New("disk broke")}, code: status.Internal, logged: "disk broke"},
		"limited":        {err: ratelimit.ErrLimited, code: status.Exhausted},
		"breaker":        {err: gobreaker.ErrOpenState, code: status.Unavailable},
		"status coder":   {err: kitRefusal{}, code: status.Unauthenticated},
		"wrong type":     {response: 7, code: status.Internal, logged: "ping returned a value of type int, and not of type modules_test."},
		"nil":            {code: status.Internal, logged: "ping returned nil, and not"},
		"nil pointer":    {response: (*kitResponse)(nil), code: status.Internal, logged: "ping returned nil, and not"},
		"panic":          {code: status.Internal, logged: "panic: oops"},
	}
	answer := func(ctx context.Context, text string) (any, error) {
		if text == "panic" {
			panic("oops")
		}
		if c, ok := cases[text]; ok {
			return c.response, c.err
		}
		return kitResponse{V: text + " " + rpc.CallOf(ctx).Method}, nil
	}
	kit := toyWithHandler("kit", rpc.HandleEndpoint(method("kit", contract.Gateway),
		func(ctx context.Context, request any) (any, error) { return answer(ctx, request.(string)) },
		func(p ping) string { return p.Text }, func(r kitResponse) pong { return pong{From: r.V} }))
	own := rpc.Handle(method("mid", contract.Gateway), func(context.Context, ping) (pong, error) { return pong{}, gobreaker.ErrOpenState })
	mid := toyWithHandler("mid", own, modules.CallMiddleware(func() []endpoint.Middleware {
		return []endpoint.Middleware{func(next endpoint.Endpoint) endpoint.Endpoint {
			return func(ctx context.Context, request any) (any, error) {
				switch text := request.(ping).Text; text {
				case "wrong request":
					return next(ctx, text)
				case "pass":
					return next(ctx, request)
				default:
					return answer(ctx, text)
				}
			}
		}}
	}))
	eachMode(t, func(t *testing.T, mode modulestest.Mode) {
		var log callRecorder
		n := modulestest.Start(t, mode, []modules.Module{kit, mid}, log.errors())
		fails := func(module, text string, code status.Code, logged string) {
			_, err := pingerOf(n, module).ping(t.Context(), ping{Text: text})
			require.Equal(t, code, status.CodeOf(err), "%s, %s: %v", module, text, err)
			lines := strings.Join(log.take(), "")
			require.Contains(t, lines, logged)
			require.Equal(t, logged == "", lines == "", lines)
		}
		for text, c := range cases {
			fails("kit", text, c.code, c.logged)
			fails("mid", text, c.code, c.logged)
		}
		fails("mid", "wrong request", status.Internal, "a middleware of mid.ping passed on a value of type string")
		fails("mid", "pass", status.Internal, "circuit breaker is open") // the handler has run: trying again may not be safe
		got, err := pingerOf(n, "kit").ping(t.Context(), ping{Text: "hello"})
		require.NoError(t, err)
		require.Equal(t, "hello kit.ping", got.From)
	})
}

func TestUnusedMiddlewareAllocatesNothing(t *testing.T) {
	testenv.SkipIfRace(t)
	others := modules.Middleware{Events: []message.HandlerMiddleware{middleware.Recoverer}}
	n := modulestest.Start(t, modulestest.InProcess, others.Wrap(toy("a", fromGateway)))
	call, ctx := pingerOf(n, "a").ping, t.Context()
	require.InDelta(t, 1, testing.AllocsPerRun(1000, func() { _, _ = call(ctx, ping{Text: "x"}) }), 0, "only the method's context")
}

type tenantKey struct{}

func TestEventMiddlewareSeesEachEvent(t *testing.T) {
	eachMode(t, func(t *testing.T, mode modulestest.Mode) {
		var seen callRecorder
		noting := func(name string) message.HandlerMiddleware {
			return func(next message.HandlerFunc) message.HandlerFunc {
				return func(m *message.Message) ([]*message.Message, error) {
					seen.add(name, message.HandlerNameFromCtx(m.Context()), m.Metadata.Get("type"), m.Metadata.Get("subject"), string(m.Payload))
					m.SetContext(context.WithValue(m.Context(), tenantKey{}, m.UUID))
					return next(m)
				}
			}
		}
		listens := contract.Subscriber{Name: "town.ears", Topics: []contract.AnyTopic{rang}}
		var failed sync.Map
		town := modules.New(contract.Contract{Module: "town"},
			modules.Database(fstest.MapFS{"00001_town.sql": {Data: []byte("-- +goose Up\nSELECT 1;\n")}}),
			modules.EventMiddleware(func() []message.HandlerMiddleware {
				return []message.HandlerMiddleware{middleware.Retry{MaxRetries: 1, ShouldRetry: func(p middleware.RetryParams) bool {
					failed.Store(p.Err.Error(), true)
					return true
				}}.Middleware, noting("own")}
			}),
			modules.Subscribe(listens, modules.On(rang, func(ctx context.Context, _ ring) error {
				id := ctx.Value(tenantKey{}).(string)
				if _, before := failed.Load(id); !before {
					return errors.New(id)
				}
				return nil
			})))
		w := &tower{}
		all := slices.Concat([]modules.Module{w.module()}, modules.Middleware{Events: []message.HandlerMiddleware{noting("program")}}.Wrap(town))
		n := modulestest.Start(t, mode, all)
		require.NoError(t, w.sql.Write(t.Context(), func(ctx context.Context, _ sqlconn.DBTX) error {
			return errors.Join(w.outbox.Publish(ctx, rang.Fact(ring{Bell: "a", N: 1})), w.outbox.Publish(ctx, rang.Fact(ring{Bell: "a", N: 2})))
		}))
		n.AwaitEvents(t)
		first, second := ` town.ears bell.rang a {"bell":"a","n":1}`, ` town.ears bell.rang a {"bell":"a","n":2}`
		require.Equal(t, []string{"program" + first, "own" + first, "own" + first, "program" + second, "own" + second, "own" + second}, seen.take())
	})
}

func TestEachFormOfMiddleware(t *testing.T) {
	t.Parallel()
	type routerMiddleware func(http.Handler) http.Handler
	noting := func(name string) routerMiddleware {
		return func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Add("Seen", name)
				next.ServeHTTP(w, r)
			})
		}
	}
	m := modules.New(contract.Contract{Module: "a", Major: 1},
		modules.Routes(func(a *web.API) {
			web.Add(a, web.Route{Method: http.MethodGet, Path: "/a", ID: "get-a", Access: web.Public}, func(context.Context, *struct{}) (*struct{}, error) { return nil, nil })
		}),
		modules.RouteMiddleware((func(http.Handler) http.Handler)(noting("itself"))),
		modules.RouteMiddleware([]routerMiddleware{noting("first"), noting("second")}),
		modules.RouteMiddleware(func(*slog.Logger) (routerMiddleware, error) { return noting("constructed"), nil }),
		modules.RouteMiddleware(func() []func(http.Handler) http.Handler { return []func(http.Handler) http.Handler{noting("list")} }),
		modules.CallMiddleware(tracingMiddleware("a")), modules.EventMiddleware(middleware.Recoverer))
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{gatewayfx.Module(), m})
	response := httptest.NewRecorder()
	n.API.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/a", nil))
	require.Equal(t, []string{"itself", "first", "second", "constructed", "list"}, response.Header().Values("Seen"))
}

func TestMiddlewareThatCannotBeWired(t *testing.T) {
	t.Parallel()
	type missing struct{}
	for says, option := range map[string]modules.Option{
		"modules.CallMiddleware takes a middleware of type endpoint.Middleware": modules.CallMiddleware(func(h http.Handler) http.Handler { return h }),
		"modules.EventMiddleware takes a middleware":                            modules.EventMiddleware("text"),
		"modules_test.missing": modules.CallMiddleware(func(missing) []endpoint.Middleware { return nil }),
		"is nil: leave it out": modules.CallMiddleware(func() []endpoint.Middleware { return []endpoint.Middleware{nil} }),
	} {
		var h *kernel.Host
		err := build(t, kernel.Placement{All: kernel.OpenAll(toy("a", nil, option)), Placed: []string{"a"}}, t.TempDir(), &h)
		require.ErrorContains(t, err, says)
	}
}

// Package calc is the program of docs/modules.md: a go-kit service and a plain handler, with middleware of each kind.
package calc

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/go-kit/kit/endpoint"
	"github.com/go-kit/kit/ratelimit"
	"golang.org/x/time/rate"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/status"
	"holon/transport/web"
)

// Main runs the program.
func Main() int {
	program := cmd.Program{
		Modules: []modules.Module{gatewayfx.Module(), userfx.Module(), calc(), pages()},
		Middleware: modules.Middleware{
			Calls:  []endpoint.Middleware{ratelimit.NewErroringLimiter(rate.NewLimiter(5000, 5000))},
			Events: []message.HandlerMiddleware{middleware.Timeout(2 * time.Second)},
			Routes: []func(http.Handler) http.Handler{http.NewCrossOriginProtection().Handler},
		},
	}
	return program.Main()
}

// The contract.
type (
	Terms struct {
		A int `json:"a"`
		B int `json:"b"`
	}
	Total struct {
		Sum int `json:"sum"`
	}
)

var (
	Add = contract.Method[Terms, Total]{Name: "calc.add", Callers: []contract.Caller{contract.Gateway}}
)

// The service, as it was written for go-kit.
type (
	sumRequest  struct{ A, B int }
	sumResponse struct {
		V   int
		Err error
	}
)

func (r sumResponse) Failed() error { return r.Err }

func sumEndpoint(_ context.Context, request any) (any, error) {
	r := request.(sumRequest)
	if r.A == 0 && r.B == 0 {
		return sumResponse{Err: status.New(status.Invalid, "two_zeroes", "there is nothing to add")}, nil
	}
	return sumResponse{V: r.A + r.B}, nil
}

// Settings are the module's.
type Settings struct {
	PerHour int `yaml:"per_hour" help:"how many sums each node serves in an hour"`
}

type client func(context.Context, Terms) (Total, error)

func calc() modules.Module {
	return modules.New(contract.Contract{Module: "calc", Major: 1, Methods: []contract.Described{Add}},
		modules.Settings(func() *Settings { return &Settings{PerHour: 3} }),
		modules.Serve(func(l rpc.Link) client { return rpc.Bind(l, Add) }, methods),
		modules.Routes(addRoutes),
		modules.Subscribe(contract.Subscriber{Name: "calc.welcome"}, modules.On(user.WasCreated, new(greeter).welcome)),
		modules.CallMiddleware(func(s *Settings, log *slog.Logger) []endpoint.Middleware {
			limit := rate.NewLimiter(rate.Limit(s.PerHour)/3600, s.PerHour)
			return []endpoint.Middleware{logging(log), ratelimit.NewErroringLimiter(limit)}
		}),
		modules.EventMiddleware(func() []message.HandlerMiddleware {
			return []message.HandlerMiddleware{middleware.Retry{MaxRetries: 2, InitialInterval: 10 * time.Millisecond}.Middleware}
		}),
		modules.RouteMiddleware(func() []func(http.Handler) http.Handler {
			return []func(http.Handler) http.Handler{func(next http.Handler) http.Handler { return http.MaxBytesHandler(next, 100) }}
		}))
}

func logging(log *slog.Logger) endpoint.Middleware {
	return func(next endpoint.Endpoint) endpoint.Endpoint {
		return func(ctx context.Context, request any) (any, error) {
			call := rpc.CallOf(ctx)
			log.InfoContext(ctx, "called", "method", call.Method, "caller", call.Caller)
			return next(ctx, request)
		}
	}
}

func methods() []rpc.Handler {
	return []rpc.Handler{
		rpc.HandleEndpoint(Add, sumEndpoint,
			func(t Terms) sumRequest { return sumRequest(t) },
			func(r sumResponse) Total { return Total{Sum: r.V} }),
	}
}

// greeter has a handler that fails the first time.
type greeter struct{ tried atomic.Bool }

func (g *greeter) welcome(ctx context.Context, _ user.Changed, log *slog.Logger) error {
	if !g.tried.Swap(true) {
		return errors.New("not yet")
	}
	log.InfoContext(ctx, "welcomed")
	return nil
}

func addRoutes(a *web.API, add client) {
	web.Bind(a, web.Route{Method: http.MethodPost, Path: "/sums", ID: "add", Access: web.Public}, add)
}

func pages() modules.Module {
	return modules.New(contract.Contract{Module: "pages", Major: 1}, modules.Handler(modules.HTTP{Prefix: "/pages/", Access: web.Public,
		Handler: func() http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "page") })
		},
	}))
}

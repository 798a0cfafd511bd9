package calltree_test

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/status"
	"holon/transport/web"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// The program of the tests: cart calls price, which may call stock. The module site is an http.Handler that calls price.
type job struct {
	Kind string `path:"kind"`
	N    int    `query:"n"`
}

var (
	cartDo   = contract.Method[job, struct{}]{Name: "cart.do", Callers: []contract.Caller{contract.Gateway}}
	priceGet = contract.Method[job, struct{}]{Name: "price.get", Callers: []contract.Caller{"cart", "site"}}
	stockGet = contract.Method[job, struct{}]{Name: "stock.get", Callers: []contract.Caller{"cart", "price", contract.Gateway}}
)

type caller = func(context.Context, job) (struct{}, error)

// client is the client of the module that M stands for.
type client[M any] interface {
	Do(context.Context, job) error
	Of(M)
}

type (
	cart  struct{}
	price struct{}
	stock struct{}
)

type bound[M any] struct{ call caller }

func (bound[M]) Of(M) {}

func (b bound[M]) Do(ctx context.Context, j job) error {
	_, err := b.call(ctx, j)
	return err
}

func module[M any](m contract.Method[job, struct{}], uses []string, methods any) modules.Module {
	name := m.Info().Module()
	return modules.New(contract.Contract{Module: name, Major: 1, Methods: []contract.Described{m}},
		modules.About("a test"),
		modules.Needs(uses...),
		modules.Serve(func(l rpc.Link) client[M] { return bound[M]{rpc.Bind(l, m)} }, methods))
}

func handle(m contract.Method[job, struct{}], fn func(context.Context, job) error) []rpc.Handler {
	return []rpc.Handler{rpc.Handle(m, func(ctx context.Context, j job) (struct{}, error) { return struct{}{}, fn(ctx, j) })}
}

// program returns the modules. A job of the kind "late" leaves a goroutine in late, which calls once it receives from release.
func program(late *sync.WaitGroup, release <-chan struct{}) []modules.Module {
	carts := module[cart](cartDo, []string{"price", "stock"}, func(l rpc.Link) []rpc.Handler {
		prices, stocks := rpc.Bind(l, priceGet), rpc.Bind(l, stockGet)
		return handle(cartDo, func(ctx context.Context, j job) error {
			if j.Kind == "late" {
				late.Go(func() {
					<-release
					_, _ = prices(context.WithoutCancel(ctx), job{})
				})
				return nil
			}
			return work(ctx, j, prices, stocks)
		})
	})
	carts = carts.With(modules.Routes(addRoutes))
	return []modules.Module{
		carts,
		module[price](priceGet, []string{"stock"}, func(stocks client[stock]) []rpc.Handler {
			return handle(priceGet, func(ctx context.Context, j job) (err error) {
				for range j.N {
					err = stocks.Do(ctx, j)
				}
				return err
			})
		}),
		module[stock](stockGet, nil, func() []rpc.Handler {
			return handle(stockGet, func(_ context.Context, j job) error {
				switch j.Kind {
				case "down":
					return status.New(status.Unavailable, "warehouse_down", "no")
				case "panic":
					panic("boom")
				}
				return nil
			})
		}),
		modules.New(contract.Contract{Module: "site", Major: 1}, modules.About("a test"), modules.Needs("price"), modules.Handler(modules.HTTP{
			Prefix: "/site/", Access: web.Public, Streams: true, Handler: site,
		})),
		gateway(),
	}
}

// gateway has an authenticator that calls stock, and no user module.
func gateway() modules.Module {
	return gatewayfx.With(gatewayfx.Options{
		Needs: []string{"stock"}, Authenticator: func(s client[stock]) httpapi.Authenticator { return authenticator{s} },
	})
}

type authenticator struct{ stocks client[stock] }

func (a authenticator) Authenticate(ctx context.Context, _ string) (contract.Principal, error) {
	return contract.Principal{Subject: "u1"}, a.stocks.Do(ctx, job{})
}

func work(ctx context.Context, j job, prices, stocks caller) (err error) {
	var group sync.WaitGroup
	switch j.Kind {
	case "loop":
		for range j.N {
			_, _ = prices(ctx, job{N: 1}) // the site of the loop
		}
		_, err = stocks(ctx, job{})
	case "parallel": // one call, then N goroutines with two calls each, then one call
		_, _ = stocks(ctx, job{})
		for range j.N {
			group.Go(func() {
				_, _ = prices(ctx, job{})
				_, _ = stocks(ctx, job{})
			})
		}
		group.Wait()
		_, err = stocks(ctx, job{})
	case "deep": // many frames between the handler and its calls
		if j.N > 0 {
			return work(ctx, job{Kind: j.Kind, N: j.N - 1}, prices, stocks)
		}
		return work(ctx, job{Kind: "parallel", N: 2}, prices, stocks)
	default:
		_, err = prices(ctx, j)
	}
	return err
}

func addRoutes(a *web.API, c client[cart]) {
	do := func(ctx context.Context, j *job) (*struct{}, error) { return &struct{}{}, c.Do(ctx, *j) }
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/cart/{kind}", ID: "do", Access: web.Public}, do)
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/mine/{kind}", ID: "mine"}, do)
}

func site(prices client[price]) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n, _ := strconv.Atoi(r.URL.Query().Get("n"))
		_ = prices.Do(r.Context(), job{N: n})
		switch r.URL.Path {
		case "/site/missing":
			http.NotFound(w, r)
		case "/site/silent":
		default:
			_ = r.Header.Write(w)
			_ = prices.Do(r.Context(), job{}) // after the response has begun
			_, _ = fmt.Fprint(w, "still measured: ", callctx.JournalOf(r.Context()).Measured())
		}
	})
}

// shape writes a tree as caller>method(inside), with the code of a call that failed.
func shape(t callctx.Tree) string {
	var out []string
	for _, b := range t.Calls {
		text := fmt.Sprintf("%s>%s", b.Caller, b.Method)
		if b.Code != "ok" {
			text += "=" + b.Code
		}
		if b.Unseen {
			text += "?"
		}
		if len(b.Inside.Calls) > 0 {
			text += "(" + shape(b.Inside) + ")"
		}
		out = append(out, text)
	}
	return strings.Join(out, " ")
}

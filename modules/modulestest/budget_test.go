package modulestest_test

import (
	"context"
	"errors"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/status"
	"holon/transport/web"
)

// basket is the request of cart.total.
type basket struct {
	Items    int  `query:"items"`
	Parallel bool `query:"parallel"`
}

type (
	totalClient func(context.Context, basket) (struct{}, error)
	priceClient func(context.Context, struct{}) (struct{}, error)
)

// shopModules returns a program in which GET /total calls cart, and cart calls price once for each item.
func shopModules() []modules.Module {
	total := contract.Method[basket, struct{}]{Name: "cart.total", Callers: []contract.Caller{contract.Gateway}}
	get := contract.Method[struct{}, struct{}]{Name: "price.get", Callers: []contract.Caller{"cart"}}
	return []modules.Module{gatewayfx.Module(), modules.New(contract.Contract{Module: "price", Major: 1, Methods: []contract.Described{get}},
		modules.Serve(func(l rpc.Link) priceClient { return rpc.Bind(l, get) }, func() []rpc.Handler {
			return []rpc.Handler{rpc.Handle(get, func(context.Context, struct{}) (struct{}, error) { return struct{}{}, nil })}
		})), modules.New(contract.Contract{Module: "cart", Major: 1, Methods: []contract.Described{total}},
		modules.Needs("price"),
		modules.Routes(func(a *web.API, call totalClient) {
			web.Add(a, web.Route{Method: http.MethodGet, Path: "/total", ID: "total", Summary: "Add up", Access: web.Public},
				func(ctx context.Context, b *basket) (*struct{}, error) {
					_, err := call(ctx, *b)
					return nil, err
				})
		}),
		modules.Serve(func(l rpc.Link) totalClient { return rpc.Bind(l, total) }, func(price priceClient) []rpc.Handler {
			return []rpc.Handler{rpc.Handle(total, func(ctx context.Context, b basket) (struct{}, error) {
				if b.Items < 0 {
					return struct{}{}, status.New(status.Invalid, "too_few", "items must not be negative")
				}
				var wg sync.WaitGroup
				errs := make([]error, b.Items)
				for i := range errs {
					callPrice := func() { _, errs[i] = price(ctx, struct{}{}) }
					if b.Parallel {
						wg.Go(callPrice)
					} else {
						callPrice()
					}
				}
				wg.Wait()
				return struct{}{}, errors.Join(errs...)
			})}
		}))}
}

func get(path string) modulestest.Request {
	return modulestest.Request{Method: http.MethodGet, Path: path}
}

func TestBudgetKept(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, shopModules(), func(t *testing.T, n *modulestest.Node) {
		for path, budget := range map[string]modulestest.Budget{
			"/total":                       {Calls: 1, Modules: []string{"cart"}},
			"/total?items=3":               {Calls: 4, InARow: 4, Modules: []string{"price", "cart"}},
			"/total?items=3&parallel=true": {Calls: 4, InARow: 2},
			"/health":                      {},
		} {
			require.Less(t, n.DoWithin(t, budget, get(path)).Status, http.StatusMultipleChoices, path)
		}
	})
}

// TestBudgetExceeded runs itself in another process, where it must fail in each mode.
func TestBudgetExceeded(t *testing.T) {
	t.Parallel()
	const inChild = "EXCEED_BUDGETS"
	if os.Getenv(inChild) != "" {
		modulestest.Each(t, shopModules(), func(t *testing.T, n *modulestest.Node) {
			for range 100 { // exceed the number of requests that a route measures on its own
				n.Do(t, get("/total"))
			}
			n.DoWithin(t, modulestest.Budget{}, get("/total?items=-1"))
			n.DoWithin(t, modulestest.Budget{Calls: 4, InARow: 3}, get("/total?items=3"))
			n.DoWithin(t, modulestest.Budget{Calls: 3, InARow: 2, Modules: []string{"cart"}}, get("/total?items=3&parallel=true"))
			n.DoWithin(t, modulestest.Budget{Calls: 300}, get("/total?items=300"))
		})
		return
	}
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), inChild+"=1")
	out, err := child.CombinedOutput()
	require.Error(t, err, "%s", out)

	const want = `
        HERE: GET /total?items=-1 exceeds its budget: Calls is 0, but the request made 1
            gateway calls cart.total at HERE, fails with too_few
        HERE: GET /total?items=3 exceeds its budget: InARow is 3, but the request made 4 in a row
            gateway calls cart.total at HERE
              cart calls price.get at HERE, 3 times
        HERE: GET /total?items=3&parallel=true exceeds its budget: Calls is 3, but the request made 4; Modules is [cart], but the request called price
            gateway calls cart.total at HERE
              cart calls price.get at HERE, from a goroutine, 3 times
        HERE: GET /total?items=300 exceeds its budget: Calls is 300, but the request made 301
            gateway calls cart.total at HERE
              cart calls price.get at HERE, 300 times
`
	got := regexp.MustCompile(`\S*budget_test\.go:\d+`).ReplaceAllString(string(out), "HERE")
	require.Equal(t, len(modulestest.Modes()), strings.Count(got, want), "%s", out)
}

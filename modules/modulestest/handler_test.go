package modulestest_test

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/web"
)

// marketModules returns a program with a plain module that responds with the user's ID. If the module is unavailable, a request waits
// for half of its Timeout.
func marketModules() []modules.Module {
	return []modules.Module{gatewayfx.Module(), userfx.Module(), modules.New(contract.Contract{Module: "market", Major: 1}, modules.About("Sells things."),
		modules.Handler(modules.HTTP{
			Prefix: "/market/", Timeout: 2 * time.Second,
			Handler: func() http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					_, _ = io.WriteString(w, "for "+contract.PrincipalOf(r.Context()).Subject)
				})
			},
		}))}
}

func TestPlainModuleRespondsUntilItIsWithdrawn(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, marketModules(), func(t *testing.T, n *modulestest.Node) {
		id, token := n.SignUp(t, "ada@example.com")
		items := modulestest.Request{Method: http.MethodGet, Path: "/market/items", Token: token}
		require.Equal(t, "for "+id, string(n.DoWithin(t, modulestest.Budget{Calls: 1, Modules: []string{"market"}}, items).Body))
		n.Withdraw("market")
		n.Do(t, items).Problem(t, http.StatusServiceUnavailable, "service_unavailable")
		n.Serve("market")
		require.Equal(t, http.StatusOK, n.Do(t, items).Status)
	})
}

// siteModules returns a program with pages: a ServeMux that keeps a cart in a cookie, and an error page.
func siteModules(middleware modules.Middleware) []modules.Module {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /cart/{$}", func(w http.ResponseWriter, r *http.Request) {
		http.SetCookie(w, &http.Cookie{Name: "cart", Value: r.FormValue("item"), Path: "/", Secure: true})
	})
	mux.HandleFunc("GET /carts/{id}", func(w http.ResponseWriter, r *http.Request) {
		if cart, err := r.Cookie("cart"); err != nil {
			web.WriteProblem(w, r, status.New(status.NotFound, "", "no cart"))
		} else {
			_, _ = io.WriteString(w, cart.Value)
		}
	})
	mux.HandleFunc("GET /named/{n}", func(w http.ResponseWriter, r *http.Request) { w.Header().Set("X-Holon-Route", r.URL.Path) })
	page := func(w io.Writer, _ *http.Request, p *web.Problem) error {
		_, err := fmt.Fprintf(w, "<h1>%d</h1>", p.Status)
		return err
	}
	return middleware.Wrap(gatewayfx.With(gatewayfx.Options{ErrorPage: page}), modules.New(contract.Contract{Module: "site", Major: 1},
		modules.Handler(modules.HTTP{
			Prefix: "/site/", Strip: true, Access: web.Public, Timeout: time.Second, Handler: func() http.Handler { return mux },
		})))
}

func TestSiteWithPages(t *testing.T) {
	t.Parallel()
	unchanged := func(next http.Handler) http.Handler { return next }
	for name, middleware := range map[string]modules.Middleware{"alone": {}, "behind middleware": {Routes: []func(http.Handler) http.Handler{unchanged}}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			modulestest.Each(t, siteModules(middleware), func(t *testing.T, n *modulestest.Node) {
				jar, browser := modulestest.NewJar(), map[string]string{"Accept": "text/html,*/*"}
				n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/site/cart/", Form: url.Values{"item": {"book"}}, Jar: jar})
				cart := n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/site/carts/1", Jar: jar})
				require.Equal(t, "book", string(cart.Body))
				require.NotContains(t, cart.Header, "X-Holon-Route")

				n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/site/carts/2"}).Problem(t, http.StatusNotFound, "not_found")
				for _, path := range []string{"/site/carts/2", "/nowhere"} {
					page := n.Do(t, modulestest.Request{Method: http.MethodGet, Path: path, Header: browser})
					require.Equal(t, "<h1>404</h1>", string(page.Body))
					require.Equal(t, "text/html; charset=utf-8", page.Header.Get("Content-Type"))
				}
				n.Withdraw("site")
				require.Equal(t, "<h1>503</h1>", string(n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/site/", Header: browser}).Body))

				requests := make(map[string]uint64)
				for _, route := range n.API.Traffic() {
					requests[route.Method+" "+route.Route] = route.Requests
					require.Zero(t, route.InFlight)
				}
				require.Equal(t, map[string]uint64{"POST /site/cart/": 1, "GET /site/carts/{id}": 3, "GET site": 1}, requests)
			})
		})
	}
}

func TestPatternsOfAHandlerAreLimited(t *testing.T) {
	t.Parallel()
	n := modulestest.Start(t, modulestest.InProcess, siteModules(modules.Middleware{}))
	for i := range 200 {
		n.Do(t, modulestest.Request{Method: http.MethodGet, Path: fmt.Sprint("/site/named/", i)})
	}
	routes := n.API.Traffic()
	require.Len(t, routes, 128)
	require.Equal(t, "site", routes[127].Route)
	require.EqualValues(t, 200-127, routes[127].Requests)
}

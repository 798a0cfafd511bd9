package routes_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/routes"
)

// BenchmarkNew makes tables of two sizes: ten times the routes should take ten times as long.
func BenchmarkNew(b *testing.B) {
	for _, n := range []int{500, 5000} {
		all := []routes.Route{route("rest", "/{rest...}")}
		for i := range n {
			all = append(all, route(fmt.Sprint("r", i), fmt.Sprintf("/api/s%d/{rest...}", i)))
		}
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				_, err := routes.New(all, nil, nil)
				require.NoError(b, err)
			}
		})
	}
}

type named string

func (named) ServeHTTP(http.ResponseWriter, *http.Request) {}

// muxOf returns a ServeMux with the routes, nil if it refuses one.
func muxOf(all []routes.Route) (mux *http.ServeMux) {
	defer func() {
		if recover() != nil {
			mux = nil
		}
	}()
	mux = http.NewServeMux()
	for _, r := range all {
		method := strings.Join(r.Methods, "")
		mux.Handle(method+" "+r.Path, named(r.Name))
		if above, ok := strings.CutSuffix(r.Path, "/{rest...}"); ok && above != "" {
			mux.Handle(method+" "+above, named(r.Name))
		}
	}
	return mux
}

// TestSameAsServeMux holds that random routes collide, and take requests, as they do in a ServeMux.
func TestSameAsServeMux(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(36, 1))
	one := func(of ...string) string { return of[random.IntN(len(of))] }
	var collisions, taken, missed int
	for range 100 {
		var all []routes.Route
		for i := range 12 {
			path := ""
			for depth := range random.IntN(3) {
				path += "/" + one("a", "b", "%61", "%2A", fmt.Sprintf("{x%d}", depth), "{twice}")
			}
			r := route(fmt.Sprint("r", i), path+"/"+one("a", "b", "{last}", "{rest...}", "", "{$}"))
			r.Methods = strings.Fields(one("", "", "GET", "HEAD", "POST"))
			_, err := routes.New(append(all, r), nil, nil)
			require.Equal(t, muxOf(append(all, r)) == nil, err != nil, "%s %s beside %v: %v", r.Methods, r.Path, all, err)
			if err != nil {
				collisions++
				continue
			}
			all = append(all, r)
		}
		made, err := routes.New(all, nil, nil)
		require.NoError(t, err)
		mux := muxOf(all)
		for range 100 {
			method, path := one("GET", "HEAD", "POST", "PUT"), ""
			for range 1 + random.IntN(4) {
				path += "/" + one("a", "a", "a", "b", "b", "c", "%62", "*", "a%2Fb", "", "", "..", ".")
			}
			r := httptest.NewRequest(method, "http://h"+path, nil)
			h, _ := mux.Handler(r)
			want, _ := h.(named)
			var got named
			if c := made.Find(r); c != nil {
				got = named(c.Name)
				taken++
			} else {
				missed++
			}
			require.Equal(t, want, got, "%s %s among %v", method, path, all)
		}
	}
	require.Greater(t, min(collisions, taken, missed), 100, "each outcome is tried")
}

package httpapi_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	sdk "go.opentelemetry.io/otel/sdk/trace"

	"holon/transport/contract"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

// discardWriter is a ResponseWriter that discards the response.
type discardWriter struct{ header http.Header }

func (n discardWriter) Header() http.Header         { return n.header }
func (n discardWriter) Write(p []byte) (int, error) { return len(p), nil }
func (n discardWriter) WriteHeader(int)             {}

// benchAPI has one SignedIn route, which does nothing.
func benchAPI(b testing.TB, options ...func(*httpapi.Params)) *testAPI {
	return newTestAPI(b, func(a *web.API) {
		r := public("GET", "/books")
		r.Access = web.SignedIn
		web.Add(a, r, ok)
	}, append(options, func(p *httpapi.Params) {
		p.Auth = authFunc(func(context.Context, string) (contract.Principal, error) {
			return contract.Principal{Subject: "u1"}, nil
		})
	})...)
}

// BenchmarkServeHTTP measures the API's own cost for a request, without a network.
func BenchmarkServeHTTP(b *testing.B) {
	run := func(b *testing.B, e *testAPI) {
		r, err := http.NewRequestWithContext(b.Context(), http.MethodGet, "/books", nil)
		require.NoError(b, err)
		r.RequestURI = "/books"
		r.Header.Set("Authorization", "Bearer x")
		w := discardWriter{make(http.Header)}
		b.ReportAllocs()
		for b.Loop() {
			clear(w.header)
			e.ServeHTTP(w, r)
		}
	}
	b.Run("plain", func(b *testing.B) { run(b, benchAPI(b)) })
	b.Run("recorded", func(b *testing.B) {
		run(b, benchAPI(b, func(p *httpapi.Params) { p.Recorder = httpapi.NewRecorder(time.Second) }))
	})
	b.Run("sampled out", func(b *testing.B) {
		run(b, benchAPI(b, func(p *httpapi.Params) { p.Tracer = sdk.NewTracerProvider(sdk.WithSampler(sdk.NeverSample())) }))
	})
	b.Run("traced", func(b *testing.B) {
		run(b, benchAPI(b, func(p *httpapi.Params) { p.Tracer = sdk.NewTracerProvider() }))
	})
}

// BenchmarkConnection prints what a request costs on a kept connection, both ends together.
func BenchmarkConnection(b *testing.B) {
	e := benchAPI(b)
	s := httpapi.NewServer(e, e.limits, slog.New(slog.DiscardHandler))
	ln, err := new(net.ListenConfig).Listen(b.Context(), "tcp", "127.0.0.1:0")
	require.NoError(b, err)
	s.Start(ln, func(error) {})
	b.Cleanup(func() { require.NoError(b, s.Shutdown(context.WithoutCancel(b.Context()))) })
	c, err := new(net.Dialer).DialContext(b.Context(), "tcp", ln.Addr().String())
	require.NoError(b, err)
	b.Cleanup(func() { _ = c.Close() })
	in, ask := bufio.NewReader(c), []byte("GET /books HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer x\r\n\r\n")
	b.ReportAllocs()
	for b.Loop() {
		if _, err := c.Write(ask); err != nil {
			b.Fatal(err)
		}
		for { // a response without a body ends with an empty line
			line, err := in.ReadSlice('\n')
			if err != nil {
				b.Fatal(err)
			}
			if len(line) == 2 {
				break
			}
		}
	}
}

// BenchmarkTypedRoute prints what parameters, a JSON body and a JSON response cost.
func BenchmarkTypedRoute(b *testing.B) {
	type book struct {
		Title string   `json:"title"`
		Tags  []string `json:"tags"`
	}
	type listIn struct {
		Shelf  int64  `path:"shelf"`
		Limit  int    `query:"limit" default:"50"`
		Cursor string `query:"cursor"`
	}
	page := &struct{ Body []book }{slices.Repeat([]book{{"Emma", []string{"novel", "classic"}}}, 20)}
	untagged := slices.Repeat([]book{{Title: "Emma"}}, 20)
	e := newTestAPI(b, func(a *web.API) {
		web.Add(a, public("GET", "/shelves/{shelf}"), func(context.Context, *listIn) (*struct{ Body []book }, error) { return page, nil })
		web.Bind(a, public("GET", "/bound/{shelf}"), func(context.Context, listIn) ([]book, error) { return page.Body, nil })
		web.Bind(a, public("GET", "/untagged"), func(context.Context, struct{}) ([]book, error) { return untagged, nil })
		web.Add(a, public("POST", "/books"), func(_ context.Context, in *struct{ Body book }) (*struct{ Body book }, error) { return in, nil })
	})
	for _, row := range []struct{ name, method, target, body string }{
		{"list", "GET", "/shelves/1", ""},
		{"query", "GET", "/shelves/1?limit=20&cursor=abc", ""},
		{"bound query", "GET", "/bound/1?limit=20&cursor=abc", ""},
		{"nil lists", "GET", "/untagged", ""},
		{"body", "POST", "/books", `{"title":"Emma","tags":["novel"]}`},
	} {
		b.Run(row.name, func(b *testing.B) {
			body := strings.NewReader(row.body)
			r, w := httptest.NewRequestWithContext(b.Context(), row.method, row.target, body), discardWriter{make(http.Header)}
			b.ReportAllocs()
			for b.Loop() {
				clear(w.header)
				body.Reset(row.body)
				e.ServeHTTP(w, r)
			}
		})
	}
}

// BenchmarkBody compares a typed route with a handler that decodes by encoding/json and checks by hand. The two take turns, and x-plain is
// the handler's time divided by the route's.
func BenchmarkBody(b *testing.B) {
	type line struct {
		SKU      string    `json:"sku" minLength:"1" maxLength:"64"`
		Quantity int       `json:"quantity" minimum:"1" maximum:"1000"`
		Price    float64   `json:"price" minimum:"0"`
		Due      time.Time `json:"due"`
		Tags     []string  `json:"tags,omitempty" maxItems:"5"`
	}
	type order struct {
		Currency string `json:"currency" enum:"EUR,USD"`
		Lines    []line `json:"lines" minItems:"1"`
	}
	route := newTestAPI(b, func(a *web.API) {
		web.Bind(a, public("POST", "/orders"), func(_ context.Context, o order) (int, error) { return len(o.Lines), nil })
	})
	isBad := func(l line) bool {
		return l.SKU == "" || len(l.SKU) > 64 || l.Quantity < 1 || l.Quantity > 1000 || l.Price < 0 || len(l.Tags) > 5
	}
	plain := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var o order
		if json.NewDecoder(r.Body).Decode(&o) != nil || len(o.Lines) == 0 || slices.ContainsFunc(o.Lines, isBad) {
			w.WriteHeader(http.StatusUnprocessableEntity)
			return
		}
		fmt.Fprintln(w, len(o.Lines))
	})
	const good = `{"sku":"pen-blue-07","quantity":3,"price":19.99,"due":"2027-03-01T10:00:00Z","tags":["office","sale"]}`
	for _, row := range []struct {
		name, line string
		count      int
	}{{"2 lines", good, 2}, {"2000 lines", good, 2000}, {"invalid", "{}", 300_000}} {
		body := `{"currency":"EUR","lines":[` + strings.Repeat(row.line+",", row.count-1) + row.line + `]}`
		b.Run(row.name, func(b *testing.B) {
			serve := func(h http.Handler) time.Duration {
				r := httptest.NewRequestWithContext(b.Context(), "POST", "/orders", strings.NewReader(body))
				start := time.Now()
				h.ServeHTTP(discardWriter{make(http.Header)}, r)
				return time.Since(start)
			}
			var ratios, times []float64
			for b.Loop() {
				own := serve(route)
				ratios = append(ratios, float64(serve(plain))/float64(own))
				times = append(times, float64(own))
			}
			slices.Sort(ratios)
			slices.Sort(times)
			b.ReportMetric(times[len(times)/2], "ns/op")
			b.ReportMetric(ratios[len(ratios)/2], "x-plain")
		})
	}
}

package web

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/time/rate"

	"holon/transport/contract"
	"holon/transport/internal/httpchain"
	"holon/transport/status"
)

// Params are what an API needs.
type Params struct {
	Title, Version, About string
	// License is the SPDX identifier of the API's, "" for none.
	License string
	Auth    Authenticator
	// Schemes are the accepted schemes of the Authorization header; none means Bearer.
	Schemes []string
	Cookie  Cookie
	Errors  ErrorFormat
	// Lenient is Route.Lenient for all routes.
	Lenient bool
	// Middleware wraps everything, the first outermost. It runs before routing, CORS and authentication.
	Middleware []func(http.Handler) http.Handler
	Limits     Limits
	Log        *slog.Logger
	Metrics    prometheus.Registerer
	// Recorder keeps what failed and what was slow; nil keeps nothing.
	Recorder *Recorder
	// Tracer takes a span of every request; without one, requests only have a trace id.
	Tracer trace.TracerProvider
	// Guard may be nil.
	Guard Guard
	// Doorman may be nil.
	Doorman Admission
	// Client tells the address of who sent a request; nil for nobody who can.
	Client func(*http.Request) netip.Addr
	// Front answers browsers that open / while nothing else takes it; nil leaves them the 404 that everyone else gets.
	Front http.Handler
	// Surfaces are mounted in the order of their modules' names.
	Surfaces []Surface
	// Prefixes are those of the modules that are plain handlers. A route with Yields is left out below them.
	Prefixes []string
}

// API is the http.Handler of all routes of a node. A module passes it to [Add] and [AddStream]; its methods are for the gateway.
type API struct {
	mux     *http.ServeMux
	huma    huma.API
	dialect *dialect
	// custom says that the program has chosen the dialect. Only then does every request carry it, which costs an allocation.
	custom, lenient bool
	// middleware is the whole API's, nil for none.
	middleware http.Handler
	// errorContent describes the body of errors in the document.
	errorContent map[string]*huma.MediaType
	auth         Authenticator
	limits       Limits
	log          *slog.Logger
	metrics      *metrics
	recorder     *Recorder
	tracer       trace.Tracer
	guard        Guard
	doorman      Admission
	front        http.Handler
	overloaded   rate.Sometimes
	denials      *rate.Limiter
	outside      Outside
	client       func(*http.Request) netip.Addr
	// pages is what pages of other origins may do on the routes of modules, nil for nothing.
	pages  atomic.Pointer[CORS]
	routes []*RouteInfo
	// lenientOps are the routes that ignore unknown input, by ID.
	lenientOps map[string]bool
	// document is rendered when it is first asked for: that takes a tenth of a node's start.
	document func() []byte
	// module is whose routes are being added, and wrapper is its middleware, nil for none.
	module  string
	wrapper http.Handler
	// yielding are the routes that wait for all others to be added.
	yielding []yielding
}

// New mounts the surfaces. Two routes of one method and path are refused.
func New(p Params) (*API, error) {
	useProblems()
	d, err := newDialect(p)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(p.Middleware, func(m func(http.Handler) http.Handler) bool { return m == nil }) {
		return nil, errors.New("a Middleware of the gateway is nil: leave it out")
	}
	m, err := newMetrics(p.Metrics)
	if err != nil {
		return nil, fmt.Errorf("register http metrics: %w", err)
	}
	mux := http.NewServeMux()
	config := huma.DefaultConfig(p.Title, p.Version)
	config.Info.Description = p.About
	if p.License != "" {
		config.Info.License = &huma.License{Name: p.License, Identifier: p.License}
	}
	config.Servers = []*huma.Server{{URL: "/"}} // wherever the document came from
	// The document is served by this package (huma builds its own lazily and unguarded), the docs page without a
	// CDN, and no $schema is put into every answer.
	config.OpenAPIPath, config.DocsPath, config.SchemasPath, config.CreateHooks = "", "", "", nil
	config.Formats = formats()
	a := &API{mux: mux, dialect: d, custom: d.custom(), lenient: p.Lenient, lenientOps: make(map[string]bool),
		auth: p.Auth, limits: p.Limits, log: p.Log, metrics: m, recorder: p.Recorder, tracer: tracerOf(p.Tracer), guard: p.Guard, doorman: p.Doorman, front: p.Front, client: p.Client, overloaded: rate.Sometimes{Interval: time.Minute}, denials: newDenials()}
	config.Components.Schemas = huma.NewMapRegistry(schemaPrefix, a.schemaName)
	config.Transformers = []huma.Transformer{a.transform}
	a.huma = humago.New(mux, config)
	a.errorContent = d.errors.content(config.Components.Schemas)
	// First what is ours: a module that takes a path of it is then told so like any other.
	a.mountDocs(p.Title)
	mux.HandleFunc("/", a.noRoute)
	if err := a.mount(p.Surfaces, p.Prefixes); err != nil {
		return nil, err
	}
	d.signIn = slices.ContainsFunc(a.routes, func(r *RouteInfo) bool { return r.Method+" "+r.Path == signInRoute })
	config.Components.SecuritySchemes = d.securitySchemes()
	if len(p.Middleware) > 0 {
		a.middleware = httpchain.Wrap(http.HandlerFunc(a.inside), p.Middleware)
	}
	a.document = sync.OnceValue(func() []byte {
		document, err := render(a.huma.OpenAPI(), a.lenientOps)
		if err != nil {
			panic(fmt.Errorf("render the OpenAPI document: %w", err)) // a route's type cannot be described
		}
		return document
	})
	return a, nil
}

// schemaName puts the module before the name of its type: two modules may both have a page and know nothing of it. If another type has
// that name already, it appends a number.
func (a *API) schemaName(t reflect.Type, hint string) string {
	base := huma.DefaultSchemaNamer(t, hint)
	if t = deref(t); a.module != "" && t != reflect.TypeFor[Problem]() && t != reflect.TypeFor[FieldError]() { // all modules answer with those
		base = strings.ToUpper(a.module[:1]) + a.module[1:] + base
	}
	for name, n := base, 2; ; name, n = base+strconv.Itoa(n), n+1 {
		if has := a.huma.OpenAPI().Components.Schemas.TypeFromRef(schemaPrefix + name); has == nil || has == t {
			return name
		}
	}
}

// Document returns the OpenAPI 3.1 document as indented JSON.
func (a *API) Document() []byte { return a.document() }

// Scheme returns the scheme that clients send tokens with: the first of Params.Schemes, or Bearer.
func (a *API) Scheme() string { return a.dialect.schemes[0] }

// Routes returns every route, sorted by path and method.
func (a *API) Routes() []RouteInfo {
	routes := make([]RouteInfo, 0, len(a.routes))
	for _, r := range a.routes {
		routes = append(routes, *r)
	}
	slices.SortFunc(routes, func(x, y RouteInfo) int { return strings.Compare(x.Path+" "+x.Method, y.Path+" "+y.Method) })
	return routes
}

// self lets a server find the API also in what embeds it.
func (a *API) self() *API { return a }

// problem turns an owner's error into the answer. A cause that is still there has not been logged by a call's guard.
func (a *API) problem(ctx context.Context, err error) *Problem {
	p := ProblemOf(ctx, err)
	if e, closed := errors.AsType[*status.Error](p.cause); p.hidden != nil {
		a.log.ErrorContext(ctx, "request failed", "err", fmt.Errorf("%w: %w", p.cause, p.hidden))
	} else if p.Status == http.StatusInternalServerError && (!closed || e.Unwrap() != nil) {
		a.log.ErrorContext(ctx, "request failed", "err", p.cause)
	}
	if isFailure(p.Status) {
		contract.JournalOf(ctx).Fail(p.Code) // huma writes it, and does not say so
	}
	return p
}

// noRoute answers what no route takes: the front page for a browser at /, 405 with the methods that would do, or 404.
func (a *API) noRoute(w http.ResponseWriter, r *http.Request) {
	if a.front != nil && r.URL.Path == "/" && wantsPage(r) {
		w.Header().Add("Vary", "Accept")
		a.metrics.requests.WithLabelValues(noRoutePattern, noRoutePattern, statusLabel(http.StatusOK)).Inc()
		a.front.ServeHTTP(w, r)
		return
	}
	allow := methodsFor(r, func(probe *http.Request) bool {
		return a.has(probe) || a.outside != nil && a.outside.Find(probe) != nil
	})
	if len(allow) == 0 {
		a.turnAway(w, r, ProblemOf(r.Context(), status.New(status.NotFound, "no_route", "no route for %s", r.URL.Path).
			With(status.DetailHint, "see /docs for the routes")))
		return
	}
	a.turnAway(w, r, wrongMethod(w, r, allow))
}

// wantsPage reports whether a browser asks for a page. Clients of the API name JSON, or take anything.
func wantsPage(r *http.Request) bool {
	return (r.Method == http.MethodGet || r.Method == http.MethodHead) && strings.Contains(r.Header.Get("Accept"), "text/html")
}

// methodsFor are the methods with which a request would be taken.
func methodsFor(r *http.Request, taken func(probe *http.Request) bool) (allow []string) {
	for _, method := range []string{http.MethodDelete, http.MethodGet, http.MethodHead, http.MethodPatch, http.MethodPost, http.MethodPut} {
		probe := r.WithContext(r.Context())
		probe.Method = method
		if taken(probe) {
			allow = append(allow, method)
		}
	}
	return allow
}

// wrongMethod is the answer to a request that only other methods are for.
func wrongMethod(w http.ResponseWriter, r *http.Request, allow []string) *Problem {
	w.Header().Set("Allow", strings.Join(allow, ", "))
	p := newProblem(r.Context(), http.StatusMethodNotAllowed, r.Method+" is not for this path")
	p.Hint = "use " + strings.Join(allow, " or ")
	return p
}

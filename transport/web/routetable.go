package web

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"holon/transport/contract"
	"holon/transport/internal/httpchain"
	"holon/transport/status"
	"holon/transport/web/internal/binding"
	"holon/transport/web/internal/jsonbody"
	"holon/transport/web/internal/openapi"
)

// routeTable registers the routes of modules with huma, and holds their OpenAPI document. It changes only during New, so it needs no
// lock.
type routeTable struct {
	mux         *http.ServeMux
	huma        huma.API
	routes      []*RouteInfo
	conventions *authAndErrorSettings
	limits      Limits
	log         *slog.Logger
	chains      *chainConfig
	// lenient is true if all routes ignore unknown query parameters and JSON members.
	lenient bool
	// lenientByID records for each route ID whether the route ignores unknown input.
	lenientByID map[string]bool
	// errorContent describes the body of errors in the OpenAPI document.
	errorContent map[string]*huma.MediaType
	// document renders the OpenAPI document on first use, because rendering would take a tenth of a node's start-up time.
	document   func() []byte
	servesDocs bool

	// module is the module whose routes are being added. middleware is that module's Surface.Middleware, or nil.
	module     string
	middleware http.Handler
	// optionalRoutes are the routes that give way in a conflict (Route.Yields). They are added after all other routes.
	optionalRoutes []optionalRoute
}

// newRouteTable returns a table that so far serves only the OpenAPI document and the docs page. It also creates the reader of request
// bodies in chains.body, which needs the table's JSON schemas.
func newRouteTable(p Params, chains *chainConfig) *routeTable {
	t := &routeTable{mux: http.NewServeMux(), conventions: chains.conventions, limits: p.Limits, log: p.Log, chains: chains,
		servesDocs: !p.NoDocs, lenient: p.Lenient, lenientByID: make(map[string]bool)}
	config := huma.DefaultConfig(p.Title, p.Version)
	config.Info.Description = p.About
	if p.License != "" {
		config.Info.License = &huma.License{Name: p.License, Identifier: p.License}
	}
	config.Servers = []*huma.Server{{URL: "/"}} // relative to the address that serves the document
	// Package openapi serves the document, because huma builds its copy lazily without a lock. It also serves the docs page, which
	// huma would load from a CDN. Without CreateHooks, huma adds no $schema to responses.
	config.OpenAPIPath, config.DocsPath, config.SchemasPath, config.CreateHooks = "", "", "", nil
	config.Formats = jsonbody.Formats()
	config.Components.Schemas = huma.NewMapRegistry(openapi.SchemaPrefix, t.schemaName)
	config.Transformers = []huma.Transformer{t.encodeResponse}
	t.huma = humago.New(t.mux, config)
	chains.body = bodyReader{defaultLimit: p.Limits.MaxBody, schemas: config.Components.Schemas, metrics: chains.metrics}
	t.errorContent = p.Errors.openAPIContent(config.Components.Schemas)
	t.document = sync.OnceValue(func() []byte {
		document, err := openapi.Render(t.huma.OpenAPI(), t.lenientByID)
		if err != nil {
			panic(fmt.Errorf("render the OpenAPI document: %w", err)) // a route's type cannot be described
		}
		return document
	})
	if t.servesDocs {
		openapi.Mount(t.mux, p.Title, t.document)
	}
	return t
}

// optionalRoute is a route that is left out if it conflicts with another module (Route.Yields). It is therefore added after all other
// routes.
type optionalRoute struct {
	route      Route
	module     string
	middleware http.Handler
	mount      func()
}

// addModuleRoutes adds the routes of all modules. Huma and the mux panic on an invalid route. addModuleRoutes returns such a panic as an error that names
// the module.
func (t *routeTable) addModuleRoutes(a *API, surfaces []Surface, prefixes []string) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("mount the routes of module %q: %v", t.module, r)
		}
	}()
	sorted := slices.SortedFunc(slices.Values(surfaces), func(x, y Surface) int { return strings.Compare(x.Module, y.Module) })
	for _, s := range sorted {
		t.module, t.middleware = s.Module, nil
		if len(s.Middleware) > 0 {
			t.middleware = httpchain.Wrap(http.HandlerFunc(t.conventions.resumeAfterModuleMiddleware), s.Middleware)
		}
		if s.Routes != nil {
			s.Routes(a)
		}
	}
	for _, y := range t.optionalRoutes {
		t.module, t.middleware = y.module, y.middleware
		if conflict := t.findConflict(y.route, prefixes); conflict != "" {
			t.log.Info("a route is left out, because it conflicts with a route of another module",
				"route", y.route.Method+" "+y.route.Path, "of", y.module, "taken_by", conflict)
			continue
		}
		y.mount()
	}
	t.optionalRoutes = nil
	return nil
}

// findConflict returns the path prefix or the route pattern of another module that conflicts with r, or "" if there is none.
func (t *routeTable) findConflict(r Route, prefixes []string) string {
	for _, prefix := range prefixes {
		if prefix != "/" && strings.HasPrefix(r.Path+"/", prefix) {
			return prefix
		}
	}
	// Find the route that would serve r's path. The lookup treats a wildcard in that path, such as "{id}", as literal text.
	_, servingPattern := t.mux.Handler(&http.Request{Method: r.Method, URL: &url.URL{Path: r.Path}})
	for _, other := range t.routes {
		if pattern := other.Method + " " + other.Path; other.Module != t.module && (other.ID == r.ID || pattern == servingPattern || patternsConflict(r, pattern)) {
			return pattern
		}
	}
	return ""
}

// patternsConflict reports whether an http.ServeMux refuses to register both the route and the pattern.
func patternsConflict(r Route, pattern string) (conflict bool) {
	defer func() { conflict = recover() != nil }()
	mux := http.NewServeMux()
	mux.Handle(pattern, http.NotFoundHandler())
	mux.Handle(r.Method+" "+r.Path, http.NotFoundHandler())
	return false
}

// addRoute registers a route with huma, together with its middleware and its OpenAPI operation. The closure that it registers calls
// the module's handler fn.
func addRoute[In, Out any](t *routeTable, r Route, fn func(context.Context, *In) (*Out, error)) {
	if err := r.validate(); err != nil {
		panic(err) // addModuleRoutes returns it as an error
	}
	if fn == nil {
		panic(fmt.Errorf("%s %s has no handler: pass a function to web.Add", r.Method, r.Path))
	}
	r.Timeout, r.MaxBody = cmp.Or(r.Timeout, t.limits.RequestTimeout), cmp.Or(r.MaxBody, t.limits.MaxBody)
	body, takesJSON := reflect.TypeFor[In]().FieldByName("Body")
	raw, takesRaw := reflect.TypeFor[In]().FieldByName("RawBody")
	r.takesJSON, r.takesRaw, r.takesForm, r.Lenient = takesJSON, takesRaw, takesRaw && binding.IsForm(raw.Type), r.Lenient || t.lenient
	t.lenientByID[r.ID] = r.Lenient
	r.takesBody = r.takesJSON || r.takesRaw || r.Method == http.MethodPost || r.Method == http.MethodPut || r.Method == http.MethodPatch ||
		r.Keyed && r.streamType == ""
	info := &RouteInfo{Module: t.module, Method: r.Method, Path: r.Path, ID: r.ID, Access: r.Access, Keyed: r.Keyed, Alone: r.Alone, Scope: r.Scope,
		Yields: r.Yields, Knows: r.Knows, Roles: strings.Join(r.Roles, ",")}
	schemas := t.huma.OpenAPI().Components.Schemas
	inspector := binding.Inspector{Route: r.Method + " " + r.Path, Schemas: schemas, Log: t.log}
	chain := &routeChain{chainConfig: t.chains, route: r, info: info, middleware: t.middleware,
		routeStats: t.chains.stats.NewRoute(r.Method, r.Path, r.Status), params: inspector.Params(reflect.TypeFor[In]())}
	op := huma.Operation{
		OperationID: r.ID, Method: r.Method, Path: r.Path, Summary: r.Summary, Description: r.About,
		Tags: []string{t.module}, DefaultStatus: r.Status, Responses: t.documentedResponses(r),
		Middlewares: chain.steps(), RejectUnknownQueryParameters: !r.Lenient, Security: t.conventions.securityRequirements(r),
		// routeChain.readBody has already read the body within holon's limits, so huma's limits are off.
		MaxBodyBytes: -1, BodyReadTimeout: -1,
	}
	if r.takesRaw {
		op.RequestBody = new(huma.RequestBody) // huma fills it in
	}
	if r.takesForm {
		body.Type = nil // huma reads only the form
	}
	if r.Keyed {
		chain.inputFields = reflect.VisibleFields(reflect.TypeFor[In]())
		op.Parameters = append(op.Parameters, idempotencyKeyParam())
	}
	if r.streamType != "" && (r.Access == SignedIn || r.Knows) {
		op.Parameters = append(op.Parameters, accessTokenParam())
	}
	api := &binding.RouteAPI{API: t.huma, Registry: schemas, Body: body.Type}
	huma.Register(api, op, func(ctx context.Context, in *In) (*Out, error) {
		if r.takesJSON && r.takesRaw && !r.takesForm {
			sent, _ := ctx.Value(rawBodyKey{}).([]byte)
			reflect.ValueOf(in).Elem().FieldByIndex(raw.Index).SetBytes(sent)
		}
		out, err := fn(ctx, in)
		if err == nil && isIdempotencyKeyUnread(ctx) {
			err = errKeyIgnored
		}
		if err != nil {
			return nil, routeError{t.conventions.errors.logAndConvertToProblem(ctx, err)}
		}
		return out, nil
	})
	if r.takesForm {
		binding.DescribeForm(op.RequestBody, raw.Type)
	}
	if raw.Tag.Get("required") == "false" { // huma ignores this tag on RawBody
		op.RequestBody.Required = false
	}
	if out, _ := reflect.TypeFor[Out]().FieldByName("Body"); out.Type == reflect.TypeFor[[]byte]() && out.Tag.Get("contentType") != "" {
		// Huma sends these bytes as they are, but documents only JSON. That entry stays, because released documents have it.
		op.Responses[strconv.Itoa(cmp.Or(r.Status, http.StatusOK))].Content[out.Tag.Get("contentType")] = &huma.MediaType{}
	}
	inspector.WarnAboutTypes(reflect.TypeFor[In](), reflect.TypeFor[Out]())
	t.routes = append(t.routes, info)
}

// hasRouteFor reports whether the mux has a route for the request, other than the fallback.
func (t *routeTable) hasRouteFor(r *http.Request) bool {
	_, pattern := t.mux.Handler(r)
	return pattern != "/" && pattern != ""
}

// encodeResponse is huma's hook for response bodies. It encodes a body before huma sends the status, so that a body which cannot be
// encoded, such as one with NaN, becomes 500. It also encodes the errors of handlers and of huma's validation.
func (t *routeTable) encodeResponse(c huma.Context, httpStatus string, body any) (any, error) {
	r, w := humago.Unwrap(c)
	p, _ := body.(*Problem)
	if f, ok := body.(routeError); ok {
		p = f.problem
	} else if p == nil || !p.fromHuma {
		encoded, err := binding.Encode(t.huma, w.Header().Get("Content-Type"), body)
		if err == nil || httpStatus == "204" || httpStatus == "304" { // huma sends no body with these statuses
			return encoded, nil
		}
		for _, name := range []string{"Cache-Control", "Content-Encoding", "Content-Length", "ETag", "Expires", "Last-Modified"} {
			w.Header().Del(name) // these headers describe the discarded body
		}
		p = t.conventions.errors.logAndConvertToProblem(c.Context(), status.Wrap(fmt.Errorf("encode the response: %w", err)))
	}
	resp := w.(*response)
	if p.denialReason != "" {
		resp.state.denialCode, resp.state.reason = p.Code, p.denialReason
	}
	encoded := t.conventions.errors.prepareResponse(w.Header(), r.WithContext(c.Context()), p)
	resp.statusOverride = int16(p.Status) // huma has chosen the status already
	return bytes.NewBuffer(encoded), nil
}

// schemaName returns the name of a type's schema in the OpenAPI document. It prefixes the module's name, because two modules may use
// the same type name. If another type has the resulting name already, it appends a number.
//
// The cost of the prefix is a longer name, such as OrderDocument where Document would do.
func (t *routeTable) schemaName(typ reflect.Type, hint string) string {
	base := huma.DefaultSchemaNamer(typ, hint)
	// Problem and FieldError get no module prefix, because all modules share them.
	if typ = binding.Deref(typ); t.module != "" && typ != reflect.TypeFor[Problem]() && typ != reflect.TypeFor[FieldError]() {
		base = strings.ToUpper(t.module[:1]) + t.module[1:] + base
	}
	for name, n := base, 2; ; name, n = base+strconv.Itoa(n), n+1 {
		if existing := t.huma.OpenAPI().Components.Schemas.TypeFromRef(openapi.SchemaPrefix + name); existing == nil || existing == typ {
			return name
		}
	}
}

// documentedResponses returns the error responses that the OpenAPI document lists for a route: those of Route.Codes and those that the
// gateway can produce for this route. For a stream it also returns the successful response, which huma documents for other routes.
func (t *routeTable) documentedResponses(r Route) map[string]*huma.Response {
	out := make(map[string]*huma.Response)
	add := func(httpStatus int) {
		out[strconv.Itoa(httpStatus)] = &huma.Response{
			Description: http.StatusText(httpStatus),
			Headers:     errorHeaders(httpStatus),
			Content:     t.errorContent,
		}
	}
	for _, code := range slices.Concat(r.Codes, r.gatewayErrorCodes()) {
		add(code.HTTP())
	}
	if len(r.Roles) > 0 {
		out["403"].Description += ": the route needs one of the roles " + strings.Join(r.Roles, ", ")
	}
	if r.takesBody {
		add(http.StatusRequestTimeout)
	}
	if t.conventions.cookies != nil && r.Method != http.MethodGet && r.Method != http.MethodHead && out["403"] == nil {
		add(http.StatusForbidden) // for a request from an untrusted origin
	}
	if r.takesJSON || r.takesForm {
		add(http.StatusUnsupportedMediaType)
	}
	if r.streamType != "" {
		out["200"] = &huma.Response{
			Description: http.StatusText(http.StatusOK),
			Content:     map[string]*huma.MediaType{r.streamType: {Schema: &huma.Schema{Type: huma.TypeString}}},
		}
	}
	return out
}

// gatewayErrorCodes returns the errors that the gateway itself may send for the route, whatever the handler does.
func (r Route) gatewayErrorCodes() []status.Code {
	codes := []status.Code{status.Invalid}
	if !r.Alone {
		codes = append(codes, status.Unavailable, status.DeadlineExceeded)
	}
	if r.Access == SignedIn {
		codes = append(codes, status.Unauthenticated, status.PermissionDenied, status.Unavailable) // an API key may lack the scope for this route
	}
	if r.takesBody {
		codes = append(codes, status.Malformed, status.TooLarge)
	}
	return codes
}

// errorHeaders describes the useful headers of an error response, for the OpenAPI document.
func errorHeaders(httpStatus int) map[string]*huma.Param {
	text := &huma.Schema{Type: huma.TypeString}
	switch httpStatus {
	case http.StatusUnauthorized, http.StatusForbidden:
		return map[string]*huma.Param{"WWW-Authenticate": {Schema: text, Description: "How to authenticate, and any token error (RFC 6750)."}}
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		return map[string]*huma.Param{"Retry-After": {Schema: text, Description: "The number of seconds to wait before retrying."}}
	default:
		return nil
	}
}

// accessTokenParam describes the query parameter access_token for the OpenAPI document.
func accessTokenParam() *huma.Param {
	return &huma.Param{Name: accessTokenName, In: "query", Schema: &huma.Schema{Type: huma.TypeString},
		Description: "An access token. Use it with a browser's EventSource, which cannot send an Authorization header."}
}

// idempotencyKeyParam describes the Idempotency-Key header for the OpenAPI document.
func idempotencyKeyParam() *huma.Param {
	return &huma.Param{
		Name: idempotencyKeyHeader, In: "header",
		Description: "A unique key that you choose, such as a random UUID. A retry with the same key within 24 hours returns " +
			"the stored result, and does not repeat the operation.",
		Schema: &huma.Schema{Type: huma.TypeString, MinLength: new(1), MaxLength: new(contract.MaxOnceKey)},
	}
}

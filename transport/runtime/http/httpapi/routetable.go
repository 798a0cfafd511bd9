package httpapi

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"holon/transport/runtime/http/jsonbody"
	"holon/transport/runtime/http/openapi"
	"holon/transport/runtime/http/recheck"
	"holon/transport/status"
)

// RouteTable registers the routes of modules with huma, and holds their OpenAPI document. It changes only during New, so it needs no
// lock.
type RouteTable struct {
	mux         *http.ServeMux
	huma        huma.API
	routes      []*RouteInfo
	conventions *authAndErrorSettings
	limits      Limits
	log         *slog.Logger
	chains      *chainConfig
	// lenient is true if all routes ignore unknown query parameters and JSON members.
	lenient bool
	// hasOtherUsers and baseURL come from Params.
	hasOtherUsers bool
	baseURL       func(*http.Request) string
	// operations and schemas complete huma's OpenAPI document.
	operations []openapi.Operation
	schemas    openapi.Schemas
	// errorContent describes the body of errors in the OpenAPI document.
	errorContent map[string]*huma.MediaType
	// problemModules are the modules that have called OfferProblemFormat.
	problemModules []string
	// document renders the OpenAPI document on first use, because rendering would take a tenth of a node's start-up time.
	document   func() []byte
	servesDocs bool
	// checker validates replies against the document, if onMismatch is set.
	checker    *openapi.Checker
	onMismatch func(context.Context, error)

	// module is the module whose routes are being added. middleware is that module's Surface.Middleware, or nil.
	module     string
	middleware *recheck.Chain
	// optionalRoutes are the routes that give way in a conflict (Route.Yields). They are added after all other routes.
	optionalRoutes []optionalRoute
}

// newRouteTable returns a table that so far serves only the OpenAPI document and the docs page.
func newRouteTable(p Params, chains *chainConfig) *RouteTable {
	t := &RouteTable{mux: http.NewServeMux(), conventions: chains.conventions, limits: p.Limits, log: p.Log, chains: chains,
		servesDocs: !p.NoDocs, lenient: p.Lenient, hasOtherUsers: p.HasOtherUsers, baseURL: p.BaseURL}
	config := huma.DefaultConfig(p.Title, p.Version)
	config.Info.Description = p.About
	if p.License != "" {
		config.Info.License = &huma.License{Name: p.License, Identifier: p.License}
	}
	config.Servers = []*huma.Server{{URL: "/"}} // relative to the address that serves the document
	// Package openapi serves the document, because huma builds its copy lazily without a lock. It also serves the docs page, which
	// huma would load from a CDN. Without CreateHooks, huma adds no $schema to responses.
	config.OpenAPIPath, config.DocsPath, config.SchemasPath, config.CreateHooks = "", "", "", nil
	config.Formats = map[string]huma.Format{jsonbody.MediaType: huma.DefaultJSONFormat}
	t.schemas = openapi.NewSchemas(t.schemaName)
	config.Components.Schemas = t.schemas.Replies // huma describes only outputs
	config.Transformers = []huma.Transformer{t.encodeResponse}
	t.huma = bufferedAPI{humago.New(t.mux, config)}
	t.errorContent = p.Errors.openAPIContent(t.schemas.Replies)
	t.document = sync.OnceValue(func() []byte {
		document, err := openapi.Render(t.huma.OpenAPI(), t.schemas, t.operations)
		if err != nil {
			panic(fmt.Errorf("render the OpenAPI document: %w", err)) // a route's type cannot be described
		}
		return document
	})
	t.checker = openapi.NewChecker(t.document)
	if t.servesDocs {
		openapi.Mount(t.mux, p.Title, t.document)
	}
	return t
}

// HasOtherUsers returns Params.HasOtherUsers.
func (t *RouteTable) HasOtherUsers() bool { return t.hasOtherUsers }

// HasCookie reports whether browsers keep their tokens in cookies.
func (t *RouteTable) HasCookie() bool { return t.conventions.cookies != nil }

// OfferProblemFormat is for a module whose own pages read its errors, whatever format the program has chosen. On that module's routes, a
// request with the header "Holon-Errors: problem" gets a Problem. Other routes ignore the header, because a format may hide things.
func (t *RouteTable) OfferProblemFormat() { t.problemModules = append(t.problemModules, t.module) }

// problemRoutes returns the patterns of the routes of the modules that have called OfferProblemFormat.
func (t *RouteTable) problemRoutes() map[string]bool {
	patterns := map[string]bool{}
	for _, r := range t.routes {
		if slices.Contains(t.problemModules, r.Module) {
			patterns[r.Method+" "+r.Path] = true
		}
	}
	return patterns
}

// PublicURL returns the URL of r as its client has sent it, before a trusted proxy or a route of the gateway changed it.
func (t *RouteTable) PublicURL(r *http.Request) string {
	target := r.RequestURI
	if !strings.HasPrefix(target, "/") { // the request line has a whole URL
		target = r.URL.RequestURI()
	}
	if t.baseURL == nil {
		return target
	}
	return t.baseURL(r) + target
}

// optionalRoute is a route that is left out if it conflicts with another module (Route.Yields). It is therefore added after all other
// routes.
type optionalRoute struct {
	route      Route
	module     string
	middleware *recheck.Chain
	mount      func()
}

// addModuleRoutes adds the routes of all modules. Huma and the mux panic on an invalid route. addModuleRoutes returns such a panic as an error that names
// the module.
func (t *RouteTable) addModuleRoutes(surfaces []Surface, prefixes []string) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("mount the routes of module %q: %v", t.module, r)
		}
	}()
	sorted := slices.SortedFunc(slices.Values(surfaces), func(x, y Surface) int { return strings.Compare(x.Module, y.Module) })
	for _, s := range sorted {
		t.module, t.middleware = s.Module, nil
		if len(s.Middleware) > 0 {
			t.middleware = recheck.Wrap(http.HandlerFunc(t.conventions.resumeAfterModuleMiddleware), s.Middleware)
			t.middleware.KeepsTenant = s.MiddlewareKeepsTenant
		}
		if s.Routes != nil {
			s.Routes(t)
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
func (t *RouteTable) findConflict(r Route, prefixes []string) string {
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

// hasRouteFor reports whether the mux has a route for the request, other than the fallback.
func (t *RouteTable) hasRouteFor(r *http.Request) bool {
	_, pattern := t.mux.Handler(r)
	return pattern != "/" && pattern != ""
}

// encodeResponse is huma's hook for response bodies. It encodes a body before huma sends the status, so that a body which cannot be
// encoded, such as one with NaN, becomes 500. It also encodes the errors of handlers and of validation.
func (t *RouteTable) encodeResponse(c huma.Context, httpStatus string, body any) (any, error) {
	r, w := humago.Unwrap(c)
	var p *Problem
	if f, ok := body.(routeError); ok {
		p = f.problem
	} else {
		encoded, err := encodeReply(w.Header().Get("Content-Type"), body)
		if httpStatus == "204" || httpStatus == "304" { // huma sends no body with these statuses
			return encoded, nil
		}
		if err == nil {
			op := c.Operation()
			t.checkReply(c.Context(), openapi.Response{Method: op.Method, Path: op.Path, Status: op.DefaultStatus}, encoded.Bytes())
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

// replyBuffers holds the buffers that carry response bodies from encodeResponse to bufferedAPI.Marshal.
var replyBuffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// encodeReply encodes a response body into a pooled buffer. It fails for a media type other than JSON.
func encodeReply(contentType string, body any) (*bytes.Buffer, error) {
	encoded := replyBuffers.Get().(*bytes.Buffer)
	encoded.Reset()
	if !jsonbody.IsMediaType(contentType) {
		return encoded, fmt.Errorf("the Content-Type %s is not JSON: give the output a Body of the type []byte", contentType)
	}
	return encoded, jsonbody.EncodeReply(encoded, body)
}

// bufferedAPI is the huma.API of routes whose bodies encodeResponse has encoded.
type bufferedAPI struct{ huma.API }

// Marshal writes an encoded body, and puts its buffer back into the pool.
func (bufferedAPI) Marshal(w io.Writer, _ string, body any) error {
	defer replyBuffers.Put(body)
	_, err := body.(*bytes.Buffer).WriteTo(w)
	return err
}

// checkReply reports a handler's reply that does not fit its schema, if API.CheckReplies has asked for that.
func (t *RouteTable) checkReply(ctx context.Context, r openapi.Response, body []byte) {
	if t.onMismatch == nil {
		return
	}
	if err := t.checker.Check(r, body); err != nil {
		t.onMismatch(ctx, fmt.Errorf("the reply of %s %s does not fit its schema in the OpenAPI document: %w; "+
			"change the reply, or the tags of its type", r.Method, r.Path, err))
	}
}

// forbiddenInSchemaName matches what OpenAPI forbids in a schema's name, but Go has in the name of a generic type. That includes the
// number after a type argument that is declared in a function.
var forbiddenInSchemaName = regexp.MustCompile(`·[0-9]+|[^A-Za-z0-9._-]`)

// schemaName proposes the name of a type's schema in the OpenAPI document. It prefixes the module's name, because two modules may use
// the same type name.
//
// The cost of the prefix is a longer name, such as OrderDocument where Document would do.
func (t *RouteTable) schemaName(typ reflect.Type, hint string) string {
	base := forbiddenInSchemaName.ReplaceAllString(huma.DefaultSchemaNamer(typ, hint), "")
	// Problem and FieldError get no module prefix, because all modules share them.
	typ = jsonbody.Deref(typ)
	isOfAllModules := typ == reflect.TypeFor[Problem]() || typ == reflect.TypeFor[FieldError]()
	if t.module != "" && !isOfAllModules {
		base = strings.ToUpper(t.module[:1]) + t.module[1:] + base
	}
	return base
}

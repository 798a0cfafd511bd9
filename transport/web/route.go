package web

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/status"
)

// Access says whether a route needs a token. The module itself must check what the user may do with its data.
type Access uint8

const (
	// SignedIn routes need a token.
	SignedIn Access = iota
	// Public routes need no token, and ignore one unless [Route.Knows] is set.
	Public
)

// Route describes an HTTP operation for the gateway and the OpenAPI document.
type Route struct {
	// Method and Path select the requests, such as GET and /notes/{id}.
	Method, Path string
	// ID is unique in the program and in kebab-case. It names the operation in clients that are generated from the OpenAPI document.
	ID      string
	Summary string
	// About is a longer description than Summary, in sentences.
	About  string
	Access Access
	// Knows makes authentication optional on a Public route: a valid token sets the principal. A token that is invalid, or that cannot be
	// checked at the moment, is ignored.
	Knows bool
	// Alone says that the route calls no module, so it cannot fail because one is unavailable or slow. The gateway serves it even under
	// overload, if its path has no parameters.
	Alone bool
	// Scope is a kind of scope that admits an API key, besides module: and route:. The module must check the scope's name itself.
	Scope string
	// NeedsClient makes the client's address available to the handler, through [ClientOf].
	NeedsClient bool
	// Keyed routes accept an Idempotency-Key header. The handler must pass it on: see [OnceOf].
	Keyed bool
	// Status is the HTTP status of a successful response, 200 by default.
	Status int
	// Codes are the errors that the module may return, for the OpenAPI document. The gateway adds its own.
	Codes []status.Code
	// Timeout limits the handler's time. The default is gateway.request_timeout.
	Timeout time.Duration
	// MaxBody limits the request body, in bytes. It may be above or below gateway.max_body, which is the default.
	MaxBody int64
	// Roles restricts a SignedIn route to callers who have at least one of them; others get 403. An admin passes only if "admin" is listed.
	Roles []string
	// NeedsToken makes the request's token available to the handler, through TokenOf.
	NeedsToken bool
	// Yields leaves the route out, instead of failing the start, when another module serves its method and path, has its ID, or is a
	// handler whose prefix covers it. The prefix / does not count.
	Yields bool
	// Lenient ignores unknown query parameters and unknown members of a JSON body. By default they are refused with 422.
	Lenient bool

	// takesJSON says that the route's input has a body, takesBody that one is read: routes without an input body still
	// take one where the method has a meaning for it, because they may carry a key.
	takesJSON, takesBody bool
	// takesRaw says that the input has a RawBody, takesForm that this is a form.
	takesRaw, takesForm bool
	// streams is the media type of an answer that has no end in sight, "" for others.
	streams string
}

// Surface is a module's HTTP interface: the module's name, and a function that adds its routes to an API.
type Surface struct {
	Module string
	Routes func(*API)
	// Middleware wraps the routes, the first outermost. It runs on the gateway's node, after authentication and rate limits and before the
	// body is read.
	Middleware []func(http.Handler) http.Handler
}

// Add adds a route to the API. In and Out are huma's input and output structs. fn may return a status.Error, or an error of huma such as
// huma.Error404NotFound. Any other error is logged and answered with 500.
func Add[In, Out any](a *API, r Route, fn func(context.Context, *In) (*Out, error)) {
	if r.Yields {
		a.yielding = append(a.yielding, yielding{r, a.module, a.wrapper, func() { add(a, r, fn) }})
		return
	}
	add(a, r, fn)
}

// check refuses fields that contradict each other.
func (r Route) check() error {
	switch {
	case len(r.Roles) > 0 && r.Access != SignedIn:
		return fmt.Errorf("%s %s has Roles and is Public: remove one of them", r.Method, r.Path)
	case r.MaxBody < 0:
		return fmt.Errorf("%s %s: MaxBody cannot be less than 0", r.Method, r.Path)
	}
	return nil
}

func add[In, Out any](a *API, r Route, fn func(context.Context, *In) (*Out, error)) {
	if err := r.check(); err != nil {
		panic(err) // mount reports it
	}
	r.Timeout, r.MaxBody = cmp.Or(r.Timeout, a.limits.RequestTimeout), cmp.Or(r.MaxBody, a.limits.MaxBody)
	body, takesJSON := reflect.TypeFor[In]().FieldByName("Body")
	raw, takesRaw := reflect.TypeFor[In]().FieldByName("RawBody")
	r.takesJSON, r.takesRaw, r.takesForm, r.Lenient = takesJSON, takesRaw, takesRaw && isForm(raw.Type), r.Lenient || a.lenient
	a.lenientOps[r.ID] = r.Lenient
	r.takesBody = r.takesJSON || r.takesRaw || r.Method == http.MethodPost || r.Method == http.MethodPut || r.Method == http.MethodPatch
	info := &RouteInfo{Module: a.module, Method: r.Method, Path: r.Path, ID: r.ID, Access: r.Access, Keyed: r.Keyed, Alone: r.Alone, Scope: r.Scope,
		Yields: r.Yields, Knows: r.Knows, Roles: strings.Join(r.Roles, ",")}
	op := huma.Operation{
		OperationID: r.ID, Method: r.Method, Path: r.Path, Summary: r.Summary, Description: r.About,
		Tags: []string{a.module}, DefaultStatus: r.Status, Responses: a.answersOf(r),
		Middlewares: a.middlewares(r, info), RejectUnknownQueryParameters: !r.Lenient, Security: a.dialect.security(r),
		// The body has been read by then, within limits that are not huma's.
		MaxBodyBytes: -1, BodyReadTimeout: -1,
	}
	if params := a.paramsOf(r, reflect.TypeFor[In](), false); len(params) > 0 {
		op.Middlewares = append(op.Middlewares, func(c huma.Context, next func(huma.Context)) { a.checkParams(params, c, next) })
	}
	if r.takesForm {
		op.RequestBody = new(huma.RequestBody) // huma fills it in
		body.Type = nil                        // huma reads only the form
	}
	if r.Keyed {
		op.Parameters = append(op.Parameters, keyParam())
	}
	if r.streams != "" && (r.Access == SignedIn || r.Knows) {
		op.Parameters = append(op.Parameters, tokenParam())
	}
	api := &routeAPI{API: a.huma, Registry: a.huma.OpenAPI().Components.Schemas, body: body.Type}
	huma.Register(api, op, func(ctx context.Context, in *In) (*Out, error) {
		if r.takesJSON && r.takesRaw && !r.takesForm {
			sent, _ := ctx.Value(rawBodyKey{}).([]byte)
			reflect.ValueOf(in).Elem().FieldByIndex(raw.Index).SetBytes(sent)
		}
		out, err := fn(ctx, in)
		if err == nil && keyLeft(ctx) {
			err = errKeyLeft
		}
		if err != nil {
			return nil, failure{a.problem(ctx, err)}
		}
		return out, nil
	})
	if r.takesForm {
		describeForm(op.RequestBody, raw.Type)
	}
	a.warnOfTypes(r, reflect.TypeFor[In](), reflect.TypeFor[Out]())
	a.routes = append(a.routes, info)
}

// RouteInfo is a route as `describe` lists it.
type RouteInfo struct {
	Module, Method, Path, ID string
	Access                   Access
	Keyed                    bool
	// Alone routes ask no other module.
	Alone bool
	// Scope is the route's.
	Scope string
	// Yields and Knows are the route's too.
	Yields, Knows bool
	// Roles are the route's, separated by commas.
	Roles string
}

// edgeCodes are the failures that the edge itself may answer with, whatever the owner does.
func (r Route) edgeCodes() []status.Code {
	codes := []status.Code{status.Invalid}
	if !r.Alone {
		codes = append(codes, status.Unavailable, status.DeadlineExceeded)
	}
	if r.Access == SignedIn {
		codes = append(codes, status.Unauthenticated, status.PermissionDenied, status.Unavailable) // an API key may be for other routes
	}
	if r.takesBody {
		codes = append(codes, status.Malformed, status.TooLarge)
	}
	return codes
}

// answersOf are the answers that the document lists for a route beside its success: the failures it names and those of the
// edge, so that it says no code that nothing produces. Of a stream, the success is among them.
func (a *API) answersOf(r Route) map[string]*huma.Response {
	out := make(map[string]*huma.Response)
	add := func(httpStatus int) {
		out[strconv.Itoa(httpStatus)] = &huma.Response{
			Description: http.StatusText(httpStatus),
			Headers:     refusalHeaders(httpStatus),
			Content:     a.errorContent,
		}
	}
	for _, code := range slices.Concat(r.Codes, r.edgeCodes()) {
		add(code.HTTP())
	}
	if len(r.Roles) > 0 {
		out["403"].Description += ": the route needs one of the roles " + strings.Join(r.Roles, ", ")
	}
	if r.takesBody {
		add(http.StatusRequestTimeout)
	}
	if a.dialect.cookies != nil && r.Method != http.MethodGet && r.Method != http.MethodHead && out["403"] == nil {
		add(http.StatusForbidden) // from another origin
	}
	if r.takesJSON || r.takesForm {
		add(http.StatusUnsupportedMediaType)
	}
	if r.streams != "" {
		out["200"] = &huma.Response{
			Description: http.StatusText(http.StatusOK),
			Content:     map[string]*huma.MediaType{r.streams: {Schema: &huma.Schema{Type: huma.TypeString}}},
		}
	}
	return out
}

// refusalHeaders are those that clients have a use for when they are refused.
func refusalHeaders(httpStatus int) map[string]*huma.Param {
	text := &huma.Schema{Type: huma.TypeString}
	switch httpStatus {
	case http.StatusUnauthorized, http.StatusForbidden:
		return map[string]*huma.Param{"WWW-Authenticate": {Schema: text, Description: "What is wrong with the token, if it is the token (RFC 6750)."}}
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		return map[string]*huma.Param{"Retry-After": {Schema: text, Description: "After how many seconds to try again."}}
	default:
		return nil
	}
}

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

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/web/internal/binding"
	"holon/transport/web/internal/openapi"
)

// operation is a typed route as huma gets it. It holds all that does not depend on the handler's type parameters, because the compiler
// copies generic code for each route.
type operation struct {
	table  *routeTable
	route  Route
	info   *RouteInfo
	input  *routeInput
	output *routeOutput
	huma   huma.Operation
}

// addRoute registers a route with huma, together with its middleware and its OpenAPI operation. The closure that it registers calls
// the module's handler fn.
func addRoute[In, Out any](t *routeTable, r Route, fn func(context.Context, *In) (*Out, error)) {
	if fn == nil {
		panic(fmt.Errorf("%s %s has no handler: pass a function to web.Add", r.Method, r.Path))
	}
	op, err := newOperation(t, r, fn)
	if err != nil {
		panic(err) // addModuleRoutes returns it as an error
	}
	huma.Register(op.input.api, op.huma, func(ctx context.Context, in *In) (out *Out, err error) {
		if err = op.input.complete(ctx, in); err == nil {
			out, err = fn(ctx, in)
		}
		return out, op.finishRequest(ctx, out, out != nil, err)
	})
	op.addToTable()
}

// newOperation prepares a route for huma. handler is the function that was passed to Add.
func newOperation(t *routeTable, r Route, handler any) (*operation, error) {
	if err := r.validate(); err != nil {
		return nil, err
	}
	r.Timeout = cmp.Or(r.Timeout, t.limits.RequestTimeout)
	r.MaxBody = cmp.Or(r.MaxBody, t.limits.MaxBody)
	r.Lenient = r.Lenient || t.lenient
	inputType := reflect.TypeOf(handler).In(1).Elem()
	outputType := reflect.TypeOf(handler).Out(0).Elem()
	switch {
	case inputType.Kind() != reflect.Struct:
		return nil, fmt.Errorf("input must be a struct, but that of %s %s is %s", r.Method, r.Path, inputType)
	case outputType.Kind() != reflect.Struct:
		return nil, fmt.Errorf("output must be a struct, but that of %s %s is %s", r.Method, r.Path, outputType)
	}
	if r.isBound && isDownloadOutput(outputType.Field(0).Type) {
		return nil, fmt.Errorf("%s %s: web.Bind would send the download %s as JSON: use web.Add, with a handler that returns it",
			r.Method, r.Path, outputType.Field(0).Type)
	}
	inspector := binding.Inspector{Route: binding.Route{Method: r.Method, Path: r.Path, Keyed: r.Keyed},
		Schemas: t.huma.OpenAPI().Components.Schemas, Log: t.log, IsRequest: isFromParams(handler)}
	input, err := newRouteInput(r, inputType, t.huma, inspector)
	if err != nil {
		return nil, err
	}
	inspector.WarnAboutTypes(inputType, outputType)
	op := &operation{table: t, route: r, input: input, output: newRouteOutput(r, outputType)}
	op.info = &RouteInfo{Module: t.module, Method: r.Method, Path: r.Path, ID: r.ID, Access: r.Access, Keyed: r.Keyed, Alone: r.Alone,
		Scope: r.Scope, Yields: r.Yields, Knows: r.Knows, Roles: strings.Join(r.Roles, ",")}
	chain := &routeChain{chainConfig: t.chains, route: r, info: op.info, middleware: t.middleware, input: input,
		routeStats: t.chains.stats.NewRoute(r.Method, r.Path, r.Status), needsExchange: input.request != nil || op.output.mayBeDownload()}
	op.huma = huma.Operation{
		OperationID: r.ID, Method: r.Method, Path: r.Path, Summary: r.Summary, Description: r.About,
		Tags: []string{t.module}, DefaultStatus: r.Status, Responses: op.documentedResponses(),
		Middlewares: chain.steps(), Security: t.conventions.securityRequirements(r),
		// routeChain.readBody has already read the body within holon's limits, so huma's limits are off.
		MaxBodyBytes: -1, BodyReadTimeout: -1,
	}
	if r.Keyed {
		op.huma.Parameters = append(op.huma.Parameters, idempotencyKeyParam())
	}
	if r.streamType != "" && (r.Access == SignedIn || r.Knows) {
		op.huma.Parameters = append(op.huma.Parameters, accessTokenParam())
	}
	input.prepare(&op.huma, inspector.Route)
	return op, nil
}

// addToTable corrects huma's description of the registered route, and adds the route to the table.
func (op *operation) addToTable() {
	op.input.correct(op.huma.RequestBody)
	if op.output.body.Type != nil {
		op.output.describe(op.huma.Responses[strconv.Itoa(op.output.status)], op.table.replies)
	}
	op.table.routes = append(op.table.routes, op.info)
	op.table.operations = append(op.table.operations, openapi.Operation{Method: op.route.Method, Path: op.route.Path,
		IsLenient: op.input.ignoresUnknownMembers, HasNoBody: !op.input.body().HasMembers})
}

// finishRequest takes the results of the handler, and returns the error for huma.
func (op *operation) finishRequest(ctx context.Context, output any, hasOutput bool, err error) error {
	if err == nil && isIdempotencyKeyUnread(ctx) {
		err = errKeyIgnored
	}
	switch {
	case err != nil:
		return routeError{op.table.conventions.errors.logAndConvertToProblem(ctx, err)}
	case hasOutput && op.output.mayBeDownload():
		op.output.setDownloadType(ctx, output)
	case !hasOutput && op.output.isJSON():
		op.table.checkReply(ctx, openapi.Response{Method: op.route.Method, Path: op.route.Path, Status: op.output.status}, nil)
	}
	return nil
}

// documentedResponses returns the error responses that the OpenAPI document lists for a route: those of Route.Codes and those that the
// gateway can produce for this route. For a stream it also returns the successful response, which huma documents for other routes.
func (op *operation) documentedResponses() map[string]*huma.Response {
	r := op.route
	out := make(map[string]*huma.Response)
	add := func(httpStatus int) {
		out[strconv.Itoa(httpStatus)] = &huma.Response{
			Description: http.StatusText(httpStatus),
			Headers:     errorHeaders(httpStatus),
			Content:     op.table.errorContent,
		}
	}
	for _, code := range slices.Concat(r.Codes, op.gatewayErrorCodes()) {
		add(code.HTTP())
	}
	if len(r.Roles) > 0 {
		out["403"].Description += ": the route needs one of the roles " + strings.Join(r.Roles, ", ")
	}
	if op.input.takesBody {
		add(http.StatusRequestTimeout)
	}
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
	if op.table.conventions.cookies != nil && !isRead && out["403"] == nil {
		add(http.StatusForbidden) // for a request from an untrusted origin
	}
	if op.input.takesBody && (op.input.takesJSON || op.input.takesForm) {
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
func (op *operation) gatewayErrorCodes() []status.Code {
	r := op.route
	codes := []status.Code{status.Invalid}
	if !r.Alone {
		codes = append(codes, status.Unavailable, status.DeadlineExceeded)
	}
	if r.Access == SignedIn {
		codes = append(codes, status.Unauthenticated, status.PermissionDenied, status.Unavailable) // an API key may lack the scope for this route
	}
	if r.Knows || r.Keyed {
		codes = append(codes, status.Unavailable) // the sign-in may be impossible to check
	}
	if op.input.takesBody {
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

package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"holon/transport/contract"
	"holon/transport/runtime/http/binding"
	"holon/transport/runtime/http/openapi"
	"holon/transport/status"
)

// operation is a typed route as huma gets it. It holds all that does not depend on the handler's type parameters, because the compiler
// copies generic code for each route.
type operation struct {
	table  *RouteTable
	route  Route
	info   *RouteInfo
	input  *binding.Input
	output *routeOutput
	huma   huma.Operation
}

// humaInput is the input that huma sees for every route. Package binding fills the route's own input, so huma only passes its context.
type humaInput struct{ context huma.Context }

// Resolve is huma's hook for an input.
func (in *humaInput) Resolve(c huma.Context) []error {
	in.context = c
	return nil
}

// addRoute registers a route with huma, together with its middleware and its OpenAPI operation. The closure that it registers calls
// the module's handler fn.
func addRoute[In, Out any](t *RouteTable, r Route, fn func(context.Context, *In) (*Out, error)) {
	if fn == nil {
		panic(fmt.Errorf("%s %s has no handler: pass a function to web.Add", r.Method, r.Path))
	}
	op, err := newOperation(t, r, reflect.TypeFor[In](), reflect.TypeFor[Out]())
	if err != nil {
		panic(err) // addModuleRoutes returns it as an error
	}
	huma.Register(t.huma, op.huma, func(ctx context.Context, request *humaInput) (out *Out, err error) {
		in := new(In)
		if err = op.readInput(request.context, in); err != nil {
			return nil, err
		}
		out, err = fn(ctx, in)
		return out, op.finishRequest(request.context, out, out != nil, err)
	})
	op.addToTable()
}

// newOperation prepares a route for huma.
func newOperation(t *RouteTable, r Route, inputType, outputType reflect.Type) (*operation, error) {
	if err := r.validate(); err != nil {
		return nil, err
	}
	if err := r.validateTenant(t.chains.tenants); err != nil {
		return nil, fmt.Errorf("%s %s: %w", r.Method, r.Path, err)
	}
	r.Timeout = cmp.Or(r.Timeout, t.limits.RequestTimeout)
	r.MaxBody = cmp.Or(r.MaxBody, t.limits.MaxBody)
	r.Lenient = r.Lenient || t.lenient
	input, err := examineTypes(r, inputType, outputType, t.schemas.Requests)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", r.Method, r.Path, err)
	}
	r.Keyed = r.Keyed || input.HasKey()
	op := &operation{table: t, route: r, input: input, output: newRouteOutput(r, outputType)}
	op.info = &RouteInfo{Module: t.module, Method: r.Method, Path: r.Path, ID: r.ID, Access: r.Access, Keyed: r.Keyed, Alone: r.Alone,
		Scope: r.Scope, Yields: r.Yields, Knows: r.Knows, Roles: strings.Join(r.Roles, ","), Tenant: r.Tenant}
	chain := &routeChain{chainConfig: t.chains, route: r, info: op.info, middleware: t.middleware, input: input, takesBody: op.takesBody(),
		routeStats: t.chains.stats.NewRoute(r.Method, r.Path, r.Status)}
	op.huma = huma.Operation{
		OperationID: r.ID, Method: r.Method, Path: r.Path, Summary: r.Summary, Description: r.About,
		Tags: []string{t.module}, DefaultStatus: r.Status, Parameters: op.documentedParams(), Responses: op.documentedResponses(),
		Middlewares: chain.steps(), Security: t.conventions.securityRequirements(r),
	}
	documentTenant(&op.huma, r.Tenant)
	if input.HasBody() {
		op.huma.RequestBody = new(huma.RequestBody) // addToTable fills it, because huma would read a body that it knows of
	}
	return op, nil
}

// examineTypes returns the input of a route, or the reasons why its input or output cannot work.
func examineTypes(r Route, inputType, outputType reflect.Type, schemas *openapi.RequestSchemas) (*binding.Input, error) {
	switch {
	case inputType.Kind() != reflect.Struct:
		return nil, fmt.Errorf("input must be a struct, but is %s", inputType)
	case outputType.Kind() != reflect.Struct:
		return nil, fmt.Errorf("output must be a struct, but is %s", outputType)
	case r.IsBound && isDownloadOutput(outputType.Field(0).Type):
		return nil, fmt.Errorf("web.Bind would send the download %s as JSON: use web.Add, with a handler that returns it", outputType.Field(0).Type)
	}
	route := binding.Route{Method: r.Method, Path: r.Path, ID: r.ID, IsLenient: r.Lenient, TenantParam: r.tenantParam()}
	input, err := binding.NewInput(route, inputType, r.HasJSONInput, schemas)
	if err == nil && r.IsBound && r.Keyed && !input.HasKey() {
		err = fmt.Errorf("the route is Keyed, but no field gets the key: add a contract.Once to %s", inputType.Field(0).Type)
	}
	return input, errors.Join(err, binding.CheckOutput(outputType))
}

// takesBody reports whether the route reads a body. That includes every POST, PUT and PATCH and every Keyed route, because a repeated
// Idempotency-Key is checked against a hash of the body.
func (op *operation) takesBody() bool {
	r := op.route
	isWrite := r.Method == http.MethodPost || r.Method == http.MethodPut || r.Method == http.MethodPatch
	hashesBody := r.Keyed && r.StreamType == ""
	return op.input.HasBody() || isWrite || hashesBody
}

// addToTable completes huma's description of the registered route, and adds the route to the table.
func (op *operation) addToTable() {
	if op.input.HasBody() {
		*op.huma.RequestBody = *op.input.RequestBody()
	}
	if op.output.body.Type != nil {
		op.output.describe(op.huma.Responses[strconv.Itoa(op.output.status)], op.table.schemas.Replies)
	}
	op.table.routes = append(op.table.routes, op.info)
	op.table.operations = append(op.table.operations, openapi.Operation{Method: op.route.Method, Path: op.route.Path, IsLenient: op.route.Lenient})
}

// readInput fills and validates the struct that input points to, and returns the error for huma.
func (op *operation) readInput(c huma.Context, input any) error {
	ctx := c.Context()
	r, w := humago.Unwrap(c)
	err := op.input.Read(c, r, &w.(*response).content, reflect.ValueOf(input).Elem(), OnceOf)
	if err == nil {
		return nil
	}
	err = explainCompressedBody(r, err)
	if refusal, ok := errors.AsType[*binding.Refusal](err); ok {
		return routeError{refusalProblem(ctx, refusal)}
	}
	return routeError{op.table.conventions.errors.logAndConvertToProblem(ctx, err)}
}

// finishRequest takes the results of the handler, and returns the error for huma.
func (op *operation) finishRequest(c huma.Context, output any, hasOutput bool, err error) error {
	ctx := c.Context()
	if err == nil && isIdempotencyKeyUnread(ctx) {
		err = errKeyIgnored
	}
	switch {
	case err != nil:
		return routeError{op.table.conventions.errors.logAndConvertToProblem(ctx, err)}
	case hasOutput && op.output.mayBeDownload():
		_, w := humago.Unwrap(c)
		op.output.prepareDownload(w.(*response), output)
	case !hasOutput && op.output.isJSON():
		op.table.checkReply(ctx, openapi.Response{Method: op.route.Method, Path: op.route.Path, Status: op.output.status}, nil)
	}
	return nil
}

// documentedParams returns the parameters that the OpenAPI document lists for a route: the gateway's own, and those of the input.
func (op *operation) documentedParams() (params []*huma.Param) {
	r := op.route
	if r.Keyed {
		params = append(params, idempotencyKeyParam())
	}
	if r.StreamType != "" && (r.Access == SignedIn || r.Knows) {
		params = append(params, accessTokenParam())
	}
	for _, p := range op.input.Params() {
		if !slices.ContainsFunc(params, func(other *huma.Param) bool { return other.In == p.In && other.Name == p.Name }) {
			params = append(params, p)
		}
	}
	return params
}

// documentedResponses returns the error responses that the OpenAPI document lists for a route: those of Route.Codes and those that the
// gateway can produce for this route. It also returns the successful responses that huma does not document: that of a stream,
// and 304.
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
	if op.takesBody() {
		add(http.StatusRequestTimeout)
	}
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
	if op.table.conventions.cookies != nil && !isRead && out["403"] == nil {
		add(http.StatusForbidden) // for a request from an untrusted origin
	}
	if op.takesBody() && op.input.ParsesBody() {
		add(http.StatusUnsupportedMediaType)
	}
	if op.output.choosesStatus && slices.Contains(op.input.ParamNames("header"), "If-None-Match") {
		out["304"] = &huma.Response{Description: http.StatusText(http.StatusNotModified)}
	}
	if r.StreamType != "" {
		out["200"] = &huma.Response{
			Description: http.StatusText(http.StatusOK),
			Content:     map[string]*huma.MediaType{r.StreamType: {Schema: &huma.Schema{Type: huma.TypeString}}},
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
	if r.Tenant != nil {
		codes = append(codes, status.NotFound, status.Unavailable)
	}
	if op.takesBody() {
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

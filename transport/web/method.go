package web

import (
	"context"
	"reflect"
	"runtime"
	"strings"

	"holon/transport/web/internal/binding"
)

// Bind adds a route that calls a method, and sends the method's reply as JSON:
//
//	web.Bind(a, web.Route{Method: http.MethodPost, Path: "/tickets/{id}/answers", ID: "answer-ticket"}, tickets.Answer)
//
// The fields of the method's request with the tag path, query, header or cookie come from that parameter, and all others from the JSON
// body. A field of the type contract.Once makes the route Keyed, and gets the Idempotency-Key.
//
// The node does not start if the path has a placeholder without a field, or if nothing fills a field.
func Bind[Req, Resp any](a *API, r Route, method func(context.Context, Req) (Resp, error)) {
	_, hasKey := binding.KeyField(reflect.TypeFor[Req]())
	r.Keyed = r.Keyed || hasKey
	r.isBound = true
	Add(a, r, FromBody(method))
}

// JSON is the input or the output of a route that has only a JSON body. As an input, its Body also gets the parameters that the fields
// of T are tagged with.
type JSON[T any] struct{ Body T }

// isJSON reports whether t is an instance of JSON.
func isJSON(t reflect.Type) bool {
	return t.PkgPath() == reflect.TypeFor[Route]().PkgPath() && strings.HasPrefix(t.Name(), "JSON[")
}

// Reply turns the results of a method into the results of a route's handler:
//
//	return web.Reply(notes.Get(ctx, note.GetRequest{ID: in.ID}))
func Reply[T any](reply T, err error) (*JSON[T], error) { return &JSON[T]{reply}, err }

// FromBody returns a handler for [Add] that calls a method. Prefer [Bind]: here a field that is tagged as a query parameter or a header
// may also come from the body, and mistakes are only warnings.
func FromBody[Req, Resp any](method func(context.Context, Req) (Resp, error)) func(context.Context, *JSON[Req]) (*JSON[Resp], error) {
	return func(ctx context.Context, in *JSON[Req]) (*JSON[Resp], error) { return Reply(method(ctx, in.Body)) }
}

// FromParams returns a handler for [Add] that calls a method. Prefer [Bind]: here all members of the body are optional, a parameter
// cannot be a pointer, and mistakes are only warnings.
//
//go:noinline
func FromParams[Req, Resp any](method func(context.Context, Req) (Resp, error)) func(context.Context, *Req) (*JSON[Resp], error) {
	return func(ctx context.Context, in *Req) (*JSON[Resp], error) { return Reply(method(ctx, *in)) }
}

// isFromParams reports whether FromParams has made a handler. The handler's type cannot show that, and a handwritten handler of the same
// type may rely on fields that no client can set. FromParams is not inlined, so its closure is named after it.
func isFromParams(handler any) bool {
	name := runtime.FuncForPC(reflect.ValueOf(handler).Pointer()).Name()
	return strings.HasPrefix(name, reflect.TypeFor[Route]().PkgPath()+".FromParams[")
}

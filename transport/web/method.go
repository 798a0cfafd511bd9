package web

import (
	"context"
	"reflect"
	"strings"

	"holon/transport/runtime/http/httpapi"
)

// Bind adds a route that calls a method, and sends the method's reply as JSON:
//
//	Bind(a, Route{Method: http.MethodPost, Path: "/tickets/{id}/answers", ID: "answer-ticket"}, tickets.Answer)
//
// The fields of the method's request with the tag path, query, header or cookie come from that parameter, and all others from the JSON
// body. A field of the type contract.Once makes the route Keyed, and gets the Idempotency-Key.
//
// The node does not start if the path has a placeholder without a field, or if nothing fills a field.
func Bind[Req, Resp any](a *API, r Route, method func(context.Context, Req) (Resp, error)) {
	route := r.withInput(reflect.TypeFor[JSON[Req]]())
	route.IsBound = true
	httpapi.Add(a, route, func(ctx context.Context, in *JSON[Req]) (*JSON[Resp], error) { return Reply(method(ctx, in.Body)) })
}

// JSON is the input or the output of a route that has only a JSON body. As an input, its Body is filled like the
// request of [Bind].
type JSON[T any] struct{ Body T }

// isJSON reports whether t is an instance of JSON.
func isJSON(t reflect.Type) bool {
	return t.PkgPath() == reflect.TypeFor[Route]().PkgPath() && strings.HasPrefix(t.Name(), "JSON[")
}

// Reply turns the results of a method into the results of a route's handler:
//
//	return Reply(notes.Get(ctx, note.GetRequest{ID: in.ID}))
func Reply[T any](reply T, err error) (*JSON[T], error) { return &JSON[T]{reply}, err }

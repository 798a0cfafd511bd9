package web

import "context"

// JSON is the input or the output of a route that has only a JSON body.
type JSON[T any] struct{ Body T }

// Reply turns the results of a method into the results of a route's handler:
//
//	return web.Reply(notes.Get(ctx, note.GetRequest{ID: in.ID}))
func Reply[T any](reply T, err error) (*JSON[T], error) { return &JSON[T]{reply}, err }

// FromBody returns a handler for [Add] that calls a method. The request's JSON body is the method's request, and the method's reply is
// the JSON body of the response.
func FromBody[Req, Resp any](method func(context.Context, Req) (Resp, error)) func(context.Context, *JSON[Req]) (*JSON[Resp], error) {
	return func(ctx context.Context, in *JSON[Req]) (*JSON[Resp], error) { return Reply(method(ctx, in.Body)) }
}

// FromParams is like [FromBody], but fills the method's request from the parameters of the HTTP request. The fields of Req name their
// parameters with the tags path, query and header.
func FromParams[Req, Resp any](method func(context.Context, Req) (Resp, error)) func(context.Context, *Req) (*JSON[Resp], error) {
	return func(ctx context.Context, in *Req) (*JSON[Resp], error) { return Reply(method(ctx, *in)) }
}

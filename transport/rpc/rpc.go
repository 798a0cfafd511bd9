// Package rpc binds a contract's methods to calls between modules. holon/cmd/generate writes the code that uses it. Authors need
// [Handle] for fakes in tests, and [HandleEndpoint], [CallOf] and [Link] for special cases.
//
// docs/reference/calls.md says what a call carries, and when it is retried. The workings begin at transport/runtime/calls/dispatch.
package rpc

import (
	"context"

	"github.com/go-kit/kit/endpoint"

	"holon/transport/contract"
	"holon/transport/runtime/calls/dispatch"
)

// Link makes calls in the name of one module, whose constructors may take it. Its method Withdrawn returns a channel that is closed when
// the module is about to stop or move.
type Link = dispatch.Link

// Bind returns a function that calls the method m on behalf of the caller that l names.
//
// The function behaves the same wherever the module runs. It refuses the call if the caller is not allowed, if ctx has ended, or if a
// transaction is open; the handler has then not run. Otherwise it records metrics, and a span if the caller's span is recorded. It
// converts a panic to an Internal error, and removes the cause from every error.
func Bind[Req, Resp any](l Link, m contract.Method[Req, Resp]) func(context.Context, Req) (Resp, error) {
	return dispatch.Bind(l, m)
}

// Handler pairs a method with the function that serves it. Its method WithoutMiddleware exempts it from modules.CallMiddleware.
type Handler = dispatch.Handler

// Handle returns a Handler that serves the method m with fn.
func Handle[Req, Resp any](m contract.Method[Req, Resp], fn func(context.Context, Req) (Resp, error)) Handler {
	return dispatch.Handle(m, fn)
}

// HandleEndpoint returns a Handler that serves a method with a go-kit endpoint. As in go-kit's own transports, decode builds the
// endpoint's request, and encode builds the reply from its response. If the response is an endpoint.Failer that has failed, the call
// returns that error. A response whose type is not Out causes an Internal error.
func HandleEndpoint[Req, Resp, In, Out any](m contract.Method[Req, Resp], e endpoint.Endpoint, decode func(Req) In, encode func(Out) Resp) Handler {
	return dispatch.HandleEndpoint(m, e, decode, encode)
}

// Call names the Method and the Caller of a call.
type Call = dispatch.Call

// CallOf returns the method and the caller of the current call. It is reliable only in call middleware and in go-kit endpoints, not in
// other handlers.
func CallOf(ctx context.Context) Call { return dispatch.CallOf(ctx) }

// Package adapter serves handler modules, which are ordinary http.Handlers that need not know about holon. It is holon's machinery: module
// authors use modules.Handler. docs/reference/handler-modules.md says what a handler receives, and what it cannot do.
//
// An [Adapter] holds the handlers of one node, counts their requests and checks their health (adapter.go, health.go). A gateway in the
// same process calls [Adapter.ServeLocal]. A gateway on another node sends the request by HTTP/1.1 to the node port, which package
// wire shares with a [Port] (port.go). The functions in headers.go set the headers for that hop. Both paths end in the same code
// (serve.go, response.go), so a handler behaves the same wherever it runs.
//
// The adapter is not a proxy. The gateway decides on access, routing, timeouts and retries. Calls between modules go through package
// dispatch.
//
// A grpc.Server is served through its ServeHTTP, so that its methods get the request's context. That path of grpc-go defeats a
// client's retry policy, which grpc_trailers.go mends.
//
// # Requests from other nodes
//
// Package wire recognizes its own connections on the node port by their first bytes, and passes all others to the Port. The hop uses
// HTTP/1.1 instead of holon's own protocol, so that a handler can stream, upgrade and send trailers as it does under net/http. The cost
// is one connection for each request in flight. If a node dies after it has begun a request, the client gets 502 and does not know the
// outcome. Only gRPC calls and their like use HTTP/2, for its long trailers and because either side may end a call first.
//
// original.go carries the parts of the client's request that the hop would lose, and deadline.go the handler's deadlines.
//
// The gateway can safely send a request to another node only if the handler has not begun, and HTTP/1.1 has no way to say so. The adapter
// and the gateway's proxy therefore follow these rules:
//   - A new connection counts as open only after the node has responded to "OPTIONS *" (see [Dial]).
//   - A node that does not run the module refuses the request with a header that no handler can send (see [RefusalReason]).
//   - A body that the gateway has not buffered waits for 100 Continue, which the node sends just before it calls the handler.
//   - A draining instance gets each request on a new connection.
//
// Every response of a handler is final, even a 500: the gateway does not send the request to another instance.
package adapter

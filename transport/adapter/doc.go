// Package adapter serves handler modules, which are ordinary http.Handlers that need not know about holon. It is holon's machinery:
// module authors use modules.FromHTTP, and need only the first two sections below.
//
// An [Adapter] holds the handlers of one node, counts their requests and checks their health (adapter.go, health.go). A gateway in the
// same process calls [Adapter.ServeLocal]. A gateway on another node sends the request by HTTP/1.1 to the node port, which package
// wire shares with a [Port] (port.go). The functions in headers.go set the headers for that hop. Both paths end in the same code
// (serve.go, response.go), so a handler behaves the same wherever it runs.
//
// The adapter is not a proxy. The gateway decides on access, routing, timeouts and retries. Calls between modules go through package
// rpc.
//
// # What a handler receives
//
// The handler receives the client's request without its hop-by-hop headers. The gateway adds X-Holon- headers that identify the user,
// and X-Forwarded- headers that describe how the request reached the gateway. RemoteAddr is the client's address.
//
// The context ends when the client disconnects or the route's timeout expires. Its only values are the contract.Principal, the trace,
// and the journal of a measured request.
//
// # Limits for a handler
//
//   - The gateway controls the connection's deadlines, so http.ResponseController cannot set any.
//   - Hijack works only if the request has an Upgrade header and the route allows upgrades.
//   - Hop-by-hop headers and X-Holon- headers are removed from responses. In X-Holon-Route, a handler can tell the gateway the
//     pattern of its route (pattern.go).
//   - Unlike under net/http, a handler may respond while it still reads the request's body, on every node. EnableFullDuplex succeeds, but
//     is not needed.
//
// # Requests from other nodes
//
// Package wire recognizes its own connections on the node port by their first bytes, and passes all others to the Port. The hop uses
// HTTP/1.1 instead of holon's own protocol, so that a handler can stream, upgrade and send trailers as it does under net/http. The cost
// is one connection for each request in flight. If a node dies after it has begun a request, the client gets 502 and does not know the
// outcome.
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

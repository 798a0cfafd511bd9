// Package adapter serves plain modules, which are ordinary http.Handlers that need not know about holon. It is holon's machinery:
// module authors use modules.FromHTTP, and need only the two sections below.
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
//   - As with net/http, a handler that starts its response before it has read a large body may not get the rest of the body.
package adapter

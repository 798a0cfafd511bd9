// Package rpc carries calls from one module to another, in the same process or on another node. The same checks apply in both
// cases. Public requests go through transport/web instead.
//
// holon/cmd/generate writes the code that uses this package. Module authors need only [Handle], for fakes in tests, and for special
// cases [HandleEndpoint], [CallOf] and [Link.Withdrawn]. The rest is holon's machinery.
//
// # Wiring
//
// Each node has one [Dispatcher], which keeps a slot for each method (slot.go). A module puts its [Handler] values into the slots with
// [Dispatcher.Register], and activates them with [Dispatcher.Serve]. A generated client calls [Bind] once for each method, with the
// [Link] that names its module. Bind looks up the slot, the permission and the metrics, and returns the function that makes the calls.
//
// # A call in the same process
//
// That function is boundCall.invoke (call.go). A call must pass these checks, in this order:
//
//  1. The method's contract or the program allows the caller. Bind decides this once.
//  2. The context has not ended.
//  3. The caller has no open transaction.
//  4. The module runs on this node or on another.
//
// invoke then runs the handler on the caller's goroutine, without encoding anything, and recovers a panic. Afterwards it records the
// duration. It reduces an error to its code, reason, message and details, because nothing else would be sent to another node either.
//
// The checks allocate nothing, and cost less than the call's two clock reads. To keep it so, Bind looks up the metrics in advance, and
// a call starts a span only if its parent span is recorded. A series of the metrics is exported only after its first call. The cost is
// that rate() misses the calls before the series' first scrape, and that a query which needs a zero must add "or vector(0)".
//
// With [Params.Strict] (the flag --strict), a local call behaves like a remote call: the request and the reply are encoded, and the
// caller's context values are hidden. A developer thus finds in one process what would break between two nodes.
//
// # A call to another node
//
// If the slot has no active handler, the call takes these steps:
//
//  1. boundCall.invokeRemote (call_remote.go) encodes the request as CBOR (codec.go).
//  2. Remote.call (route.go) picks an instance of the module with package balance. It waits if there is none, and retries when that
//     is safe.
//  3. peer.send (peer.go) gets the connection to that node, dialing if necessary. outgoingCall.sendOn (route.go) checks the node's
//     certificate, attaches the signature of the principal, and calls [wire.Conn.Call].
//  4. On the other node, the wire server calls [Dispatcher.HandleRequest] (inbound.go). It verifies the caller and the principal,
//     decodes the request, runs the handler and encodes the reply.
//  5. invokeRemote decodes the reply, and records the call as invoke does.
//
// untyped.go has the calls whose bodies are already encoded: raw messages such as batches of events, and calls that a command
// forwards. They use the same connections: one for each pair of nodes and direction, which all modules share.
//
// # Choosing an instance, and retries
//
// [Remote] follows the cluster's go-kit instancer for each module, and keeps the instances in a balance.Set. The set picks two
// instances at random, and takes the instance with fewer calls in flight. Draining instances come last, and an instance that keeps
// failing is ejected. The gateway uses the same instancers and the same rules, which is why balance is a separate package.
//
// Whether a call is retried depends on whether a node has begun it:
//
//   - A call that no node has begun goes to another instance. That is always safe.
//   - A call that may have run is retried once, but only if the caller is the gateway, and the method is idempotent or the request has
//     an idempotency key.
//   - Otherwise the caller gets the error outcome_unknown (504): the work may or may not have been done.
//
// # While a module restarts
//
// The Dispatcher outlives each run of a module. A run goes through Register, Serve and [Dispatcher.Unregister], and the functions that
// callers have bound reach the handlers of the next run.
//
// Unregister withdraws the handlers and waits for the running calls (see handlerHolder). The cost is one more atomic addition in each
// call. A call that outlasts the wait is not canceled, and the next Unregister waits for it too. So a call that never returns delays
// every later restart of its module by 10 s.
//
// Between two runs, callers see the following:
//
//   - A caller on the same node calls another instance, or waits. It continues as soon as the module serves again.
//   - A caller on another node gets a "not begun" error, and then calls another instance or waits. It tries again every 50 ms.
//   - The gateway does the same for a module that is an http.Handler. It tries again every 250 ms if gossip shows the module as stopped
//     or draining.
//   - A caller that names the node ([BindAt]) gets Unavailable at once.
//
// None of this depends on gossip. A stopped module stays in the handshake and in the instancer, where it is chosen last, and its
// refusals do not count towards ejection. When a module moves, waiting calls continue as soon as their node learns of the new instance,
// and at once on the target node.
package rpc

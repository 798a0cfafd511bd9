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
// That function is boundCall.invoke (call.go). It checks the context, loads the handler from the slot, and runs it on the caller's
// goroutine, without encoding anything. Afterwards it records the duration. It removes the cause from an error, because the cause
// would not be sent to another node either.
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
// forwards. docs/design/calls.md describes the design.
package rpc

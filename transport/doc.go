// Package transport holds the packages through which modules communicate with each other and with clients. It has no code of its own.
//
// Module authors use these packages:
//
//   - contract describes methods, topics and callers, and status defines the errors that they return.
//   - web adds HTTP routes, and events publishes and delivers events.
//   - capacity exports metrics for a module's own limits.
//
// The others are holon's machinery:
//
//   - rpc carries calls between modules, over the connections between nodes that wire provides and trust authenticates.
//   - adapter serves modules that are plain http.Handlers.
//   - mesh combines rpc, wire and adapter for one node.
//   - balance picks an instance, versions selects among versions, and check runs health checks of outside services.
//   - rendezvous divides work among nodes, and wake has tools for waiting and retrying.
//   - formats keeps one release from misreading the files of another.
//
// # What passes between modules
//
// The same things pass from one module to another, whether the two run in one process or on different nodes:
//
//   - A request and a reply, of plain types that the called module's contract declares. Plain types are booleans, numbers, strings,
//     times, types with MarshalText and UnmarshalText, and slices, maps and structs of these. A pointer only expresses that a value
//     may be absent. A check at startup rejects interfaces, functions, channels, and unexported or hidden fields.
//   - An error's code, reason, message and details. Its cause, stack and Go type stay in the module where it happened.
//   - The context's deadline and cancellation.
//   - The principal on whose behalf the work is done, and the trace.
//
// Do not rely on anything else. A value that one module puts into a context is not available to a module on another node. A pointer in
// a request refers to the caller's memory in one process, but to a copy on another node. The flag --strict makes a single process
// behave like the network in both respects.
//
// Errors are reduced in one process as they are between two nodes, so errors.Is cannot find the Go error of another module. If callers
// must tell failures apart, give each failure a reason in the contract.
//
// A time in a request or a reply keeps its instant. It keeps its time zone only within one process, and arrives as UTC on another node.
// Converting times in one process would need a copy of every request, so only --strict shows the difference there.
//
// A type with MarshalText is sent as text only if it is not a plain value by itself. An integer with names stays a number, which is
// what nodes of older releases send. A call with a type that is sent as text copies its request and reply even in one process.
package transport

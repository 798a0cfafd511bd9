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
//   - tracedetail adds SQL statements, events and bodies to the traces that the console shows.
//
// # What passes between modules
//
// The same things pass from one module to another, whether the two run in one process or on different nodes:
//
//   - A request and a reply, of plain types that the called module's contract declares. Plain types are booleans, numbers, strings,
//     times, types with MarshalText and UnmarshalText, pointers to protobuf messages, and pointers, slices, arrays, maps and structs of
//     these. A pointer only expresses that a value may be absent. A check at startup rejects interfaces, functions, channels, unexported
//     or hidden fields, and types that contain themselves. A map's keys must be strings, integers, or types with MarshalText and
//     UnmarshalText.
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
// # Times
//
// A time in a request or a reply keeps its instant. It keeps its time zone only within one process, and arrives as UTC on another node.
// Converting times in one process would need a copy of every request, so only --strict shows the difference there. Compare times with
// Equal, and send the zone's name in a separate field if the zone matters. A time in an event always keeps its offset from UTC.
//
// # Types that are sent as text
//
// A type with MarshalText is sent as text only if it is not a plain value by itself. An integer with names stays a number, which is what
// nodes of older releases send. A type that is sent as text must be in a named field, and cannot be embedded. If MarshalText has a
// pointer receiver, use a pointer, such as *big.Int.
//
// The receiver gets the result of UnmarshalText, so the decimal 1.50 arrives as 1.5. A call with such a type copies its request and reply
// even in one process. If UnmarshalText refuses a request, the call fails with status.Malformed. Any other failure of the two methods is
// status.Internal. If an event cannot be marshaled, Publish fails.
//
// # Protobuf messages
//
// A call sends a protobuf message in protobuf's own encoding, and copies the message even in one process. An event holds the message's
// canonical JSON, with the field names of the .proto file. A typed route cannot use a message as its body, and needs a struct of its own.
package transport

// Package transport says how modules talk. It holds no code of its own. The packages below it:
//
//   - contract describes methods, topics and callers, and status is the closed set of errors.
//   - rpc carries calls between modules, and wire is the connection between two nodes that they travel over.
//   - mesh puts these two together for one node, so that it calls other nodes and answers them.
//   - events delivers events.
//   - balance chooses an instance of a module or service, and versions says which of its versions are meant.
//   - rendezvous divides work among nodes, wake wakes goroutines, and formats keeps releases from misreading files.
//   - web is the public HTTP API, and adapter serves modules that are plain http.Handlers.
//
// What may cross from one module to another, in one process as between two:
//
//   - A request and a reply: plain values of the types that the owner's contract package declares. Exported fields of
//     booleans, numbers, strings, times, types with MarshalText and UnmarshalText, byte slices, slices, maps and structs of these;
//     pointers only to say "absent". No interfaces, functions, channels, unexported or hidden fields: a check at wiring refuses them.
//   - A failure: its code, its reason, one sentence and string details. Causes, stacks and Go types stay where they
//     happened.
//   - The deadline and the caller's wish to stop.
//   - The principal, which is who the work is for, and the trace it belongs to.
//
// Nothing else crosses. A value put into a context by one module is not there for the next; a pointer kept from a
// request is a pointer into somebody else's memory today and a copy tomorrow. Running with --strict makes a single
// process behave like the network in both points.
//
// A time in a request or a reply keeps its instant. It keeps its zone only inside one process, and is UTC on another node.
package transport

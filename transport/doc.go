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
// docs/reference/calls.md says which types, errors and context values pass between modules.
package transport

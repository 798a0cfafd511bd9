// Package transport holds the packages through which modules communicate with each other and with clients. It has no code of its own.
//
//   - contract describes methods, topics and callers, and status defines the errors that they return.
//   - web adds HTTP routes, events publishes events, and rpc is for generated code.
//   - capacity exports metrics for a module's own limits.
//
// Their workings are below runtime, which is not for authors. docs/reference/calls.md says which types, errors and context values pass
// between modules.
package transport

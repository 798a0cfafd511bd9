// Package dispatch carries calls from one module to another, in the same process or on another node. The same checks apply in both
// cases. Authors and generated code reach it through package rpc.
//
// Begin at [Dispatcher]. docs/reference/calls.md says what a call carries, and when it is retried.
package dispatch

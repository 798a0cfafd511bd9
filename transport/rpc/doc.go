// Package rpc carries calls from one module to another, in the same process or on another node. The same checks apply in both
// cases. Public requests go through transport/web instead.
//
// holon/cmd/generate writes the code that uses this package. Module authors need only [Handle], for fakes in tests, and for special
// cases [HandleEndpoint], [CallOf] and [Link.Withdrawn]. The rest is holon's machinery.
//
// docs/reference/calls.md says what a call carries, and when it is retried. To change this package, begin at dispatcher.go.
package rpc

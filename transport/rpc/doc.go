// Package rpc carries calls from one module to another. holon/cmd/generate writes the code that uses it, so an author needs only [Handle],
// for fakes in tests. A client is bound to its caller, and the same checks apply between it and the handler wherever the module runs. The
// package knows methods but no module. Public requests go through transport/web.
package rpc

// Package api connects the user module's core to the transports. It holds no rules, and is internal to the module.
//
// The client and the handlers for calls are generated. [AddRoutes] adds the HTTP routes, which translate requests into
// calls of that client.
package api

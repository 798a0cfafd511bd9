// Package httpapi serves the public HTTP API of a node: the routes that modules add through package web, and those of the gateway's
// proxy. It has their OpenAPI document, problem+json errors, authentication, idempotency keys and limits. It depends on no module, and
// has no business rules.
//
// Begin at dispatch.go for the path of a request, and at [New] for the start.
package httpapi

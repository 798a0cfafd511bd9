// Package web adds a module's HTTP routes. Begin with [Surface], [Add] and [Route]; [AddStream] adds a stream. docs/recipes.md shows them
// in use, and docs/reference.md lists the names that an author needs.
//
// The other names are for the gateway. The package serves the routes with their OpenAPI document, problem+json errors, authentication
// hooks, idempotency keys, limits and server settings. It knows no module and has no business rules.
package web

// Package adminapi has the handlers of a node's admin port and health port. It also serves the methods that nodes call on each other
// on behalf of an operator. Package admin has the request and reply types and the client, under the same file names.
//
// Start at api.go, where [API] maps every route to a handler. Package node creates the handlers. Most files hold the handlers of one
// subject, and these have the shared parts:
//   - auth.go has [Auth], which authenticates commands and writes the audit log. Routes that only read need no token, unless they
//     return personal data.
//   - forward.go passes a request under /nodes/NODE/ to that node.
//   - json.go adapts plain functions to HTTP handlers, and puts the program's name into suggested commands.
//
// To add a route, write a method of a handler and list it in api.go. A route that changes something must go through
// Auth.commandHandler, which checks the admin token and writes the audit log. The routes in mountForwardableRoutes can also be reached
// through other nodes.
//
// Readiness is exported as a count of the responses of /readyz (holon_readiness_checks_total), so that a scrape needs no database
// connection. The cost is that alerts on readiness work only if a probe requests /readyz.
//
// docs/reference/admin-api.md describes the routes for scripts.
package adminapi

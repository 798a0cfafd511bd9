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
// # Routes for scripts
//
// GET /status returns the node's state as JSON. GET /pulse returns the live map of the whole cluster, as an admin.LiveMap:
//   - "rows" lists the nodes with their modules. From 13 nodes on, nodes with the same modules share a row, so there are at most 12 rows.
//   - "lines" lists requests, calls and events, each with its rate over the last 3 s. "place" is "remote" if the line crosses the
//     network.
//   - "outlets" and "inlets" list the brokers and their state. Their lines end at /outlet.NAME and begin at /inlet.NAME.
//
// GET /pulse/feed sends the same object as the server-sent event "map", whenever a poll of the nodes finds a change.
//
// GET /meter returns the report that holon meter -o json prints. It takes the query parameters apart (repeatable), rtt and route.
//
// GET /program returns the modules' routes, methods and topics. With the parameters method and path, it also says which route takes such a
// request.
//
// GET /requests lists a gateway's recent requests. With the parameter trace_id it asks all nodes, and adds the trace's admin.Timeline.
// Bodies and log lines need the admin token.
//
// POST /try sends a request through the node's own public port. It responds with what a client would have received, and with all calls
// that the request made. It needs the admin token, and the log records only the method and the path:
//
//	curl -s 127.0.0.1:7948/try -H "Authorization: Bearer $(cat holon-data/nodes/NAME/token)" -d '{"method":"GET","path":"/health"}'
//
// The admin port of any node also responds for other nodes. For example, /nodes/NODE/requests returns /requests of that node. The same
// works for /routes, /program, /events, /schedules, /log-level, POST /try and POST /restart. A change needs the admin token of the node
// that the client connects to, and its body may have up to 64 KiB.
package adminapi

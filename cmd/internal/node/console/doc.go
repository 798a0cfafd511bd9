// Package console embeds the web page on the admin port that shows a running cluster. The files in static/ are served unchanged,
// without a build step. Package adminapi serves them, and the routes from which the page gets its data.
//
// Building holon therefore needs only Go. The cost is that no compiler checks the scripts. Tests in a browser do, and so does
// "make lint-js" for the scripts that have types.
//
// # Pages
//
//   - Map shows who calls whom and who gets whose events, with a box for each module, outlet and inlet. A box names the nodes that run
//     its module, and is marked while the module has parked or failing work. The library dagre lays the boxes out (map_layout.js). The
//     problems above the map and the incidents below it come from package livemap.
//   - Requests shows a gateway's routes with their rates and times, and its recent requests. The page of one request (timeline.js) shows
//     what package timeline has kept of it.
//   - Meter shows the calls of each route, with loops and cycles. It forecasts a route's time for a chosen placement and round trip.
//   - Events shows what waits for each subscriber, what is parked and why, and the state of the inlets.
//   - Schedules shows the schedules and the earliest timers of all nodes.
//   - Flows shows the runs of all nodes, with their steps.
//   - Routes shows the routes of the modules, and says which route would take a request. It also shows a gateway's routes to services,
//     with their instances, circuit breakers, pulled versions and free capacity.
//   - Try sends a request through a gateway.
//   - Modules shows each module's methods and topics.
//   - Services shows the health of modules and registered services, and why one is not ready.
//   - Nodes shows each node's release, disk, backup, heap, log level and status.
//
// The search field takes a trace ID, an event's ID, a path, or a part of any name. Each page and each filter has its own URL.
//
// # Access
//
// A tab that "holon console" has opened can see payloads, bodies and log lines. It can send requests, retry, replay and drop events,
// run schedules and timers, repair runs of flows, drain nodes, change the log level, reload routes and release leases.
//
// Each action except Try asks for confirmation, and shows the equivalent command. The audit log names the user.
//
// The page loads nothing from other hosts. Other web pages can link to the console, but can neither read nor use it.
//
// The page keeps its console key in the tab's session storage, and sends it in a header. It uses no cookie, because a cookie for
// 127.0.0.1 would be sent to every port of the machine. The cost is that the user must run "holon console" again after closing the last
// tab.
//
// The console is served with Cross-Origin-Opener-Policy, so that a page which opens the console keeps no handle on it. The cost is
// about 30 ms before the first paint in a new tab.
package console

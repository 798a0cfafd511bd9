package admin

import (
	"net/http"

	"holon/modules/gateway"
	"holon/transport/web"
)

// RouteList lists the routes of a gateway. GET /routes returns it, and `holon routes ls -o json` prints it.
type RouteList struct {
	Items  []gateway.RouteState `json:"items"`
	Crowds []gateway.Crowd      `json:"crowds"`
	// Pulled lists the canary versions to which this gateway has stopped sending traffic.
	Pulled PulledVersions `json:"pulled,omitempty"`
}

// RouteMatch is the reply of GET /routes/match. Route is nil if no route to a service or a plain module matches.
type RouteMatch struct {
	Route *gateway.RouteState `json:"route"`
}

// RequestList lists recent requests of a gateway. GET /requests returns it, and `holon requests -o json` prints it.
type RequestList struct {
	Items []web.Request `json:"items"`
}

// TryRequest is a test request that a node sends to its own public port. The console uses it to show where a request spends its time.
type TryRequest struct {
	Method string `json:"method"`
	// Path begins with a slash and may have a query.
	Path    string            `json:"path"`
	Headers map[string]string `json:"headers,omitempty"`
	Body    string            `json:"body,omitempty"`
}

// TryReply is the response to a [TryRequest], with the gateway's record of that request.
type TryReply struct {
	Status  int         `json:"status"`
	Headers http.Header `json:"headers"`
	Body    string      `json:"body"`
	// Truncated is true if the body was too long or could not be read to its end.
	Truncated bool `json:"cut,omitempty"`
	// Request is nil if the gateway made no record. For example, invalid HTTP is rejected before it reaches the gateway.
	Request *web.Request `json:"request,omitempty"`
}

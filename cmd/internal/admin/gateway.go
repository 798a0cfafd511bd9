package admin

import (
	"net/http"

	"holon/modules/gateway/runtime/gatewaystatus"
	"holon/transport/runtime/http/httpapi"
)

// RouteList lists the routes of a gateway. GET /routes returns it, and `holon routes ls -o json` prints it.
type RouteList struct {
	Items  []gatewaystatus.RouteState `json:"items"`
	Crowds []gatewaystatus.Crowd      `json:"crowds"`
	// Pulled lists the canary versions to which this gateway has stopped sending traffic.
	Pulled PulledCanaryVersions `json:"pulled,omitempty"`
}

// RouteMatch is the reply of GET /routes/match, which finds the proxy route for a URL. Route is nil unless the gateway would proxy the
// request to a service or to a module's http.Handler.
type RouteMatch struct {
	Route *gatewaystatus.RouteState `json:"route"`
}

// RequestList lists recent requests of a gateway. GET /requests returns it, and `holon requests -o json` prints it.
type RequestList struct {
	Items []httpapi.Request `json:"items"`
	// KeepsAll is true if the node keeps requests of any status (keep_requests). A request that is not failed, slow or refused has no kind.
	KeepsAll bool `json:"keeps_all,omitempty"`
	// Timeline is set only if the list was requested for one trace.
	Timeline *Timeline `json:"timeline,omitempty"`
	// Events has the deliveries of an event key, if the list was requested for that key. Otherwise, with keep_requests, it has the parked
	// and retrying deliveries that belong to the listed requests, or share an event key with the time line.
	Events []NodeEvent `json:"events,omitempty"`
	// EventsMissing says why Events may be incomplete.
	EventsMissing []string `json:"events_missing,omitempty"`
}

// GatewayTestRequest is a test request that a node sends to its own public port. The console uses it to show where a request spends
// its time.
type GatewayTestRequest struct {
	Method string `json:"method"`
	// Path begins with a slash and may have a query.
	Path    string            `json:"path"`
	Headers map[string]string `json:"headers,omitempty"`
	Body    string            `json:"body,omitempty"`
}

// GatewayTestReply is the HTTP response to a test request ([GatewayTestRequest]), with the details that the gateway logged about that
// request.
type GatewayTestReply struct {
	Status  int         `json:"status"`
	Headers http.Header `json:"headers"`
	Body    string      `json:"body"`
	// Truncated is true if the body was too long or could not be read to its end.
	Truncated bool `json:"cut,omitempty"`
	// Request has the details that the gateway logged about the test request. It is nil if the gateway logged nothing, for example
	// because the request was not valid HTTP.
	Request *httpapi.Request `json:"request,omitempty"`
}

package admin

import (
	"net/http"

	"holon/modules/gateway"
	"holon/transport/web"
)

// RouteList is what GET /routes answers and `holon routes ls -o json` prints.
type RouteList struct {
	Items  []gateway.RouteState `json:"items"`
	Crowds []gateway.Crowd      `json:"crowds"`
	// Pulled are the versions that the guards of the gateway's node have pulled.
	Pulled PulledVersions `json:"pulled,omitempty"`
}

// RouteMatch is what GET /routes/match answers. Route is nil where no route to a service or a handler takes the request.
type RouteMatch struct {
	Route *gateway.RouteState `json:"route"`
}

// RequestList is what GET /requests answers and `holon requests -o json` prints.
type RequestList struct {
	Items []web.Request `json:"items"`
}

// TryRequest is a request that a node sends to its own public port, for somebody who wants to see where its time goes.
type TryRequest struct {
	Method string `json:"method"`
	// Path begins with a slash and may have a query.
	Path    string            `json:"path"`
	Headers map[string]string `json:"headers,omitempty"`
	Body    string            `json:"body,omitempty"`
}

// TryReply is the answer that a client would have got, and what the node knows of the request.
type TryReply struct {
	Status  int         `json:"status"`
	Headers http.Header `json:"headers"`
	Body    string      `json:"body"`
	// Truncated says that the answer was longer, or did not end.
	Truncated bool `json:"cut,omitempty"`
	// Request is nil where the gateway did not look at it: what is no valid HTTP is refused before.
	Request *web.Request `json:"request,omitempty"`
}

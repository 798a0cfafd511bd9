package admin

import (
	"net/http"

	"holon/transport/web"
)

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

package admin

// ForwardedRequest is an HTTP request to the admin port that one node passes to another.
type ForwardedRequest struct {
	Method string `json:"method"`
	Path   string `json:"path"`
	Query  string `json:"query,omitempty"`
	Body   []byte `json:"body,omitempty"`
	// Requester names the sender for the audit log. The name is not verified.
	Requester string `json:"by,omitempty"`
}

// ForwardedReply is the HTTP response to a [ForwardedRequest]. It may be an error response.
type ForwardedReply struct {
	Status      int    `json:"status"`
	ContentType string `json:"type"`
	Body        []byte `json:"body"`
}

// NotForwardablePrefix begins the error message with which a node refuses a path that peers may not request. Release
// 0.6 matches this text, so it must not change.
const NotForwardablePrefix = "nodes answer each other for"

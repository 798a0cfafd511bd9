package admin

// ForwardedRequest has a node answer a request to its admin port that another node has got.
type ForwardedRequest struct {
	Method string `json:"method"`
	Path   string `json:"path"`
	Query  string `json:"query,omitempty"`
	Body   []byte `json:"body,omitempty"`
	// Requester is who asks, as they say themselves, for the node's log.
	Requester string `json:"by,omitempty"`
}

// ForwardedReply is the answer, an error or not.
type ForwardedReply struct {
	Status      int    `json:"status"`
	ContentType string `json:"type"`
	Body        []byte `json:"body"`
}

// NotForwardablePrefix begins the error of a node that another has asked for an unknown path. Every release says it in these words.
const NotForwardablePrefix = "nodes answer each other for"

package user

import "context"

// Census reports which API keys and accounts no longer exist. The registry module calls it, to end the registrations that were made
// with them.
type Census interface {
	// Gone reports which of the given API keys and accounts no longer exist. The registry module then removes the registrations that
	// were made with them. Errors: Invalid for more than MaxGone IDs.
	//holon:idempotent callers=registry nomiddleware
	Gone(ctx context.Context, r GoneRequest) (GoneReply, error)
}

// MaxGone limits the number of keys and accounts, taken together, in one GoneRequest.
const MaxGone = 1000

// GoneRequest names API keys and accounts by their IDs.
type GoneRequest struct {
	APIKeys []string `json:"api_keys,omitempty"`
	Users   []string `json:"users,omitempty"`
}

// GoneReply lists the requested IDs that no longer exist. A key is gone if it is unknown, revoked or expired, or if its owner was
// deleted or is suspended. An account is gone if it is unknown, deleted or suspended.
type GoneReply struct {
	APIKeys []string `json:"api_keys,omitempty"`
	Users   []string `json:"users,omitempty"`
}

package user

import "context"

// Census tells the registry which API keys and accounts no longer exist.
type Census interface {
	// Gone tells the registry which API keys and accounts are there no more, so that nobody goes on with what was done in their
	// name. Invalid for more than MaxGone at once.
	//holon:idempotent callers=registry nomiddleware
	Gone(ctx context.Context, r GoneRequest) (GoneReply, error)
}

// MaxGone is how many keys and accounts can be asked for at once.
const MaxGone = 1000

// GoneRequest names API keys and accounts by their ids.
type GoneRequest struct {
	APIKeys []string `json:"api_keys,omitempty"`
	Users   []string `json:"users,omitempty"`
}

// GoneReply has those of them that are not there: keys that are unknown, were revoked or have expired, or whose owner was deleted,
// and accounts that are unknown or were deleted.
type GoneReply struct {
	APIKeys []string `json:"api_keys,omitempty"`
	Users   []string `json:"users,omitempty"`
}

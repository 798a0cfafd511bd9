package user

import (
	"context"
	"time"
)

// Revocations lets gateways poll for the access tokens that have ended early.
type Revocations interface {
	// ListRevocations returns the revocations that a gateway does not have yet. Each gateway calls it once a second.
	//holon:idempotent nomiddleware
	ListRevocations(ctx context.Context, r ListRevocationsRequest) (RevocationPage, error)
}

// Revocation ends access tokens before they expire, or takes a role from them. It applies to the tokens whose claim "rev" is
// less than Seq.
type Revocation struct {
	// Seq is the revocation's sequence number, which grows in the order of the commits. It is never less than the time in microseconds
	// since 1970. A token of an earlier release lacks the claim "rev", so its time of issue, "iat", is compared with Seq instead.
	Seq int64 `json:"seq"`
	// User is the account's ID, or "" for all accounts.
	User string `json:"user,omitempty"`
	// Session, if set, limits the revocation to the tokens of that session. Except, if set, names a session whose tokens stay valid.
	// For a revoked API key, Session is APIKeyPrefix followed by the key's ID.
	Session string `json:"session,omitempty"`
	Except  string `json:"except,omitempty"`
	// Role, if set, is the role that the tokens lose. The tokens themselves stay valid.
	Role string `json:"role,omitempty"`
	// Until is when the last of the affected tokens expires.
	Until time.Time `json:"until"`
}

// ListRevocationsRequest selects the revocations whose Seq is greater than After. 0 selects all.
type ListRevocationsRequest struct {
	After int64 `json:"after,omitempty"`
}

// RevocationPage holds revocations in the order of their Seq. A revocation replaces an earlier one with the same User, Session and
// Role.
type RevocationPage struct {
	Items []Revocation `json:"items,omitempty"`
	// More reports that another page follows.
	More bool `json:"more,omitempty"`
	// Reset is true if the module does not have the revocation that the request's After names, for example because its data was
	// restored from a backup. The page then starts at the beginning of the list.
	Reset bool `json:"reset,omitempty"`
}

package user

import (
	"context"
	"time"
)

// Revocations lets gateways poll for the access tokens that were revoked before their expiry.
type Revocations interface {
	// ListRevocations returns the revocations that a gateway does not have yet. Each gateway calls it once a second.
	//holon:idempotent nomiddleware
	ListRevocations(ctx context.Context, r ListRevocationsRequest) (RevocationPage, error)
}

// Revocation invalidates access tokens before they expire, or removes a role from them. It applies only to tokens that were issued
// earlier. Such a token has a claim "rev" that is less than Seq.
type Revocation struct {
	// Seq is the revocation's sequence number. A revocation that commits later has a higher number.
	//
	// Seq is never less than the revocation's time in microseconds since 1970. So a gateway can compare it with a token's time
	// of issue, if a restore from a backup has made the sequence numbers unreliable.
	Seq int64 `json:"seq"`
	// User is the account's ID, or "" for all accounts.
	User string `json:"user,omitempty"`
	// Session and Except narrow the revocation. If Session is set, only the tokens of that session are revoked. If Except is set, the
	// tokens of that session stay valid.
	//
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
	// Reset is true if the page starts at the beginning of the list instead of at the requested position. That happens if the module
	// no longer has the revocation named by the request's After, for example after a restore from a backup.
	Reset bool `json:"reset,omitempty"`
}

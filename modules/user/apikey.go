package user

import (
	"context"
	"time"
)

// APIKey describes a key with which a program acts for a user, within the key's scopes. A key has no roles, so it is never an admin,
// even if its owner is. The key's secret text is not included, because the module does not store it.
type APIKey struct {
	ID string `json:"id"`
	// Owner is the user's ID, and OwnerEmail is the user's current address.
	Owner      string `json:"owner"`
	OwnerEmail string `json:"owner_email"`
	// Name is unique among the owner's keys.
	Name      string    `json:"name"`
	Scopes    []string  `json:"scopes"`
	CreatedAt time.Time `json:"created_at"`
	// ExpiresAt is zero for a key that never expires.
	ExpiresAt time.Time `json:"expires_at,omitzero"`
}

// These constants limit API keys. Lengths are in characters. MaxScope limits the name in a scope, such as "order" in "module:order".
const (
	MaxAPIKeys    = 100 // per user, not counting expired keys
	MaxAPIKeyName = 64
	MaxScopes     = 32
	MaxScope      = 64
	MinAPIKeyTTL  = time.Second
	MaxAPIKeyTTL  = 10 * 365 * 24 * time.Hour
)

// ScopeKinds returns the kinds that a scope may have. A scope is either contract.ScopeAll or "<kind>:<name>". A name that ends in *
// matches all names with that prefix.
func ScopeKinds() []string { return []string{"module", "registry", "route", "service"} }

// APIKeys manages the API keys with which programs act for users.
type APIKeys interface {
	// CreateAPIKey lets an operator create an API key for the account with the given email address.
	//
	// The call is not idempotent. If the reply is lost, the key exists but its secret cannot be recovered. Revoke that key and create
	// another.
	//
	// Errors: Invalid for the name, scopes or TTL; NotFound "user_not_found"; Conflict "api_key_name_taken" and "too_many_api_keys";
	// StorageFull.
	//holon:callers=node
	CreateAPIKey(ctx context.Context, r CreateAPIKeyRequest) (CreateAPIKeyReply, error)

	// ListAPIKeys lets an operator list the valid API keys of one account or of all accounts. The keys of the oldest account come
	// first, and each account's keys are sorted by name. Errors: NotFound "user_not_found"; Invalid for a bad cursor or limit.
	//holon:idempotent callers=node
	ListAPIKeys(ctx context.Context, r ListAPIKeysRequest) (APIKeyPage, error)

	// RevokeAPIKey deletes a key and returns its description, for the operator of a node. Errors: NotFound "api_key_not_found", also
	// when the call is repeated.
	//holon:callers=node
	RevokeAPIKey(ctx context.Context, r RevokeAPIKeyRequest) (APIKey, error)

	// CheckAPIKey returns the owner and the scopes of a key to a gateway. Errors: Unauthenticated "invalid_api_key" for an unknown ID,
	// a wrong digest, a revoked key or a deleted owner; "api_key_expired" or "account_suspended" only if the digest is correct.
	//holon:idempotent nomiddleware
	CheckAPIKey(ctx context.Context, r CheckAPIKeyRequest) (CheckAPIKeyReply, error)
}

// CreateAPIKeyRequest describes a new key. With a TTL of 0, the key never expires.
type CreateAPIKeyRequest struct {
	Email  string        `json:"email"`
	Name   string        `json:"name"`
	Scopes []string      `json:"scopes"`
	TTL    time.Duration `json:"ttl_ns,omitempty"`
}

// CreateAPIKeyReply holds a new key. It is the only reply that contains the key's secret text.
type CreateAPIKeyReply struct {
	APIKey APIKey     `json:"api_key"`
	Text   APIKeyText `json:"text"`
}

// ListAPIKeysRequest selects a page of one account's keys, or of all keys if Email is empty. A Limit of 0 means
// contract.DefaultPageLimit.
type ListAPIKeysRequest struct {
	Email  string `json:"email,omitempty"`
	Cursor string `json:"cursor,omitempty"`
	Limit  int    `json:"limit,omitempty"`
}

// APIKeyPage is one page of API keys. It may be short or empty although more pages follow. NextCursor is empty on the last page.
type APIKeyPage struct {
	Items      []APIKey `json:"items"`
	NextCursor string   `json:"next_cursor,omitempty"`
}

// RevokeAPIKeyRequest names a key by its ID, never by its secret text.
type RevokeAPIKeyRequest struct {
	ID string `json:"id"`
}

// CheckAPIKeyRequest identifies an API key by its ID and its SHA-256 digest, as ParseAPIKey returns them. The secret key itself never
// leaves the gateway that received it.
type CheckAPIKeyRequest struct {
	ID     string `json:"id"`
	Digest []byte `json:"digest"`
}

// CheckAPIKeyReply describes the caller that an API key authenticates. The gateway builds a contract.Principal from it. An API key has
// no roles.
type CheckAPIKeyReply struct {
	Subject string   `json:"subject"`
	Scopes  []string `json:"scopes"`
	Key     string   `json:"key"`
	// ExpiresAt is zero for a key that never expires.
	ExpiresAt time.Time `json:"expires_at,omitzero"`
}

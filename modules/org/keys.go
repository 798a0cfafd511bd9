package org

import (
	"context"
	"time"
)

// Keys has the methods with which admins manage the API keys of the context's organisation. A key acts as a member with the key's roles,
// and outlives the admin who has created it.
type Keys interface {
	// CreateKey makes a key. Only its reply has the key's text. Errors: Conflict "too_many_keys".
	CreateKey(ctx context.Context, r CreateKeyRequest) (NewKey, error)
	// ListKeys returns the keys, the oldest first. That includes expired keys.
	//holon:idempotent
	ListKeys(ctx context.Context, r struct{}) (List[Key], error)
	// RevokeKey deletes a key.
	RevokeKey(ctx context.Context, r ItemRef) (struct{}, error)
}

// Key describes an API key of an organisation, without its secret.
type Key struct {
	ID        string     `json:"id"`
	Name      string     `json:"name"`
	Roles     []string   `json:"roles"`
	CreatedAt time.Time  `json:"created_at"`
	ExpiresAt *time.Time `json:"expires_at" doc:"Null if the key never expires."`
}

// NewKey is a key with its secret.
type NewKey struct {
	Key
	Text string `json:"key" doc:"The bearer token. It is shown only once."`
}

// CreateKeyRequest describes a new key. Its roles are among the program's own.
type CreateKeyRequest struct {
	Name  string   `json:"name" minLength:"1" maxLength:"100"`
	Roles []string `json:"roles,omitempty" maxItems:"64"`
	TTL   int64    `json:"ttl,omitempty" minimum:"0" maximum:"315360000" doc:"The key's lifetime in seconds. By default it never expires."`
}

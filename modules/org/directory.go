package org

import (
	"context"
	"time"
)

// Directory lets gateways find the organisation of a request, and keep the results current. Its methods trust their caller, so permit them
// to no module. They bypass the program's middleware, because a rate limiter around them could lock out all members.
type Directory interface {
	// FindAccess returns what a user or a key may do in an organisation. Errors: NotFound for an unknown organisation.
	//holon:idempotent nomiddleware
	FindAccess(ctx context.Context, r AccessQuery) (Access, error)
	// CheckKey returns what a key may do in its organisation. Errors: Unauthenticated for an unknown or expired key.
	//holon:idempotent nomiddleware
	CheckKey(ctx context.Context, r KeyQuery) (Access, error)
	// ListChanges returns the organisations whose access has changed after a position. A gateway that has results calls it once a second.
	//holon:idempotent nomiddleware
	ListChanges(ctx context.Context, after Position) (Changes, error)
}

// AccessQuery names an organisation by its ID or by a host name. User or Key is the ID of the caller, unless that is anonymous.
type AccessQuery struct {
	Org  string `json:"org,omitempty"`
	Host string `json:"host,omitempty"`
	User string `json:"user,omitempty"`
	Key  string `json:"key,omitempty"`
}

// KeyQuery has the ID of a key, and the digest of its text.
type KeyQuery struct {
	ID     string `json:"id"`
	Digest string `json:"digest"`
}

// Access is what a caller may do in an organisation.
type Access struct {
	Org      string   `json:"org"`
	IsMember bool     `json:"is_member,omitempty"`
	Roles    []string `json:"roles,omitempty"`
	// RequireSecondFactor is the organisation's setting. Only FindAccess returns it.
	RequireSecondFactor bool `json:"require_second_factor,omitempty"`
	// ExpiresAt is set only by CheckKey, for a key that expires.
	ExpiresAt *time.Time `json:"expires_at,omitempty"`
	// Position is that of the last change that the result includes.
	Position Position `json:"position"`
}

// Position identifies a change. A change that commits later has a higher Seq. Mark is random, because a restore lets a Seq return.
type Position struct {
	Seq  int64  `json:"seq"`
	Mark string `json:"mark"`
}

// Changes lists the organisations that have changed up to Position.
type Changes struct {
	Orgs     []string `json:"orgs,omitempty"`
	Position Position `json:"position"`
	// IsLost is true if the module does not have the requested position, as after a restore. Any organisation may then have changed.
	IsLost bool `json:"is_lost,omitempty"`
}

package org

import "context"

// Hosts lets the user module check a host name before it sends a user there.
type Hosts interface {
	// FindHost describes a host name. An unknown one is no error.
	//holon:idempotent callers=user
	FindHost(ctx context.Context, r HostQuery) (HostInfo, error)
}

// HostQuery has a host name in lower case and without a port. User is the ID of an account, and may be empty.
type HostQuery struct {
	Host string `json:"host"`
	User string `json:"user,omitempty"`
}

// HostInfo is the reply of Hosts.FindHost. It is zero unless an organisation has the host name.
type HostInfo struct {
	IsRegistered bool `json:"is_registered,omitempty"`
	// IsInDomain is true if the host name is at or below the setting org.domain.
	IsInDomain bool `json:"is_in_domain,omitempty"`
	// IsOnlyOrg is true if the user is a member of that organisation, and of no other.
	IsOnlyOrg bool `json:"is_only_org,omitempty"`
}

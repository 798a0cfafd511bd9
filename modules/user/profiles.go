package user

import "context"

// Profiles gives the org module the names and addresses of its members.
type Profiles interface {
	// FindProfiles returns the accounts that have the given IDs or addresses, and leaves out unknown ones. Errors: Invalid for more than
	// contract.MaxPageLimit of them.
	//holon:idempotent callers=org
	FindProfiles(ctx context.Context, r ProfilesRequest) (ProfileList, error)
}

// ProfilesRequest names accounts by their IDs, or by their addresses in any spelling.
type ProfilesRequest struct {
	IDs    []string `json:"ids,omitempty"`
	Emails []string `json:"emails,omitempty"`
}

// Profile is the part of an account that the other members of an organisation see.
type Profile struct {
	ID    string `json:"id"`
	Name  string `json:"name"`
	Email string `json:"email"`
}

// ProfileList is the reply of Profiles.FindProfiles.
type ProfileList struct {
	Items []Profile `json:"items,omitempty"`
}

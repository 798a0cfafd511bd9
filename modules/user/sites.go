package user

import "context"

// PublicURL lets the links of the org module begin like those of the user module.
type PublicURL interface {
	// GetPublicURL returns the setting user.mail.url, or else user.url.
	//holon:idempotent callers=org
	GetPublicURL(ctx context.Context, r struct{}) (PublicURLReply, error)
}

// PublicURLReply is the reply of PublicURL.GetPublicURL. URL is empty if neither setting has a value.
type PublicURLReply struct {
	URL string `json:"url,omitempty"`
}

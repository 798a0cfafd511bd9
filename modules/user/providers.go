package user

import (
	"context"
	"time"
)

// Providers signs users in through the identity providers of the setting user.providers, and links their identities to accounts.
//
// BeginWithProvider gives the browser a URL and a ticket. The provider sends the browser back to a route that calls ReturnFromProvider.
// The page then passes the ticket and the response to SignInWithProvider or LinkIdentity.
type Providers interface {
	// BeginWithProvider begins a sign-in, or the linking of an identity to the caller's account. It stores nothing.
	//
	// Errors: NotFound "unknown_provider" or "unknown_site"; Unavailable "provider_unavailable". For linking: Unauthenticated;
	// PermissionDenied "recent_sign_in_required".
	//holon:idempotent
	BeginWithProvider(ctx context.Context, r BeginWithProviderRequest) (ProviderChallenge, error)

	// ReturnFromProvider returns the URL of the page that finishes the sign-in. Errors: NotFound "unknown_provider".
	//holon:idempotent
	ReturnFromProvider(ctx context.Context, r ProviderCallback) (ProviderRedirect, error)

	// SignInWithProvider opens a session. For an unknown identity, it first creates an account without a password.
	//
	// Errors: Unauthenticated "sign_in_expired", "second_factor_required" or "second_factor_setup_required"; Conflict "email_taken";
	// PermissionDenied "provider_refused", "email_missing", "site_not_trusted", "sign_up_closed", "account_suspended" or
	// "email_not_verified"; Unavailable "provider_unavailable".
	SignInWithProvider(ctx context.Context, r ProviderSignInRequest) (Session, error)

	// LinkIdentity lets an identity sign in to the caller's account.
	//
	// Errors: Unauthenticated "sign_in_expired"; PermissionDenied "recent_sign_in_required", "provider_refused" or "site_not_trusted";
	// Conflict "identity_taken" or "too_many_identities"; Unavailable "provider_unavailable".
	LinkIdentity(ctx context.Context, r ProviderProof) (Identity, error)

	// ListIdentities returns the identities of the caller's account.
	//holon:idempotent
	ListIdentities(ctx context.Context, r ListIdentitiesRequest) (IdentityList, error)

	// UnlinkIdentity removes an identity from the caller's account. It ends all sessions of the account, and opens a new one.
	//
	// Errors: PermissionDenied "recent_sign_in_required"; NotFound "identity_not_found"; Conflict "last_sign_in_method".
	UnlinkIdentity(ctx context.Context, r UnlinkIdentityRequest) (Session, error)
}

// Provider is an item of the setting user.providers. Name is for paths, and Title is for users.
type Provider struct {
	Name  string `json:"name"`
	Title string `json:"title"`
}

// BeginWithProviderRequest names a provider, and the site on which the user is.
type BeginWithProviderRequest struct {
	Provider string `json:"provider"`
	// Host is the result of web.HostOf. If it is empty, the site is user.url.
	Host string `json:"host,omitempty"`
	// Link is true to link an identity to the caller's account, instead of signing in.
	Link bool `json:"link,omitempty"`
}

// ProviderChallenge sends a browser to a provider.
type ProviderChallenge struct {
	URL    string `json:"url" doc:"The provider's page, to which the browser goes next."`
	Ticket string `json:"ticket" doc:"Keep it in sessionStorage. It binds the provider's response to this browser."`
}

// ProviderCallback holds the query parameters with which a provider has sent the browser back.
type ProviderCallback struct {
	Provider         string `json:"provider"`
	State            string `json:"state,omitempty"`
	Code             string `json:"code,omitempty"`
	Issuer           string `json:"issuer,omitempty"`
	Error            string `json:"error,omitempty"`
	ErrorDescription string `json:"error_description,omitempty"`
}

// ProviderRedirect has the URL of a page, with the parameters "provider" and "response" in its fragment.
type ProviderRedirect struct {
	URL string `json:"url"`
}

// ProviderProof is the ticket of a ProviderChallenge, and the response of the ProviderRedirect that followed it.
type ProviderProof struct {
	Ticket   string `json:"ticket"`
	Response string `json:"response"`
}

// ProviderSignInRequest finishes a sign-in through a provider.
type ProviderSignInRequest struct {
	Provider string        `json:"provider"`
	Proof    ProviderProof `json:"proof"`
	// Client is the client's IP address, or "" if it is not known.
	Client string `json:"client,omitempty"`
	// Replaces is the result of web.RefreshTokenOf. Its session ends if it is of the same account.
	Replaces string `json:"replaces,omitempty"`
	// ClosedByDefault has the same meaning as in a RegisterRequest.
	ClosedByDefault bool `json:"closed_by_default,omitempty"`
}

// Identity is a user of a provider who may sign in to an account.
type Identity struct {
	ID        string    `json:"id"`
	Provider  string    `json:"provider" doc:"The provider's name when the identity was last used."`
	Email     string    `json:"email" doc:"The address at the provider when the identity was last used. It may be empty."`
	CreatedAt time.Time `json:"created_at"`
}

// ListIdentitiesRequest is the empty request of ListIdentities.
type ListIdentitiesRequest struct{}

// IdentityList holds the identities of an account, the oldest first.
type IdentityList struct {
	Items []Identity `json:"items" nullable:"false"`
}

// UnlinkIdentityRequest names an identity of the caller's account.
type UnlinkIdentityRequest struct {
	ID string `json:"id"`
	// Client is the client's IP address, or "" if it is not known.
	Client string `json:"client,omitempty"`
}

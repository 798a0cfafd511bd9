package user

import "context"

// SignInOffer tells a sign-in page what it can offer.
type SignInOffer interface {
	// GetSignInOptions returns the ways to sign up and to sign in that work on a host.
	//holon:idempotent
	GetSignInOptions(ctx context.Context, r SignInOptionsRequest) (SignInOptions, error)
}

// SignInOptionsRequest describes the site that asks.
type SignInOptionsRequest struct {
	// Host is the host that the request names, as web.HostOf returns it.
	Host string `json:"host,omitempty"`
	// ClosedByDefault is as in RegisterRequest.
	ClosedByDefault bool `json:"closed_by_default,omitempty"`
}

// SignInOptions are the ways to sign up and to sign in. They are the same for every account.
type SignInOptions struct {
	Providers  []Provider `json:"providers" doc:"The providers with which users can sign in."`
	Factors    []string   `json:"factors" doc:"The kinds of second factor that work on this host: totp, passkey."`
	SignUpOpen bool       `json:"sign_up_open" doc:"Whether anyone can create an account."`
	SendsMail  bool       `json:"sends_mail" doc:"Whether users can get reset and verification links."`
}

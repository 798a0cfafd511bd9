package api

import (
	"context"
	"net/http"

	"holon/modules/user"
	"holon/transport/status"
	"holon/transport/web"
)

// providerRoutes are the routes for signing in through a provider, and for the identities of an account.
type providerRoutes struct {
	providers user.Providers
	// hasOtherUsers is as in accountRoutes.
	hasOtherUsers bool
}

func addProviderRoutes(a *web.API, providers user.Providers) {
	r := providerRoutes{providers: providers, hasOtherUsers: a.HasOtherUsers()}
	finishCodes := []status.Code{status.Unauthenticated, status.PermissionDenied, status.NotFound, status.Conflict, status.Exhausted,
		status.StorageFull}
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/sessions/providers/{name}/challenge", ID: "begin-provider-sign-in",
		Summary: "Begin a sign-in through a provider",
		About:   "Keep the ticket, and send the browser to the URL. Linking needs an access token from a recent sign-in.",
		Access:  web.Public, Knows: true, NeedsClient: true, Yields: true,
		Codes: []status.Code{status.Unauthenticated, status.PermissionDenied, status.NotFound}}, r.begin)
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/sessions/providers/{name}/callback", ID: "return-from-provider",
		Summary: "Return from a provider",
		About: "The redirect URI to register with the provider. It redirects to the sign-in page of the site where the sign-in began, " +
			"with the parameters provider and response in the fragment.",
		Access: web.Public, Status: http.StatusSeeOther, Lenient: true, Yields: true, Codes: []status.Code{status.NotFound}}, r.callback)
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/sessions/providers/{name}", ID: "sign-in-with-provider",
		Summary: "Finish a sign-in through a provider",
		About:   "Creates an account for an unknown user. If an account has the user's address, its owner must sign in and link the identity.",
		Access:  web.Public, Status: http.StatusCreated, NeedsClient: true, Yields: true, Codes: finishCodes}, r.signIn)
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/users/me/identities", ID: "link-identity", Summary: "Link an identity",
		About:  "Finishes a challenge with link set to true. Needs a recent sign-in.",
		Status: http.StatusCreated, Yields: true, Codes: finishCodes}, r.link)
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/users/me/identities", ID: "list-identities", Summary: "List linked identities",
		About: "The oldest comes first. API keys are not accepted.", Yields: true,
		Codes: []status.Code{status.PermissionDenied, status.NotFound}}, r.list)
	web.Add(a, web.Route{Method: http.MethodDelete, Path: "/users/me/identities/{id}", ID: "unlink-identity", Summary: "Unlink an identity",
		About: "Needs a recent sign-in. Ends all sessions, and returns the tokens of a new one.", NeedsClient: true, Yields: true,
		Codes: []status.Code{status.PermissionDenied, status.NotFound, status.Conflict, status.StorageFull}}, r.unlink)
}

// ProviderPathParam holds a provider's name. The type is exported because huma ignores embedded structs that are not.
type ProviderPathParam struct {
	Name string `path:"name" maxLength:"40" example:"google"`
}

type providerOptions struct {
	Link bool `json:"link,omitempty" doc:"Link the identity to the signed-in account, instead of signing in."`
}

type beginWithProviderIn struct {
	ProviderPathParam
	Body *providerOptions
}

type beginWithProviderOut struct {
	CacheControl string `header:"Cache-Control"`
	Body         user.ProviderChallenge
}

func (r providerRoutes) begin(ctx context.Context, in *beginWithProviderIn) (*beginWithProviderOut, error) {
	link := in.Body != nil && in.Body.Link
	challenge, err := r.providers.BeginWithProvider(ctx, user.BeginWithProviderRequest{Provider: in.Name, Host: web.HostOf(ctx), Link: link})
	return &beginWithProviderOut{CacheControl: "no-store", Body: challenge}, err
}

type providerCallbackIn struct {
	ProviderPathParam
	State            string `query:"state"`
	Code             string `query:"code"`
	Issuer           string `query:"iss"`
	Error            string `query:"error"`
	ErrorDescription string `query:"error_description"`
}

type providerCallbackOut struct {
	Location       string `header:"Location"`
	CacheControl   string `header:"Cache-Control"`
	ReferrerPolicy string `header:"Referrer-Policy"`
}

func (r providerRoutes) callback(ctx context.Context, in *providerCallbackIn) (*providerCallbackOut, error) {
	redirect, err := r.providers.ReturnFromProvider(ctx, user.ProviderCallback{
		Provider: in.Name, State: in.State, Code: in.Code, Issuer: in.Issuer, Error: in.Error, ErrorDescription: in.ErrorDescription,
	})
	return &providerCallbackOut{Location: redirect.URL, CacheControl: "no-store", ReferrerPolicy: "no-referrer"}, err
}

type providerProof struct {
	Ticket   string `json:"ticket" maxLength:"4096" doc:"From the challenge."`
	Response string `json:"response" maxLength:"16384" doc:"From the fragment of the page to which the callback has redirected."`
}

type signInWithProviderIn struct {
	ProviderPathParam
	Body providerProof
}

func (r providerRoutes) signIn(ctx context.Context, in *signInWithProviderIn) (*loginOut, error) {
	s, err := r.providers.SignInWithProvider(ctx, user.ProviderSignInRequest{
		Provider: in.Name, Proof: user.ProviderProof(in.Body), Client: clientIP(ctx), Replaces: web.RefreshTokenOf(ctx),
		ClosedByDefault: r.hasOtherUsers,
	})
	return tokenResponse(ctx, s, err)
}

type linkIdentityIn struct{ Body providerProof }

type linkIdentityOut struct{ Body user.Identity }

func (r providerRoutes) link(ctx context.Context, in *linkIdentityIn) (*linkIdentityOut, error) {
	identity, err := r.providers.LinkIdentity(ctx, user.ProviderProof(in.Body))
	return &linkIdentityOut{identity}, err
}

type listIdentitiesOut struct {
	CacheControl string `header:"Cache-Control"`
	Body         user.IdentityList
}

func (r providerRoutes) list(ctx context.Context, _ *struct{}) (*listIdentitiesOut, error) {
	list, err := r.providers.ListIdentities(ctx, user.ListIdentitiesRequest{})
	return &listIdentitiesOut{CacheControl: "no-store", Body: list}, err
}

type unlinkedIdentity struct {
	Session user.Session `json:"session"`
}

type unlinkIdentityOut struct {
	CacheControl string `header:"Cache-Control"`
	Body         unlinkedIdentity
}

func (r providerRoutes) unlink(ctx context.Context, in *IDPathParam) (*unlinkIdentityOut, error) {
	s, err := r.providers.UnlinkIdentity(ctx, user.UnlinkIdentityRequest{ID: in.ID, Client: clientIP(ctx)})
	tokens, err := tokenResponse(ctx, s, err)
	if err != nil {
		return nil, err
	}
	return &unlinkIdentityOut{CacheControl: tokens.CacheControl, Body: unlinkedIdentity{tokens.Body}}, nil
}

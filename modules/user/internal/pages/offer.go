package pages

import (
	"context"
	"net/http"

	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/factors"
	"holon/modules/user/internal/links"
	"holon/modules/user/internal/providers"
	"holon/transport/web"
)

// Offer implements user.SignInOffer. It runs on the user module's nodes, whose settings a gateway may lack.
type Offer struct {
	Policy    core.AccountPolicy
	Mails     *links.Queue
	Providers *providers.Service
	Factors   *factors.Service
}

// GetSignInOptions returns the ways to sign up and to sign in that work on a host.
func (o *Offer) GetSignInOptions(ctx context.Context, r user.SignInOptionsRequest) (user.SignInOptions, error) {
	kinds, err := o.Factors.Kinds(ctx, r.Host)
	return user.SignInOptions{
		Providers: o.Providers.List(), Factors: kinds, SignUpOpen: !o.Policy.IsSignUpClosed(r.ClosedByDefault), SendsMail: o.Mails.CanSend(),
	}, err
}

type signInOptionsOut struct{ Body user.SignInOptions }

func addOptionsRoute(a *web.API, offer user.SignInOffer) {
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/sessions/options", ID: "get-sign-in-options", Summary: "List the ways to sign in",
		About: "Tells a sign-in page what to offer on this host.", Access: web.Public, NeedsClient: true, Yields: true},
		func(ctx context.Context, _ *struct{}) (*signInOptionsOut, error) {
			options, err := offer.GetSignInOptions(ctx, user.SignInOptionsRequest{Host: web.HostOf(ctx), ClosedByDefault: a.HasOtherUsers()})
			return &signInOptionsOut{options}, err
		})
}

package providers

import (
	"context"
	"crypto/rand"
	"errors"
	"net/url"
	"strings"
	"time"

	"golang.org/x/text/unicode/norm"

	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/providers/idp"
	"holon/modules/user/internal/sites"
	"holon/transport/contract"
	"holon/transport/status"
)

const (
	// flowTTL is how long a user may stay at the provider.
	flowTTL = 15 * time.Minute
	// expiredResponse takes the place of a response whose state is not valid. It is no ticket, so the last step fails as for an expired one.
	expiredResponse = "expired"
)

// These are the purposes of tickets. A ticket for linking cannot sign in, nor the reverse.
const (
	signInPurpose   = "provider sign-in"
	linkPurpose     = "provider link"
	statePurpose    = "provider state"
	responsePurpose = "provider response"
)

// flowState is the content of the parameter state.
type flowState struct {
	FlowID   string `json:"id"`
	Provider string `json:"provider"`
	Origin   string `json:"origin"`
}

// flow is the content of the ticket that the page keeps.
type flow struct {
	ID       string      `json:"id"`
	Provider string      `json:"provider"`
	Site     sites.Site  `json:"site"`
	Request  idp.Request `json:"request"`
	// AccountID is set only for linking.
	AccountID string `json:"account,omitempty"`
}

// flowResponse is the content of the response that the callback passes to the page.
type flowResponse struct {
	FlowID   string       `json:"id"`
	Response idp.Response `json:"response"`
}

// BeginWithProvider implements user.Providers.
func (s *Service) BeginWithProvider(ctx context.Context, r user.BeginWithProviderRequest) (user.ProviderChallenge, error) {
	p, err := s.provider(r.Provider)
	if err != nil {
		return user.ProviderChallenge{}, err
	}
	site, err := s.sites.Find(ctx, r.Host)
	if err != nil {
		return user.ProviderChallenge{}, err
	}
	f := flow{ID: rand.Text(), Provider: p.Name(), Site: site, Request: idp.NewRequest(s.redirectURI(p))}
	if !r.Link {
		return s.challenge(ctx, p, signInPurpose, f)
	}
	if contract.PrincipalOf(ctx).Subject == "" { // the route is public, so the gateway has ignored an expired token
		return user.ProviderChallenge{}, status.New(status.Unauthenticated, "", "linking needs a valid access token").
			With(status.DetailHint, "refresh the session, or sign in again")
	}
	owner, err := s.signIns.Owner(ctx, "")
	if err != nil {
		return user.ProviderChallenge{}, err
	}
	f.AccountID = owner.ID
	return s.challenge(ctx, p, linkPurpose, f)
}

func (s *Service) challenge(ctx context.Context, p *idp.Client, purpose string, f flow) (user.ProviderChallenge, error) {
	ticket, err := s.tickets.Seal(ctx, purpose, f, flowTTL)
	if err != nil {
		return user.ProviderChallenge{}, err
	}
	state, err := s.tickets.Seal(ctx, statePurpose, flowState{FlowID: f.ID, Provider: f.Provider, Origin: f.Site.Origin}, flowTTL)
	if err != nil {
		return user.ProviderChallenge{}, err
	}
	target, err := p.AuthorizationURL(ctx, f.Request, state)
	if err != nil {
		return user.ProviderChallenge{}, s.explain(ctx, p, err)
	}
	return user.ProviderChallenge{URL: target, Ticket: ticket}, nil
}

// ReturnFromProvider implements user.Providers. Each provider has its own callback, and the state must name that provider. So the code
// of one provider is never sent to another.
func (s *Service) ReturnFromProvider(ctx context.Context, r user.ProviderCallback) (user.ProviderRedirect, error) {
	p, err := s.provider(r.Provider)
	if err != nil {
		return user.ProviderRedirect{}, err
	}
	var state flowState
	err = s.tickets.Open(ctx, statePurpose, r.State, &state)
	if err != nil && !errors.Is(err, core.ErrInvalidTicket) {
		return user.ProviderRedirect{}, err
	}
	if err != nil || state.Provider != p.Name() {
		return s.redirect(s.mainOrigin(), p, expiredResponse), nil
	}
	received := idp.Response{Code: r.Code, Issuer: r.Issuer, Error: r.Error, ErrorDescription: r.ErrorDescription}
	response, err := s.tickets.Seal(ctx, responsePurpose, flowResponse{FlowID: state.FlowID, Response: received}, flowTTL)
	if err != nil {
		return user.ProviderRedirect{}, err
	}
	return s.redirect(state.Origin, p, response), nil
}

// redirect puts the response into the fragment of the page's URL, which browsers send to no server.
func (s *Service) redirect(origin string, p *idp.Client, response string) user.ProviderRedirect {
	page := s.page
	if strings.HasPrefix(page, "/") {
		page = origin + page
	}
	separator := "#"
	if strings.Contains(page, "#") {
		separator = "?"
	}
	return user.ProviderRedirect{URL: page + separator + url.Values{"provider": {p.Name()}, "response": {response}}.Encode()}
}

// openProof returns a flow and its response. The response of another flow is refused: a stranger could otherwise pass their own response
// to a victim's browser, and sign the victim in to the stranger's account.
func (s *Service) openProof(ctx context.Context, purpose string, proof user.ProviderProof) (flow, idp.Response, error) {
	var f flow
	if err := s.tickets.Open(ctx, purpose, proof.Ticket, &f); err != nil {
		return flow{}, idp.Response{}, err
	}
	var r flowResponse
	if err := s.tickets.Open(ctx, responsePurpose, proof.Response, &r); err != nil {
		return flow{}, idp.Response{}, err
	}
	if r.FlowID != f.ID {
		return flow{}, idp.Response{}, core.ErrInvalidTicket
	}
	return f, r.Response, nil
}

// identify has the flow's provider say who the user is. It drops an address that no account could have.
func (s *Service) identify(ctx context.Context, f flow, response idp.Response) (idp.User, error) {
	p, err := s.provider(f.Provider)
	if err != nil {
		return idp.User{}, err
	}
	person, err := p.Identify(ctx, f.Request, response)
	if err != nil {
		return idp.User{}, s.explain(ctx, p, err)
	}
	if core.ValidateEmail(person.Email) != nil {
		person.Email = ""
	}
	// An account's address has composed letters. Composing can give another mailbox, as when the Kelvin sign becomes K.
	if person.Email == "" || !norm.NFC.IsNormalString(person.Email) {
		person.IsEmailVerified = false
	}
	return person, nil
}

// requireTrust fails if the flow's site may not act for an account. accountID is empty for a new account. Whoever controls a site can
// begin a flow there and send a victim to the provider, who may return at once, without a prompt.
func (s *Service) requireTrust(ctx context.Context, f flow, accountID string) error {
	account, err := s.signIns.ByID(ctx, accountID)
	if err != nil && !errors.Is(err, core.ErrNotFound) {
		return err
	}
	isTrusted, err := s.sites.Trusts(ctx, f.Site, account.Profile())
	if err != nil || isTrusted {
		return err
	}
	return status.New(status.PermissionDenied, "site_not_trusted", "this cannot be done with a provider on a customer's own domain").
		With(status.DetailHint, "sign in at "+s.mainOrigin())
}

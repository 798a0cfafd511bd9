package idp

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"holon/transport/contract"
)

// maxSubjectBytes is the limit of OpenID Connect.
const maxSubjectBytes = 255

// User is a person at a provider. Issuer and Subject together identify the user. The other fields may be empty, and are not validated.
type User struct {
	Issuer, Subject string
	Name, Email     string
	// IsEmailVerified is true only if the provider vouches that the address is the user's.
	IsEmailVerified bool
}

// Request is the secret state of one sign-in, which the caller keeps between the two steps.
type Request struct {
	RedirectURI string `json:"redirect_uri"`
	Verifier    string `json:"verifier"`
	Nonce       string `json:"nonce"`
}

// NewRequest returns a request with a new PKCE verifier and a new nonce.
func NewRequest(redirectURI string) Request {
	return Request{RedirectURI: redirectURI, Verifier: oauth2.GenerateVerifier(), Nonce: rand.Text()}
}

// Response holds the parameters with which the provider has sent the browser back.
type Response struct {
	Code             string `json:"code,omitempty"`
	Issuer           string `json:"iss,omitempty"`
	Error            string `json:"error,omitempty"`
	ErrorDescription string `json:"error_description,omitempty"`
}

// protocol is what differs between OpenID Connect and GitHub's OAuth.
type protocol interface {
	server(ctx context.Context) (*server, error)
	hasIssuer(issuer string) bool
}

// server describes a provider's authorization server.
type server struct {
	endpoint oauth2.Endpoint
	scopes   []string
	// options are further parameters of the authorization URL.
	options []oauth2.AuthCodeOption
	// sendsIssuer is true if every response must have the parameter iss of RFC 9207.
	sendsIssuer bool
	// user returns the user to whom a token was issued.
	user func(ctx context.Context, token *oauth2.Token, nonce string) (User, error)
}

// selectAccount lets a user with several accounts at a provider choose one. Not every issuer accepts it, so only the presets send it.
var selectAccount = oauth2.SetAuthURLParam("prompt", "select_account")

// Client signs users in at one provider.
type Client struct {
	settings Settings
	protocol protocol
	http     *http.Client
}

// New returns a client for settings that Check has accepted. It makes no request.
func New(s Settings, transport http.RoundTripper) *Client {
	c := &Client{settings: s.WithDefaults(), http: newHTTPClient(transport)}
	switch s.Preset {
	case presetGitHub:
		c.protocol = gitHub{c.http}
	case presetGoogle:
		c.protocol = &openID{clientID: s.ClientID, dialect: google{c.settings.Domain}}
	case presetMicrosoft:
		c.protocol = &openID{clientID: s.ClientID, dialect: microsoft{c.settings.Tenant}}
	default:
		c.protocol = &openID{clientID: s.ClientID, dialect: standard{s.Issuer}}
	}
	return c
}

// Name returns the provider's name in paths.
func (c *Client) Name() string { return c.settings.Name }

// Title returns the provider's name for users.
func (c *Client) Title() string { return c.settings.Title }

// HasSecret reports whether the settings have a client secret, without which Identify fails.
func (c *Client) HasSecret() bool { return c.settings.ClientSecret != "" }

// HasIssuer reports whether users with this User.Issuer can sign in through the client.
func (c *Client) HasIssuer(issuer string) bool { return c.protocol.hasIssuer(issuer) }

// AuthorizationURL returns the provider's page for a request. The provider returns state unchanged.
func (c *Client) AuthorizationURL(ctx context.Context, r Request, state string) (string, error) {
	ctx, cancel := context.WithTimeout(oidc.ClientContext(ctx, c.http), timeout)
	defer cancel()
	s, err := c.protocol.server(ctx)
	if err != nil {
		return "", forLog(err)
	}
	options := append([]oauth2.AuthCodeOption{oauth2.S256ChallengeOption(r.Verifier), oidc.Nonce(r.Nonce)}, s.options...)
	return c.config(s, r).AuthCodeURL(state, options...), nil
}

// Identify exchanges the code of a response, and returns the user. The caller must have checked that the response belongs to the request.
// An error is a *Refusal, or wraps ErrCodeRefused, or else is for the operator to mend. Its text has no secret.
func (c *Client) Identify(ctx context.Context, r Request, response Response) (User, error) {
	ctx, cancel := context.WithTimeout(oidc.ClientContext(ctx, c.http), timeout)
	defer cancel()
	s, err := c.protocol.server(ctx)
	if err != nil {
		return User{}, forLog(err)
	}
	if err := c.checkResponse(s, response); err != nil {
		return User{}, forLog(err)
	}
	token, err := c.config(s, r).Exchange(ctx, response.Code, oauth2.VerifierOption(r.Verifier))
	if err != nil {
		return User{}, forLog(exchangeError(err), response.Code, r.Verifier, c.settings.ClientSecret)
	}
	user, err := s.user(ctx, token, r.Nonce)
	if err != nil {
		return User{}, forLog(err, token.AccessToken)
	}
	if strings.TrimSpace(user.Subject) == "" || len(user.Subject) > maxSubjectBytes || !contract.IsText(user.Subject) {
		return User{}, fmt.Errorf("the user's subject is not a text of 1 to %d bytes", maxSubjectBytes)
	}
	return user, nil
}

func (c *Client) config(s *server, r Request) *oauth2.Config {
	return &oauth2.Config{
		ClientID: c.settings.ClientID, ClientSecret: c.settings.ClientSecret,
		Endpoint: s.endpoint, Scopes: s.scopes, RedirectURL: r.RedirectURI,
	}
}

// checkResponse returns nil if the response has a code, and comes from this provider as far as it shows.
func (c *Client) checkResponse(s *server, r Response) error {
	switch {
	case r.Error == "access_denied":
		return &Refusal{"the sign-in was cancelled, or this user may not use the application"}
	case r.Error != "":
		return fmt.Errorf("the provider sent the error %q (%q): check the application's registration there", r.Error, r.ErrorDescription)
	case r.Issuer == "" && s.sendsIssuer:
		return fmt.Errorf("%w: the response lacks the parameter iss, which the provider has promised", ErrCodeRefused)
	case r.Issuer != "" && !c.HasIssuer(r.Issuer):
		return fmt.Errorf("%w: the response comes from another issuer, %q", ErrCodeRefused, r.Issuer)
	case r.Code == "":
		return errors.New("the response has neither a code nor an error")
	}
	return nil
}

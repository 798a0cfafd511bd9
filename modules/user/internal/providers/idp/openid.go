package idp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

// discoveryTTL is how long a discovery document and its keys are used. After that time, a key that the provider has withdrawn is refused.
// A new key is fetched as soon as a token names it.
const discoveryTTL = time.Hour

// dialect is what differs between the providers of OpenID Connect.
type dialect interface {
	discover(ctx context.Context) (*oidc.Provider, error)
	options() []oauth2.AuthCodeOption
	hasIssuer(issuer string) bool
	// user checks the issuer of a verified ID token, and returns its user. userInfo requests the claims of the userinfo endpoint.
	user(c claims, userInfo func() (claims, error)) (User, error)
}

// claims are the claims of an ID token or of the userinfo endpoint.
type claims struct {
	Issuer          string    `json:"iss"`
	Subject         string    `json:"sub"`
	AuthorizedParty string    `json:"azp"`
	Name            string    `json:"name"`
	Email           string    `json:"email"`
	EmailVerified   boolClaim `json:"email_verified"`

	GoogleDomain            string    `json:"hd"`
	MicrosoftTenant         string    `json:"tid"`
	MicrosoftDomainVerified boolClaim `json:"xms_edov"`
}

// boolClaim is a boolean that some providers send as a string. An unknown value counts as false.
type boolClaim bool

func (b *boolClaim) UnmarshalJSON(value []byte) error {
	*b = boolClaim(slices.Contains([]string{`true`, `"true"`, `"1"`}, string(value)))
	return nil
}

// openID is the protocol OpenID Connect.
type openID struct {
	dialect
	clientID string
	latest   atomic.Pointer[discovery]
}

type discovery struct {
	server    *server
	expiresAt time.Time
}

func (o *openID) server(ctx context.Context) (*server, error) {
	if d := o.latest.Load(); d != nil && time.Now().Before(d.expiresAt) {
		return d.server, nil
	}
	s, err := o.discoverServer(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the discovery document: %w", err)
	}
	o.latest.Store(&discovery{server: s, expiresAt: time.Now().Add(discoveryTTL)})
	return s, nil
}

func (o *openID) discoverServer(ctx context.Context) (*server, error) {
	provider, err := o.discover(ctx)
	if err != nil {
		return nil, err
	}
	var document struct {
		Issuer      string   `json:"issuer"`
		KeysURL     string   `json:"jwks_uri"`
		AuthMethods []string `json:"token_endpoint_auth_methods_supported"`
		SendsIssuer bool     `json:"authorization_response_iss_parameter_supported"`
	}
	if err := provider.Claims(&document); err != nil {
		return nil, err
	}
	endpoint := provider.Endpoint()
	userInfoURL := cmp.Or(provider.UserInfoEndpoint(), endpoint.TokenURL) // it is optional
	if err := checkEndpoints(document.Issuer, endpoint.AuthURL, endpoint.TokenURL, document.KeysURL, userInfoURL); err != nil {
		return nil, err
	}
	endpoint.AuthStyle = authStyle(document.AuthMethods)
	return &server{
		endpoint: endpoint, scopes: []string{oidc.ScopeOpenID, oidc.ScopeEmail, oidc.ScopeProfile}, options: o.options(),
		sendsIssuer: document.SendsIssuer,
		user: func(ctx context.Context, token *oauth2.Token, nonce string) (User, error) {
			c, err := o.verifyIDToken(ctx, provider, token, nonce)
			if err != nil {
				return User{}, fmt.Errorf("check the ID token: %w", err)
			}
			return o.user(c, func() (claims, error) { return readUserInfo(ctx, provider, token, c.Subject) })
		},
	}, nil
}

// authStyle says how to send the client secret. Package oauth2 would try both ways, and report the error of the wrong one.
func authStyle(methods []string) oauth2.AuthStyle {
	if len(methods) == 0 || slices.Contains(methods, "client_secret_basic") {
		return oauth2.AuthStyleInHeader
	}
	return oauth2.AuthStyleInParams
}

// verifyIDToken checks everything but the issuer, which the dialect checks.
func (o *openID) verifyIDToken(ctx context.Context, provider *oidc.Provider, token *oauth2.Token, nonce string) (claims, error) {
	raw, _ := token.Extra("id_token").(string)
	if raw == "" {
		return claims{}, errors.New("the provider has sent none: allow the client the scope openid")
	}
	idToken, err := provider.Verifier(&oidc.Config{ClientID: o.clientID, SkipIssuerCheck: true}).Verify(ctx, raw)
	if err != nil {
		return claims{}, err
	}
	var c claims
	if err := idToken.Claims(&c); err != nil {
		return claims{}, err
	}
	mustNameParty := c.AuthorizedParty != "" || len(idToken.Audience) > 1
	switch {
	case idToken.Nonce != nonce:
		return claims{}, fmt.Errorf("%w: its nonce is missing, or that of another sign-in", ErrCodeRefused)
	case mustNameParty && c.AuthorizedParty != o.clientID:
		return claims{}, fmt.Errorf("it was issued to another client: azp is %q, and aud is %q", c.AuthorizedParty, idToken.Audience)
	}
	return c, nil
}

// readUserInfo returns no claims if the provider has no userinfo endpoint.
func readUserInfo(ctx context.Context, provider *oidc.Provider, token *oauth2.Token, subject string) (claims, error) {
	var c claims
	if provider.UserInfoEndpoint() == "" {
		return c, nil
	}
	info, err := provider.UserInfo(ctx, oauth2.StaticTokenSource(token))
	if err != nil {
		return c, fmt.Errorf("read the userinfo endpoint: %w", err)
	}
	if info.Subject != subject {
		return c, errors.New("the userinfo endpoint describes another subject than the ID token")
	}
	err = info.Claims(&c)
	return c, err
}

func otherIssuerError(issuer string) error {
	return fmt.Errorf("the ID token comes from another issuer, %q", issuer)
}

// standard is the dialect of an issuer without a preset.
type standard struct{ issuer string }

func (s standard) discover(ctx context.Context) (*oidc.Provider, error) {
	return oidc.NewProvider(ctx, s.issuer)
}

func (standard) options() []oauth2.AuthCodeOption { return nil }

func (s standard) hasIssuer(issuer string) bool { return issuer == s.issuer }

// user takes the address and its verification from the same source, so that one address never verifies another.
func (s standard) user(c claims, userInfo func() (claims, error)) (User, error) {
	if !s.hasIssuer(c.Issuer) {
		return User{}, otherIssuerError(c.Issuer)
	}
	user := User{Issuer: s.issuer, Subject: c.Subject, Name: c.Name, Email: c.Email, IsEmailVerified: bool(c.EmailVerified)}
	if user.Email != "" && user.IsEmailVerified {
		return user, nil
	}
	info, err := userInfo()
	if err != nil {
		return User{}, err
	}
	user.Name = cmp.Or(user.Name, info.Name)
	if info.Email != "" {
		user.Email = info.Email
		user.IsEmailVerified = bool(info.EmailVerified)
	}
	return user, nil
}

package idp

import (
	"context"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

const (
	googleHost   = "accounts.google.com"
	googleIssuer = "https://" + googleHost
)

// google is the dialect of Google. If domain is set, it admits only the users of that Google Workspace domain.
type google struct{ domain string }

func (google) discover(ctx context.Context) (*oidc.Provider, error) {
	return oidc.NewProvider(ctx, googleIssuer)
}

// options names the domain only to shorten Google's list of accounts. A user can remove the parameter.
func (g google) options() []oauth2.AuthCodeOption {
	if g.domain == "" {
		return []oauth2.AuthCodeOption{selectAccount}
	}
	return []oauth2.AuthCodeOption{selectAccount, oauth2.SetAuthURLParam("hd", g.domain)}
}

// hasIssuer accepts both spellings that Google uses.
func (google) hasIssuer(issuer string) bool { return issuer == googleIssuer || issuer == googleHost }

// user counts an address as verified only if Google hosts it. Google has checked any other address just once, and it may have a new
// owner since.
func (g google) user(c claims, _ func() (claims, error)) (User, error) {
	switch {
	case !g.hasIssuer(c.Issuer):
		return User{}, otherIssuerError(c.Issuer)
	case g.domain != "" && !strings.EqualFold(c.GoogleDomain, g.domain):
		return User{}, &Refusal{"only accounts of " + g.domain + " may sign in"}
	}
	isHosted := c.GoogleDomain != "" || strings.HasSuffix(strings.ToLower(c.Email), "@gmail.com")
	isVerified := isHosted && bool(c.EmailVerified)
	return User{Issuer: googleIssuer, Subject: c.Subject, Name: c.Name, Email: c.Email, IsEmailVerified: isVerified}, nil
}

package idp

import (
	"context"
	"regexp"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

const (
	microsoftHost = "login.microsoftonline.com"
	// personalTenantID is the tenant of all personal Microsoft accounts.
	personalTenantID = "9188040d-6c67-4c5b-b112-36a304b66dad"
)

// These are the values of Settings.Tenant other than an ID.
const (
	tenantOrganizations = "organizations"
	tenantConsumers     = "consumers"
	tenantCommon        = "common"
)

var tenantIDPattern = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

func isMicrosoftTenant(tenant string) bool {
	return tenant == tenantOrganizations || tenant == tenantConsumers || tenant == tenantCommon || tenantIDPattern.MatchString(tenant)
}

func microsoftIssuer(tenant string) string {
	return "https://" + microsoftHost + "/" + tenant + "/v2.0"
}

// microsoft is the dialect of Microsoft Entra, where each tenant is an issuer of its own.
//
// Microsoft's list of keys also limits each key to an issuer. That is not checked, because the ID token comes straight from Microsoft's
// token endpoint over TLS, where nobody can insert a token that was signed with another tenant's key.
type microsoft struct{ tenant string }

// discover skips the check of the document's issuer, which is a template for a group of tenants.
func (m microsoft) discover(ctx context.Context) (*oidc.Provider, error) {
	issuer := microsoftIssuer(m.tenant)
	return oidc.NewProvider(oidc.InsecureIssuerURLContext(ctx, issuer), issuer)
}

func (microsoft) options() []oauth2.AuthCodeOption { return []oauth2.AuthCodeOption{selectAccount} }

func (m microsoft) hasIssuer(issuer string) bool {
	id := strings.TrimSuffix(strings.TrimPrefix(issuer, "https://"+microsoftHost+"/"), "/v2.0")
	if issuer != microsoftIssuer(id) || !tenantIDPattern.MatchString(id) {
		return false
	}
	switch m.tenant {
	case tenantCommon:
		return true
	case tenantOrganizations:
		return id != personalTenantID
	case tenantConsumers:
		return id == personalTenantID
	default:
		return id == m.tenant
	}
}

// user trusts an address only with the claim xms_edov, because the admin of any tenant can give a user any address.
func (m microsoft) user(c claims, _ func() (claims, error)) (User, error) {
	switch {
	case c.Issuer != microsoftIssuer(c.MicrosoftTenant):
		return User{}, otherIssuerError(c.Issuer)
	case !m.hasIssuer(c.Issuer):
		return User{}, &Refusal{"accounts of this kind or organisation may not sign in"}
	}
	return User{Issuer: c.Issuer, Subject: c.Subject, Name: c.Name, Email: c.Email, IsEmailVerified: bool(c.MicrosoftDomainVerified)}, nil
}

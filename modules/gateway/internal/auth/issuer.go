package auth

import (
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"holon/modules/user"
)

// Limits for the settings of an issuer.
const (
	maxIssuerNameLength = 32 // the name is part of every subject and of a file name
	minLifetimeLimit    = time.Minute
	maxLifetimeLimit    = 31 * 24 * time.Hour // a longer-lived token is in effect an API key that cannot be revoked
)

// Issuer configures an external identity provider whose tokens the gateway accepts.
type Issuer struct {
	// Name is the gateway's name for the issuer, and prefixes the IDs of the issuer's users. For example, the user ada of the issuer
	// acme becomes "acme|ada".
	Name     string `yaml:"name" help:"name of the issuer; it is the prefix of its subjects (NAME|subject); must be unique, and not holon"`
	Issuer   string `yaml:"issuer" help:"exact value of the claim iss in the issuer's tokens"`
	Audience string `yaml:"audience" help:"value of the claim aud in tokens that are meant for this program"`
	// AudienceClaim names the claim with the audience, for issuers whose access tokens have no aud. Empty means aud.
	AudienceClaim string        `yaml:"audience_claim" help:"claim that holds the audience, if it is not aud; client_id for Amazon Cognito, azp for Keycloak without an audience mapper"`
	IDTokens      bool          `yaml:"id_tokens" help:"accept the issuer's ID tokens too; for issuers such as Google and Dex, whose clients have no other token for this program"`
	JWKS          string        `yaml:"jwks" help:"https URL of the issuer's public keys (JWKS)"`
	InsecureJWKS  bool          `yaml:"insecure_jwks" help:"allow an http URL in jwks; anyone on the network path can then replace the keys"`
	Algorithms    []string      `yaml:"algorithms" help:"accepted signature algorithms; any of EdDSA, ES256, ES384, RS256 and PS256"`
	RolesClaim    string        `yaml:"roles_claim" help:"claim that holds the roles, as a string, a list or the keys of an object; a dot selects a nested claim, as in realm_access.roles"`
	Roles         []string      `yaml:"roles" help:"roles that are accepted from this issuer; empty means none"`
	ScopesClaim   string        `yaml:"scopes_claim" help:"claim that holds the scopes, as a list or separated by spaces"`
	MaxLifetime   time.Duration `yaml:"max_lifetime" help:"longest accepted lifetime of a token; 1m to 744h"`
}

// Defaults sets the default values, before the configuration is read.
func (i *Issuer) Defaults() {
	i.Algorithms = []string{algEdDSA, algES256, algRS256}
	i.AudienceClaim, i.RolesClaim, i.ScopesClaim = defaultAudienceClaim, "roles", "scope"
	i.MaxLifetime = 24 * time.Hour
}

var issuerNamePattern = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]*[a-z0-9])?$`)

// Validate returns all errors in the settings. Each error starts with the name of its setting.
func (i *Issuer) Validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if !issuerNamePattern.MatchString(i.Name) || len(i.Name) > maxIssuerNameLength {
		bad("name must be 1 to %d lower-case letters, digits and inner dashes, not %q", maxIssuerNameLength, i.Name)
	} else if i.Name == user.Issuer {
		bad("name must not be %s, which is this system's own", user.Issuer)
	}
	if i.Issuer == "" || i.Issuer == user.Issuer {
		bad("issuer must be what the tokens say in iss, not %q", i.Issuer)
	}
	if i.Audience == "" {
		bad("audience must be what the tokens say in aud: without it, tokens for other services would be accepted")
	}
	if err := validateJWKSURL(i.JWKS, i.InsecureJWKS); err != nil {
		bad("jwks %w, not %q", err, i.JWKS)
	}
	if len(i.Algorithms) == 0 {
		bad("algorithms must name at least one of %s", strings.Join(SupportedAlgorithms(), ", "))
	}
	for _, alg := range i.Algorithms {
		if keyKinds[alg] == "" {
			bad("algorithms must be of %s, not %q", strings.Join(SupportedAlgorithms(), ", "), alg)
		}
	}
	if i.RolesClaim == "" || i.ScopesClaim == "" {
		bad("roles_claim and scopes_claim must be names of claims")
	}
	if slices.Contains(i.Roles, "") {
		bad("roles must be names")
	}
	if i.MaxLifetime < minLifetimeLimit || i.MaxLifetime > maxLifetimeLimit {
		bad("max_lifetime must be between %s and %s, not %s", minLifetimeLimit, maxLifetimeLimit, i.MaxLifetime)
	}
	return errors.Join(errs...)
}

// ValidateIssuersAreDistinct returns an error if two issuers have the same name or the same iss value.
func ValidateIssuersAreDistinct(list []Issuer) error {
	names, issuers := make(map[string]bool), make(map[string]bool)
	for _, i := range list {
		switch {
		case names[i.Name]:
			return fmt.Errorf("two issuers have the name %q", i.Name)
		case issuers[i.Issuer]:
			return fmt.Errorf("two issuers have the issuer %q: their tokens could not be told apart", i.Issuer)
		}
		names[i.Name], issuers[i.Issuer] = true, true
	}
	return nil
}

// defaultAudienceClaim is the audience claim that RFC 7519 defines.
const defaultAudienceClaim = "aud"

// validateJWKSURL requires https, so that an attacker on the network cannot replace the keys. It allows http for loopback addresses,
// or if insecure is set.
func validateJWKSURL(text string, insecure bool) error {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Hostname() == "" || u.Opaque != "":
		return errors.New("must be an https address")
	case u.User != nil || u.Fragment != "":
		return errors.New("must be an address without a user or a fragment")
	case u.Scheme == "https", u.Scheme == "http" && (insecure || isLoopbackHost(u.Hostname())):
		return nil
	}
	return errors.New("must be an https address; http is only for this machine (127.0.0.1, [::1], localhost), or with insecure_jwks: true where you trust the network between")
}

func isLoopbackHost(host string) bool {
	addr, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && addr.IsLoopback()
}

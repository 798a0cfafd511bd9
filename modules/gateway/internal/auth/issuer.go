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

// Bounds of an issuer's settings.
const (
	maxIssuerNameLength = 32 // it is in every subject, and in a file's name
	minLifetimeLimit    = time.Minute
	maxLifetimeLimit    = 31 * 24 * time.Hour // what is good for longer is a key, and cannot be taken back
)

// Issuer is somebody outside whose tokens the gateway takes, on these terms.
type Issuer struct {
	// Name stands before the issuer's subjects: "acme|ada" is the subject ada of the issuer acme.
	Name     string `yaml:"name" help:"its name, which stands before its subjects (NAME|subject); unique and not holon"`
	Issuer   string `yaml:"issuer" help:"what its tokens say in iss, exactly"`
	Audience string `yaml:"audience" help:"what its tokens say in aud when they are for this service"`
	// AudienceClaim is for issuers whose access tokens have no aud; "" is aud.
	AudienceClaim string        `yaml:"audience_claim" help:"claim that names the audience, where it is not aud: client_id for Amazon Cognito, azp for Keycloak without an audience mapper"`
	JWKS          string        `yaml:"jwks" help:"https address of its public keys (JWKS)"`
	InsecureJWKS  bool          `yaml:"insecure_jwks" help:"whether jwks may be an http address: anyone on the network path can then replace the keys"`
	Algorithms    []string      `yaml:"algorithms" help:"algorithms that it signs with: EdDSA, ES256, ES384, RS256, PS256; others are refused"`
	RolesClaim    string        `yaml:"roles_claim" help:"claim of its tokens that has roles: a text, a list, or the keys of an object; realm_access.roles is roles in realm_access"`
	Roles         []string      `yaml:"roles" help:"roles that are accepted from it; empty means none"`
	ScopesClaim   string        `yaml:"scopes_claim" help:"claim of its tokens that has scopes, a text with blanks between or a list"`
	MaxLifetime   time.Duration `yaml:"max_lifetime" help:"longest accepted lifetime of its tokens, 1m to 744h"`
}

// Defaults sets what an issuer has that says nothing.
func (i *Issuer) Defaults() {
	i.Algorithms = []string{algEdDSA, algES256, algRS256}
	i.AudienceClaim, i.RolesClaim, i.ScopesClaim = defaultAudienceClaim, "roles", "scope"
	i.MaxLifetime = 24 * time.Hour
}

var issuerNamePattern = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]*[a-z0-9])?$`)

// Validate refuses what would not work, each fault with the setting's name in front.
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
		bad("algorithms must name at least one of %s", strings.Join(Algorithms(), ", "))
	}
	for _, alg := range i.Algorithms {
		if keyKinds[alg] == "" {
			bad("algorithms must be of %s, not %q", strings.Join(Algorithms(), ", "), alg)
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

// ValidateDistinct refuses a list in which two issuers could be taken for each other.
func ValidateDistinct(list []Issuer) error {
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

// defaultAudienceClaim is the claim of RFC 7519.
const defaultAudienceClaim = "aud"

// validateJWKSURL holds that nobody on the way can change the keys, unless the operator trusts everybody there.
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

package factors

import (
	"crypto/sha256"
	"encoding/json"
	"net/url"
	"slices"
	"strings"

	"github.com/go-webauthn/webauthn/protocol"
	"github.com/go-webauthn/webauthn/webauthn"

	"holon/modules/user/internal/factors/db"
	"holon/modules/user/internal/sites"
	"holon/transport/status"
)

var errNoPasskeysHere = status.New(status.Conflict, "passkeys_not_available", "passkeys do not work on this site").
	With(status.DetailHint, "browsers need a domain name and HTTPS, or http://localhost: see the setting user.url")

// ceremony is the state between a WebAuthn challenge and its response.
type ceremony struct {
	Site    sites.Site           `json:"site"`
	Session webauthn.SessionData `json:"session"`
}

// relyingParty returns the WebAuthn server of a site.
func (s *Service) relyingParty(site sites.Site) (*webauthn.WebAuthn, error) {
	origins := s.passkeyOrigins(site)
	if len(origins) == 0 {
		return nil, errNoPasskeysHere
	}
	return webauthn.New(&webauthn.Config{
		RPID: site.PasskeyDomain, RPDisplayName: site.PasskeyDomain, RPOrigins: origins,
		AttestationPreference: protocol.PreferNoAttestation,
		// A passkey signs in alone, so the device must find it without a user name, and must check a PIN or a fingerprint.
		AuthenticatorSelection: protocol.AuthenticatorSelection{
			ResidentKey: protocol.ResidentKeyRequirementRequired, RequireResidentKey: protocol.ResidentKeyRequired(),
			UserVerification: protocol.VerificationRequired,
		},
		// No extension is read here, so one that a password manager adds by itself does no harm.
		ExtensionsUnsolicitedOutputPolicy: protocol.UnsolicitedOutputPolicyIgnore,
	})
}

// passkeyOrigins returns the origins whose pages may use the site's passkeys. The sites of other organisations are not among them.
func (s *Service) passkeyOrigins(site sites.Site) []string {
	return slices.DeleteFunc(append([]string{site.Origin}, s.sites.Origins()...), func(origin string) bool {
		return !canUsePasskeys(origin, site.PasskeyDomain)
	})
}

// canUsePasskeys reports whether a browser lets a page of this origin use the passkeys of a domain.
func canUsePasskeys(origin, domain string) bool {
	u, err := url.Parse(origin)
	if err != nil || protocol.ValidateRPID(domain) != nil {
		return false
	}
	isSecure := u.Scheme == "https" || isInDomain(u.Hostname(), "localhost")
	return isSecure && isInDomain(u.Hostname(), domain)
}

func isInDomain(host, domain string) bool { return strings.HasSuffix("."+host, "."+domain) }

// passkeyUser implements webauthn.User. Only a challenge for a new passkey needs the name and the address.
type passkeyUser struct {
	accountID, name, email string
	passkeys               []db.Passkey
}

// WebAuthnID returns the user handle. It never changes, so a device replaces a removed passkey instead of keeping both.
func (u passkeyUser) WebAuthnID() []byte {
	handle := sha256.Sum256([]byte("holon user handle " + u.accountID))
	return handle[:]
}

func (u passkeyUser) WebAuthnName() string { return u.email }

func (u passkeyUser) WebAuthnDisplayName() string { return u.name }

func (u passkeyUser) WebAuthnCredentials() []webauthn.Credential {
	credentials := make([]webauthn.Credential, len(u.passkeys))
	for i, p := range u.passkeys {
		credentials[i] = webauthn.Credential{
			ID: p.CredentialID, PublicKey: p.PublicKey, Flags: webauthn.NewCredentialFlags(protocol.AuthenticatorFlags(p.Flags)),
			Authenticator: webauthn.Authenticator{SignCount: uint32(p.SignCount)},
		}
		_ = json.Unmarshal([]byte(p.Transports), &credentials[i].Transport) // the transports are only hints for the browser
	}
	return credentials
}

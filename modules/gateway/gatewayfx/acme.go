package gatewayfx

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/mail"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"holon/configs"
	"holon/configs/runtime/loader"
	"holon/modules/gateway/internal/acme"
)

// ACME configures the hosts for which the gateway obtains certificates automatically.
type ACME struct {
	Hosts       []string `yaml:"hosts" help:"host names to get certificates for automatically; the challenge is tls-alpn-01; a host that tls.cert_file covers keeps that certificate"`
	AcceptTerms bool     `yaml:"accept_terms" help:"accept the terms of service of the ACME issuer; the issuer requires this"`
	Email       string   `yaml:"email" help:"email address for notices from the ACME issuer; empty means none"`
	Directory   string   `yaml:"directory" help:"URL of the issuer's ACME directory; if the system does not trust its certificate, add its authority to the node's ca_file"`

	EABKeyID       string `yaml:"eab_key_id" help:"key ID for external account binding, if the issuer requires it"`
	EABHMACKey     string `yaml:"eab_hmac_key" secret:"optional" help:"HMAC key for external account binding; in base64url, as the issuer shows it"`
	EABHMACKeyFile string `yaml:"eab_hmac_key_file" help:"file with the HMAC key for external account binding; it is read at the start"`
}

// externalAccountBinding returns the credentials that link the ACME account to the operator's account at the certificate authority. It
// returns nil if no such external account binding is configured.
func (a *ACME) externalAccountBinding() (_ *acme.ExternalAccountBinding, err error) {
	if len(a.Hosts) == 0 || a.EABKeyID == "" {
		return nil, nil
	}
	setting, text := "gateway.acme.eab_hmac_key", a.EABHMACKey
	if a.EABHMACKeyFile != "" {
		setting += "_file"
		if text, err = loader.ReadSecretFile(a.EABHMACKeyFile); err != nil {
			return nil, fmt.Errorf("%s: %w", setting, err)
		}
	}
	key, ok := decodeHMACKey(text)
	if !ok {
		return nil, fmt.Errorf("%s %s", setting, invalidHMACKeyMessage)
	}
	return &acme.ExternalAccountBinding{KID: a.EABKeyID, Key: key}, nil
}

const invalidHMACKeyMessage = "must have the HMAC key in base64url: copy it as the issuer shows it"

// decodeHMACKey accepts both base64 alphabets, with or without padding.
func decodeHMACKey(text string) ([]byte, bool) {
	key, err := base64.RawURLEncoding.DecodeString(strings.NewReplacer("+", "-", "/", "_").Replace(strings.TrimRight(strings.TrimSpace(text), "=")))
	return key, err == nil && len(key) > 0
}

// validateExternalAccountBinding checks the settings for external account binding. It does not read the key file, because a node
// without the gateway may share these settings.
func (a *ACME) validateExternalAccountBinding() error {
	_, valid := decodeHMACKey(a.EABHMACKey)
	switch {
	case a.EABHMACKey != "" && a.EABHMACKeyFile != "":
		return configs.Invalid("acme.eab_hmac_key", "and acme.eab_hmac_key_file are both set: remove one of them")
	case (a.EABKeyID == "") != (a.EABHMACKey == "" && a.EABHMACKeyFile == ""):
		return configs.Invalid("acme.eab_key_id", "and acme.eab_hmac_key (or eab_hmac_key_file) go together: give both or none")
	case a.EABHMACKey != "" && !valid:
		return configs.Invalid("acme.eab_hmac_key", invalidHMACKeyMessage)
	}
	return nil
}

var hostNamePattern = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?(\.[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?)*$`)

// validate rejects ACME settings that no certificate authority would accept.
func (a *ACME) validate() error {
	if len(a.Hosts) == 0 {
		return nil
	}
	var errs []error
	for i, host := range a.Hosts {
		switch {
		case !hostNamePattern.MatchString(host) || len(host) > 253 || net.ParseIP(host) != nil:
			errs = append(errs, configs.Invalid("acme.hosts", "must be host names in lower case, each in full, such as shop.example.com, not %q", host))
		case slices.Contains(a.Hosts[:i], host):
			errs = append(errs, configs.Invalid("acme.hosts", "has %q twice", host))
		}
	}
	if !a.AcceptTerms {
		errs = append(errs, configs.Invalid("acme.accept_terms", "must be true: you have to accept the terms of service of %s to get certificates", a.Directory))
	}
	if to, err := mail.ParseAddress(a.Email); a.Email != "" && (err != nil || to.Address != a.Email) {
		errs = append(errs, configs.Invalid("acme.email", "must be an e-mail address, not %q", a.Email))
	}
	if u, err := url.Parse(a.Directory); err != nil || u.Scheme != "https" || u.Host == "" {
		errs = append(errs, configs.Invalid("acme.directory", "must be an address with https, not %q", a.Directory))
	}
	return errors.Join(append(errs, a.validateExternalAccountBinding())...)
}

package idp

import (
	"cmp"
	"errors"
	"net/url"
	"regexp"
	"strings"

	"holon/configs"
)

// Settings describe one provider. They are an item of the setting user.providers.
type Settings struct {
	Name         string `yaml:"name" help:"name in the redirect URI, USER_URL/sessions/providers/NAME/callback; empty means the preset"`
	Title        string `yaml:"title" help:"name that users see; empty means that of the preset, or else the name"`
	Preset       string `yaml:"preset" help:"google, microsoft or github; empty for any other provider, which needs issuer"`
	Issuer       string `yaml:"issuer" help:"issuer URL of an OpenID Connect provider, exactly as its discovery document has it"`
	ClientID     string `yaml:"client_id" help:"client ID that the provider has given you"`
	ClientSecret string `yaml:"client_secret" secret:"optional" help:"client secret; user.provider_secrets keeps it out of this file"`
	Domain       string `yaml:"domain" help:"for the preset google: admit only the users of this Google Workspace domain"`
	Tenant       string `yaml:"tenant" help:"for the preset microsoft: a tenant's ID, or organizations, consumers or common"`
}

// These are the values of Settings.Preset.
const (
	presetGoogle    = "google"
	presetMicrosoft = "microsoft"
	presetGitHub    = "github"
)

var (
	presetTitles  = map[string]string{presetGoogle: "Google", presetMicrosoft: "Microsoft", presetGitHub: "GitHub"}
	namePattern   = regexp.MustCompile(`^[a-z][a-z0-9-]{0,39}$`)
	domainPattern = regexp.MustCompile(`^[a-z0-9-]+(\.[a-z0-9-]+)+$`)
)

// WithDefaults returns the settings with a name and a title, and with the domain and the tenant in lower case.
func (s Settings) WithDefaults() Settings {
	s.Name = cmp.Or(s.Name, s.Preset)
	s.Title = cmp.Or(s.Title, presetTitles[s.Preset], s.Name)
	s.Domain = strings.ToLower(s.Domain)
	s.Tenant = strings.ToLower(s.Tenant)
	return s
}

// Check returns an error for each wrong setting. key names the item, such as providers[0]. Check does not require the client secret,
// because only the nodes that run the user module need it.
func (s Settings) Check(key string) error {
	s = s.WithDefaults()
	if err := s.checkKind(key); err != nil {
		return err
	}
	var problems []error
	require := func(isValid bool, field, message string) {
		if !isValid {
			problems = append(problems, configs.Invalid(key+"."+field, "%s", message))
		}
	}
	require(namePattern.MatchString(s.Name), "name", "must have 1 to 40 lower-case letters, digits and dashes, and begin with a letter")
	require(s.ClientID != "", "client_id", "must be set: the provider shows it when you register your application")
	require(s.Domain == "" || s.Preset == presetGoogle, "domain", "is only for the preset google")
	require(s.Domain == "" || domainPattern.MatchString(s.Domain), "domain", "must be one domain, such as example.com")
	require(s.Tenant == "" || s.Preset == presetMicrosoft, "tenant", "is only for the preset microsoft")
	require(s.Preset != presetMicrosoft || isMicrosoftTenant(s.Tenant), "tenant",
		"must say who may sign in: the ID of your tenant, organizations (any work account), consumers (any personal account) or common (both)")
	return errors.Join(problems...)
}

// checkKind checks that the settings have either a preset or an issuer.
func (s Settings) checkKind(key string) error {
	switch {
	case (s.Preset == "") == (s.Issuer == ""):
		return configs.Invalid(key, "must have either preset or issuer")
	case s.Preset != "":
		return configs.OneOf(key+".preset", s.Preset, presetGoogle, presetMicrosoft, presetGitHub)
	}
	issuer, err := url.Parse(s.Issuer)
	switch {
	case err != nil || !isProtected(issuer) || issuer.User != nil || strings.ContainsAny(s.Issuer, "?# "):
		return configs.Invalid(key+".issuer", "must be an https URL without a query, such as https://id.example.com; http is only for loopback")
	case strings.EqualFold(issuer.Hostname(), googleHost):
		return configs.Invalid(key+".issuer", "is Google, whose claims need their own checks: write preset: google instead")
	case strings.EqualFold(issuer.Hostname(), microsoftHost):
		return configs.Invalid(key+".issuer", "is Microsoft, whose claims need their own checks: write preset: microsoft and a tenant instead")
	}
	return nil
}

package orgfx

import (
	"errors"
	"net/url"
	"strings"
	"time"

	"holon/configs"
	"holon/modules/org/internal/service"
)

// Settings is the section `org` of the configuration.
type Settings struct {
	URL            string        `yaml:"url" help:"address with which invitations' links begin; empty means user.mail.url or user.url"`
	InvitationPage string        `yaml:"invitation_page" help:"URL or path of your own page for invitations; empty means the built-in page"`
	InvitationTTL  time.Duration `yaml:"invitation_ttl" help:"how long an invitation is valid; 1m to 2160h"`
	Domain         string        `yaml:"domain" help:"domain below which each organisation has a host name, such as example.com"`
	MaxPerUser     int           `yaml:"max_per_user" help:"organisations that a user may belong to, and create in a day; 1 to 10000"`
	MaxInvitations int           `yaml:"max_invitations" help:"how many open invitations an organisation may have; 1 to 5000"`
	MaxMailsPerDay int           `yaml:"max_mails_per_day" help:"how many invitations a user may send in a day; 1 to 100000"`
	MaxKeys        int           `yaml:"max_keys" help:"how many API keys an organisation may have; 1 to 5000"`
}

func defaultSettings() *Settings {
	return &Settings{InvitationTTL: 7 * 24 * time.Hour, MaxPerUser: 100, MaxInvitations: 200, MaxMailsPerDay: 100, MaxKeys: 100}
}

// Validate stops the start if a setting cannot work.
func (s *Settings) Validate() error {
	return errors.Join(
		validateURL("url", s.URL, "?#"),
		validatePage("invitation_page", s.InvitationPage),
		configs.Between("invitation_ttl", s.InvitationTTL, time.Minute, 90*24*time.Hour),
		validateDomain(s.Domain),
		configs.Between("max_per_user", s.MaxPerUser, 1, 10_000),
		configs.Between("max_invitations", s.MaxInvitations, 1, 5000),
		configs.Between("max_mails_per_day", s.MaxMailsPerDay, 1, 100_000),
		configs.Between("max_keys", s.MaxKeys, 1, 5000))
}

// validateURL accepts an empty value, or an absolute URL without the forbidden characters.
func validateURL(key, value, forbidden string) error {
	if value == "" {
		return nil
	}
	u, err := url.Parse(value)
	isWeb := err == nil && (u.Scheme == "https" || u.Scheme == "http")
	if !isWeb || u.Hostname() == "" || u.User != nil || strings.ContainsAny(value, forbidden+" ") {
		return configs.Invalid(key, "must be a URL such as https://app.example.com, without a user name, spaces or any of %q", forbidden)
	}
	return nil
}

// validatePage also accepts a path, such as /join.
func validatePage(key, value string) error {
	if strings.HasPrefix(value, "/") && !strings.HasPrefix(value, "//") {
		value = "https://example.com" + value
	}
	if validateURL(key, value, "#") != nil {
		return configs.Invalid(key, "must be a URL such as https://app.example.com/join, or a path such as /join, without spaces or #")
	}
	return nil
}

func validateDomain(domain string) error {
	if domain != "" && !service.IsHost(domain) {
		return configs.Invalid("domain", "must be a host name in lower case, such as example.com, without a scheme, a port or *")
	}
	return nil
}

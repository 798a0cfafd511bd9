package userfx

import (
	"cmp"
	"errors"
	"net/url"
	"strings"
	"time"

	"holon/configs"
)

// MailSettings is the section `user.mail` of the configuration. The section `smtp` names the server.
type MailSettings struct {
	URL        string        `yaml:"url" help:"address with which links in mails begin, which may have a path; empty means user.url"`
	ResetPage  string        `yaml:"reset_page" help:"URL or path of your own page for password reset links; empty means the built-in page below url"`
	VerifyPage string        `yaml:"verify_page" help:"URL or path of your own page for verification links; empty means the built-in page below url"`
	Verify     string        `yaml:"verify" help:"how email addresses are verified; optional sends a link on request, send also sends one to each new address and changes an address only when its link is used, and require also refuses sign-in until the link is used"`
	ResetTTL   time.Duration `yaml:"reset_ttl" help:"how long a password reset link is valid; 1m to 24h"`
	VerifyTTL  time.Duration `yaml:"verify_ttl" help:"how long a verification link is valid; 1m to 168h"`
	SignInPage string        `yaml:"sign_in_page" help:"URL or path of your sign-in page, to which the built-in pages for links lead on; empty means the built-in one, or the root of the site if the gateway has no cookie"`
	PerIP      int           `yaml:"per_ip" help:"number of mails with a link that one IP address may cause at once, and then in each hour; 1 to 100000"`
}

// These are the allowed values of MailSettings.Verify.
const (
	verifyOptional = "optional"
	verifySend     = "send"
	verifyRequire  = "require"
)

// withDefaults returns the settings with defaults in place of zero values.
func (s MailSettings) withDefaults() MailSettings {
	s.Verify = cmp.Or(s.Verify, verifyOptional)
	s.ResetTTL = cmp.Or(s.ResetTTL, 10*time.Minute)
	s.VerifyTTL = cmp.Or(s.VerifyTTL, 24*time.Hour)
	s.PerIP = cmp.Or(s.PerIP, 30)
	return s
}

// mailSettings returns the section `user.mail` with all its defaults.
func (s *Settings) mailSettings() MailSettings {
	mail := s.Mail.withDefaults()
	mail.URL = cmp.Or(mail.URL, s.URL)
	return mail
}

func (s MailSettings) validate() error {
	return errors.Join(
		configs.OneOf("mail.verify", s.Verify, verifyOptional, verifySend, verifyRequire),
		configs.Between("mail.reset_ttl", s.ResetTTL, time.Minute, 24*time.Hour),
		configs.Between("mail.verify_ttl", s.VerifyTTL, time.Minute, 7*24*time.Hour),
		validateURL("mail.url", s.URL, "?#"), validatePage("mail.reset_page", s.ResetPage), validatePage("mail.verify_page", s.VerifyPage),
		configs.Between("mail.per_ip", s.PerIP, 1, 100_000),
		validatePage("mail.sign_in_page", s.SignInPage),
	)
}

// validateURL accepts an empty value, or an absolute URL without the forbidden characters.
func validateURL(key, value, forbiddenChars string) error {
	u, err := url.Parse(value)
	switch {
	case value == "":
	case err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" || u.User != nil || strings.Contains(value, " "):
		return configs.Invalid(key, "must be a URL such as https://shop.example.com, without a user name or spaces")
	case strings.ContainsAny(value, forbiddenChars):
		return configs.Invalid(key, "must have no query and no fragment: set user.mail.reset_page and user.mail.verify_page for your own pages")
	}
	return nil
}

// validatePage accepts an empty value, an absolute URL or a path.
func validatePage(key, value string) error {
	if isPath(value) {
		value = "https://example.com" + value
	}
	if validateURL(key, value, "") != nil {
		return configs.Invalid(key, "must be a URL such as https://shop.example.com/page, or a path such as /page, without a user name or spaces")
	}
	return nil
}

// isPath reports whether a page is a path. Browsers read a host after two slashes, or after a slash and a backslash.
func isPath(page string) bool {
	return strings.HasPrefix(page, "/") && !strings.HasPrefix(page, "//") && !strings.HasPrefix(page, `/\`)
}

// hasLinkURLs reports whether the settings give a URL for both the password reset page and the address verification page.
func (s MailSettings) hasLinkURLs() bool {
	isURL := func(page string) bool { return page != "" && !isPath(page) }
	return s.URL != "" || isURL(s.ResetPage) && isURL(s.VerifyPage)
}

package userfx

import (
	"cmp"
	"errors"
	"net/url"
	"strings"
	"time"

	"holon/configs"
	"holon/modules/runtime/messaging/mailer"
)

// MailSettings is the section `user.mail` of the configuration. Its settings of the server apply to all modules, unless the section
// `smtp` names a server.
type MailSettings struct {
	SMTP       string        `yaml:"smtp" help:"older form of smtp.addr, for the mails of all modules; used only if smtp.addr is empty"`
	TLS        string        `yaml:"tls" help:"like smtp.tls, for user.mail.smtp"`
	Username   string        `yaml:"username" help:"like smtp.username, for user.mail.smtp"`
	Password   string        `yaml:"password" secret:"optional" help:"like smtp.password, for user.mail.smtp"`
	From       string        `yaml:"from" help:"like smtp.from, for user.mail.smtp"`
	URL        string        `yaml:"url" help:"public address of the gateway, such as https://shop.example.com; links in mails begin with it"`
	ResetPage  string        `yaml:"reset_page" help:"URL of your own page for password reset links; empty means the built-in page below url"`
	VerifyPage string        `yaml:"verify_page" help:"URL of your own page for verification links; empty means the built-in page below url"`
	Verify     string        `yaml:"verify" help:"how email addresses are verified; optional sends a link on request, send also sends one to each new address and changes an address only when its link is used, and require also refuses sign-in until the link is used"`
	ResetTTL   time.Duration `yaml:"reset_ttl" help:"how long a password reset link is valid; 1m to 24h"`
	VerifyTTL  time.Duration `yaml:"verify_ttl" help:"how long a verification link is valid; 1m to 168h"`
	SignInPage string        `yaml:"sign_in_page" help:"URL of your sign-in page, to which the built-in pages for links lead on; empty means the root of the site"`
	Helo       string        `yaml:"helo" help:"like smtp.helo, for user.mail.smtp"`
	Timeout    time.Duration `yaml:"timeout" help:"like smtp.timeout, for user.mail.smtp or the program's own user.Sender"`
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
	server := mailer.DefaultSettings()
	s.TLS = cmp.Or(s.TLS, server.TLS)
	s.Verify = cmp.Or(s.Verify, verifyOptional)
	s.ResetTTL = cmp.Or(s.ResetTTL, 10*time.Minute)
	s.VerifyTTL = cmp.Or(s.VerifyTTL, 24*time.Hour)
	s.Timeout = cmp.Or(s.Timeout, server.Timeout)
	s.PerIP = cmp.Or(s.PerIP, 30)
	return s
}

func (s MailSettings) validate() error {
	return errors.Join(
		s.server().Validate(),
		configs.OneOf("mail.verify", s.Verify, verifyOptional, verifySend, verifyRequire),
		configs.Between("mail.reset_ttl", s.ResetTTL, time.Minute, 24*time.Hour),
		configs.Between("mail.verify_ttl", s.VerifyTTL, time.Minute, 7*24*time.Hour),
		validateURL("mail.url", s.URL, "?#"), validateURL("mail.reset_page", s.ResetPage, ""), validateURL("mail.verify_page", s.VerifyPage, ""),
		configs.Between("mail.per_ip", s.PerIP, 1, 100_000),
		validateURL("mail.sign_in_page", s.SignInPage, ""), s.validateLinkURLs(),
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

func (s MailSettings) validateLinkURLs() error {
	if s.SMTP != "" && !s.hasLinkURLs() {
		return configs.Invalid("mail.smtp", "needs an address for links: set user.mail.url, such as https://shop.example.com")
	}
	return nil
}

// server returns the settings that describe the mail server.
func (s MailSettings) server() mailer.Settings {
	return mailer.Settings{
		Addr: s.SMTP, TLS: s.TLS, Username: s.Username, Password: s.Password, From: s.From, Helo: s.Helo, Timeout: s.Timeout, InUserSection: true,
	}
}

// hasLinkURLs reports whether the settings give a URL for both the password reset page and the address verification page.
func (s MailSettings) hasLinkURLs() bool {
	return s.URL != "" || s.ResetPage != "" && s.VerifyPage != ""
}

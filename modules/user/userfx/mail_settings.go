package userfx

import (
	"cmp"
	"errors"
	"net"
	"net/mail"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"holon/configs"
	"holon/modules/user/internal/mailer"
)

// MailSettings is the section `user.mail` of the configuration.
type MailSettings struct {
	SMTP       string        `yaml:"smtp" help:"SMTP server, as host:port; if empty, a node on loopback writes mails into its data dir, and any other node sends none"`
	TLS        string        `yaml:"tls" help:"encryption of the SMTP connection; starttls, implicit, none or auto; auto means implicit for port 465, none for a server on loopback, and starttls otherwise"`
	Username   string        `yaml:"username" help:"user name at the SMTP server; empty means no authentication"`
	Password   string        `yaml:"password" secret:"optional" help:"password at the SMTP server"`
	From       string        `yaml:"from" help:"sender of mails, such as Shop <shop@example.com>"`
	URL        string        `yaml:"url" help:"public address of the gateway, such as https://shop.example.com; links in mails begin with it"`
	ResetPage  string        `yaml:"reset_page" help:"URL of your own page for password reset links; empty means the built-in page below url"`
	VerifyPage string        `yaml:"verify_page" help:"URL of your own page for verification links; empty means the built-in page below url"`
	Verify     string        `yaml:"verify" help:"how email addresses are verified; optional sends a link on request, send also sends one to each new address and changes an address only when its link is used, and require also refuses sign-in until the link is used"`
	ResetTTL   time.Duration `yaml:"reset_ttl" help:"how long a password reset link is valid; 1m to 24h"`
	VerifyTTL  time.Duration `yaml:"verify_ttl" help:"how long a verification link is valid; 1m to 168h"`
	SignInPage string        `yaml:"sign_in_page" help:"URL of your sign-in page, to which the built-in pages for links lead on; empty means the root of the site"`
	Helo       string        `yaml:"helo" help:"name that holon gives the SMTP server after EHLO; empty means this machine's full host name, or else its IP address"`
	Timeout    time.Duration `yaml:"timeout" help:"time limit for one attempt to send a mail; 10s to 10m"`
	PerIP      int           `yaml:"per_ip" help:"number of mails with a link that one IP address may cause at once, and then in each hour; 1 to 100000"`
}

// These are the allowed values of MailSettings.Verify, and the default value of MailSettings.TLS.
const (
	verifyOptional = "optional"
	verifySend     = "send"
	verifyRequire  = "require"
	autoTLS        = "auto"
)

// withDefaults returns the settings with defaults in place of zero values.
func (s MailSettings) withDefaults() MailSettings {
	s.TLS, s.Verify = cmp.Or(s.TLS, autoTLS), cmp.Or(s.Verify, verifyOptional)
	s.ResetTTL, s.VerifyTTL = cmp.Or(s.ResetTTL, 10*time.Minute), cmp.Or(s.VerifyTTL, 24*time.Hour)
	s.Timeout, s.PerIP = cmp.Or(s.Timeout, 2*time.Minute), cmp.Or(s.PerIP, 30)
	return s
}

func (s MailSettings) validate() error {
	return errors.Join(
		configs.OneOf("mail.tls", s.TLS, autoTLS, string(mailer.StartTLS), string(mailer.Implicit), string(mailer.None)),
		configs.OneOf("mail.verify", s.Verify, verifyOptional, verifySend, verifyRequire),
		configs.Between("mail.reset_ttl", s.ResetTTL, time.Minute, 24*time.Hour),
		configs.Between("mail.verify_ttl", s.VerifyTTL, time.Minute, 7*24*time.Hour),
		validateURL("mail.url", s.URL, "?#"), validateURL("mail.reset_page", s.ResetPage, ""), validateURL("mail.verify_page", s.VerifyPage, ""),
		configs.Between("mail.timeout", s.Timeout, 10*time.Second, 10*time.Minute), configs.Between("mail.per_ip", s.PerIP, 1, 100_000),
		validateURL("mail.sign_in_page", s.SignInPage, ""), s.validateFrom(), s.validateServer(),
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

func (s MailSettings) validateFrom() error {
	if _, err := s.fromAddress(); err != nil {
		return configs.Invalid("mail.from", "must be an email address such as shop@example.com or Shop <shop@example.com>, not %q", s.From)
	}
	return nil
}

func (s MailSettings) validateServer() error {
	if s.SMTP == "" {
		return nil
	}
	host, port, err := net.SplitHostPort(s.SMTP)
	switch {
	case err != nil || host == "" || port == "0" || configs.Address("", s.SMTP) != nil:
		return configs.Invalid("mail.smtp", "must be host:port, such as smtp.example.com:587")
	case strings.ContainsFunc(s.Helo, func(r rune) bool { return r <= ' ' || r > '~' }):
		return configs.Invalid("mail.helo", "must be a host name in ASCII, such as shop.example.com, not %q", s.Helo)
	case s.From == "":
		return configs.Invalid("mail.smtp", "needs a sender: set user.mail.from, such as shop@example.com")
	case !s.hasLinkURLs():
		return configs.Invalid("mail.smtp", "needs an address for links: set user.mail.url, such as https://shop.example.com")
	case (s.Username == "") != (s.Password == ""):
		return configs.Invalid("mail.smtp", "needs both user.mail.username and user.mail.password, or neither")
	case s.Password != "" && s.tlsMode() == mailer.None && !isLoopback(host):
		return configs.Invalid("mail.tls", "must not be none with a password, which would cross the network unencrypted: use starttls or implicit")
	}
	return nil
}

// fromAddress returns the From address of mails. If none is configured, it returns a default that is meant only for development, where
// mails are written into files.
func (s MailSettings) fromAddress() (*mail.Address, error) {
	if s.From == "" {
		return &mail.Address{Address: "no-reply@localhost"}, nil
	}
	return mail.ParseAddress(s.From)
}

// hasLinkURLs reports whether the settings give a URL for both the password reset page and the address verification page.
func (s MailSettings) hasLinkURLs() bool {
	return s.URL != "" || s.ResetPage != "" && s.VerifyPage != ""
}

func (s MailSettings) tlsMode() mailer.TLSMode {
	switch host, port, _ := net.SplitHostPort(s.SMTP); {
	case s.TLS != autoTLS:
		return mailer.TLSMode(s.TLS)
	case port == "465":
		return mailer.Implicit
	case isLoopback(host):
		return mailer.None
	default:
		return mailer.StartTLS
	}
}

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.IsLoopback()
}

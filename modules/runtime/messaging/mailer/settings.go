package mailer

import (
	"errors"
	"net"
	netmail "net/mail"
	"net/netip"
	"strings"
	"time"

	"holon/configs"
)

// SettingsKey is the name of the section of the configuration that [Settings] describes. The name "mail" would clash with the settings of
// the many programs that have a module of that name.
const SettingsKey = "smtp"

// Settings describe the mail server of all modules.
type Settings struct {
	Addr     string        `yaml:"addr" like:"host,server" help:"SMTP server for the mails of all modules, as host:port; if empty, mails wait, and holon dev writes them into the data dir"`
	TLS      string        `yaml:"tls" help:"encryption of the SMTP connection; starttls, implicit, none or auto; auto means implicit for port 465, none for a server on loopback, and starttls otherwise"`
	Username string        `yaml:"username" like:"user" help:"user name at the SMTP server; empty means no authentication"`
	Password string        `yaml:"password" secret:"optional" help:"password at the SMTP server"`
	From     string        `yaml:"from" like:"sender" help:"sender of mails, such as Shop <shop@example.com>"`
	Helo     string        `yaml:"helo" help:"name that holon gives the SMTP server after EHLO; empty means this machine's full host name, or else its IP address"`
	Timeout  time.Duration `yaml:"timeout" help:"time limit for one attempt to send a mail; 10s to 10m"`

	// InUserSection is true if the values come from the section user.mail. Errors then name the keys of that section.
	InUserSection bool `yaml:"-"`
}

// These are the values of Settings.TLS. With startTLS and implicitTLS, the client verifies the server's certificate before it sends any
// mail or password.
const (
	autoTLS     = "auto"
	startTLS    = "starttls"
	implicitTLS = "implicit"
	noTLS       = "none"
)

// DefaultSettings returns settings without a server.
func DefaultSettings() Settings { return Settings{TLS: autoTLS, Timeout: 2 * time.Minute} }

// Or returns the settings that apply, if the configuration also has the older ones in user.mail. The two are never mixed, so that one
// server's password is not sent to another.
func (s Settings) Or(older Settings) Settings {
	if s.Addr == "" && (older.Addr != "" || s.From == "") {
		return older
	}
	return s
}

// Key returns the full key of a setting, given its name in the section smtp.
func (s Settings) Key(name string) string {
	switch {
	case !s.InUserSection:
		return SettingsKey + "." + name
	case name == "addr":
		return "user.mail.smtp"
	default:
		return "user.mail." + name
	}
}

// keyInSection returns the key without its first part, as configs.Invalid needs it.
func (s Settings) keyInSection(name string) string {
	_, key, _ := strings.Cut(s.Key(name), ".")
	return key
}

// Validate returns an error for each setting that is out of range or inconsistent.
func (s Settings) Validate() error {
	return errors.Join(
		configs.OneOf(s.keyInSection("tls"), s.TLS, autoTLS, startTLS, implicitTLS, noTLS),
		configs.Between(s.keyInSection("timeout"), s.Timeout, 10*time.Second, 10*time.Minute),
		s.validateFrom(),
		s.validateServer(),
	)
}

func (s Settings) validateFrom() error {
	if _, err := netmail.ParseAddress(s.From); err != nil && s.From != "" {
		return configs.Invalid(s.keyInSection("from"), "must be an email address such as shop@example.com or Shop <shop@example.com>, not %q", s.From)
	}
	return nil
}

func (s Settings) validateServer() error {
	if s.Addr == "" {
		return nil
	}
	addrKey := s.keyInSection("addr")
	host, port, err := net.SplitHostPort(s.Addr)
	hasHostAndPort := err == nil && host != "" && port != "0"
	switch {
	case !hasHostAndPort || configs.Address("", s.Addr) != nil:
		return configs.Invalid(addrKey, "must be host:port, such as smtp.example.com:587")
	case strings.ContainsFunc(s.Helo, func(r rune) bool { return r <= ' ' || r > '~' }):
		return configs.Invalid(s.keyInSection("helo"), "must be a host name in ASCII, such as shop.example.com, not %q", s.Helo)
	case s.From == "":
		return configs.Invalid(addrKey, "needs a sender: set %s, such as shop@example.com", s.Key("from"))
	case (s.Username == "") != (s.Password == ""):
		return configs.Invalid(addrKey, "needs both %s and %s, or neither", s.Key("username"), s.Key("password"))
	case s.Password != "" && s.tlsMode() == noTLS && !IsLoopback(host):
		return configs.Invalid(s.keyInSection("tls"), "must not be none with a password, which would cross the network unencrypted: use starttls or implicit")
	}
	return nil
}

// tlsMode returns s.TLS, with "auto" replaced by the mode that suits the server's address.
func (s Settings) tlsMode() string {
	switch host, port, _ := net.SplitHostPort(s.Addr); {
	case s.TLS != autoTLS:
		return s.TLS
	case port == "465":
		return implicitTLS
	case IsLoopback(host):
		return noTLS
	default:
		return startTLS
	}
}

// IsLoopback reports whether host is localhost or a loopback address.
func IsLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.IsLoopback()
}

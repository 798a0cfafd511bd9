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

// Settings describe the mail server of all modules.
type Settings struct {
	Addr     string        `yaml:"addr" like:"host,server" help:"SMTP server for the mails of all modules, as host:port; if empty, mails wait, and holon dev writes them into the data dir"`
	TLS      string        `yaml:"tls" help:"encryption of the SMTP connection; starttls, implicit, none or auto; auto means implicit for port 465, none for a server on loopback, and starttls otherwise"`
	Username string        `yaml:"username" like:"user" help:"user name at the SMTP server; empty means no authentication"`
	Password string        `yaml:"password" secret:"optional" help:"password at the SMTP server"`
	From     string        `yaml:"from" like:"sender" help:"sender of mails, such as Shop <shop@example.com>"`
	Helo     string        `yaml:"helo" help:"name that holon gives the SMTP server after EHLO; empty means this machine's full host name, or else its IP address"`
	Timeout  time.Duration `yaml:"timeout" help:"time limit for one attempt to send a mail; 10s to 10m"`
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

// Validate returns an error for each setting that is out of range or inconsistent.
func (s Settings) Validate() error {
	return errors.Join(
		configs.OneOf("tls", s.TLS, autoTLS, startTLS, implicitTLS, noTLS),
		configs.Between("timeout", s.Timeout, 10*time.Second, 10*time.Minute),
		s.validateFrom(),
		s.validateServer(),
	)
}

func (s Settings) validateFrom() error {
	if _, err := netmail.ParseAddress(s.From); err != nil && s.From != "" {
		return configs.Invalid("from", "must be an email address such as shop@example.com or Shop <shop@example.com>, not %q", s.From)
	}
	return nil
}

func (s Settings) validateServer() error {
	if s.Addr == "" {
		return nil
	}
	host, port, err := net.SplitHostPort(s.Addr)
	hasHostAndPort := err == nil && host != "" && port != "0"
	switch {
	case !hasHostAndPort || configs.Address("", s.Addr) != nil:
		return configs.Invalid("addr", "must be host:port, such as smtp.example.com:587")
	case strings.ContainsFunc(s.Helo, func(r rune) bool { return r <= ' ' || r > '~' }):
		return configs.Invalid("helo", "must be a host name in ASCII, such as shop.example.com, not %q", s.Helo)
	case s.From == "":
		return configs.Invalid("addr", "needs a sender: set smtp.from, such as shop@example.com")
	case (s.Username == "") != (s.Password == ""):
		return configs.Invalid("addr", "needs both smtp.username and smtp.password, or neither")
	case s.Password != "" && s.tlsMode() == noTLS && !IsLoopback(host):
		return configs.Invalid("tls", "must not be none with a password, which would cross the network unencrypted: use starttls or implicit")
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

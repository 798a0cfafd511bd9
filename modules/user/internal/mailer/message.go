// Package mailer has the user module's built-in implementations of user.Sender: [SMTP] delivers to a mail server, and [FolderSender]
// writes files. It is internal to the module.
package mailer

import (
	"crypto/rand"
	"fmt"
	"net/mail"
	"strings"
	"unicode/utf8"

	gomail "github.com/wneessen/go-mail"
	"golang.org/x/net/idna"

	"holon/modules/user"
)

// buildMessage converts a user.Mail to a message of the go-mail library. It parses the address, and the library encodes the subject,
// which prevents header injection.
func buildMessage(from *mail.Address, m user.Mail, encoding gomail.Encoding) (*gomail.Msg, error) {
	to, err := mail.ParseAddress(m.To)
	if err != nil {
		return nil, fmt.Errorf("%w: the recipient is not an email address", user.ErrUndeliverable)
	}
	if to, err = withASCIIDomain(*to); err != nil {
		return nil, fmt.Errorf("%w: the recipient's domain is not a valid international domain name", user.ErrUndeliverable)
	}
	if from, err = withASCIIDomain(*from); err != nil {
		return nil, fmt.Errorf("the sender's domain: %w", err)
	}
	msg := gomail.NewMsg(gomail.WithEncoding(encoding), gomail.WithNoDefaultUserAgent())
	msg.ToMailAddress(to)
	msg.FromMailAddress(from)
	msg.Subject(m.Subject)
	// The library's default message ID would reveal this machine's name.
	msg.SetMessageIDWithValue(rand.Text() + from.Address[strings.LastIndex(from.Address, "@"):])
	msg.SetGenHeader("Auto-Submitted", "auto-generated")
	msg.SetBodyString(gomail.TypeTextPlain, m.Text)
	if m.HTML != "" {
		msg.AddAlternativeString(gomail.TypeTextHTML, m.HTML)
	}
	return msg, nil
}

// withASCIIDomain converts an international domain to Punycode, which every server accepts.
func withASCIIDomain(a mail.Address) (*mail.Address, error) {
	at := strings.LastIndex(a.Address, "@") + 1
	if isASCII(a.Address[at:]) {
		return &a, nil
	}
	domain, err := idna.Lookup.ToASCII(a.Address[at:])
	return &mail.Address{Name: a.Name, Address: a.Address[:at] + domain}, err
}

func isASCII(s string) bool { return utf8.RuneCountInString(s) == len(s) }

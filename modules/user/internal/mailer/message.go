// Package mailer has the built-in senders of mail: one for an SMTP server, and one that writes files.
package mailer

import (
	"crypto/rand"
	"fmt"
	"net/mail"
	"strings"

	gomail "github.com/wneessen/go-mail"

	"holon/modules/user"
)

// buildMessage builds the message. The library parses the address and encodes the subject, so neither can add a header.
func buildMessage(from *mail.Address, m user.Mail, encoding gomail.Encoding) (*gomail.Msg, error) {
	msg := gomail.NewMsg(gomail.WithEncoding(encoding), gomail.WithNoDefaultUserAgent())
	if err := msg.To(m.To); err != nil {
		return nil, fmt.Errorf("%w: the recipient is not an email address", user.ErrUndeliverable)
	}
	msg.FromMailAddress(from)
	msg.Subject(m.Subject)
	// The library's own id would name this machine.
	msg.SetMessageIDWithValue(rand.Text() + from.Address[strings.LastIndex(from.Address, "@"):])
	msg.SetGenHeader("Auto-Submitted", "auto-generated")
	msg.SetBodyString(gomail.TypeTextPlain, m.Text)
	if m.HTML != "" {
		msg.AddAlternativeString(gomail.TypeTextHTML, m.HTML)
	}
	return msg, nil
}

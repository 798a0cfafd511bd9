// Package mailer has the user module's built-in implementations of user.Sender: [SMTP] delivers to a mail server, and [FolderSender]
// writes files. It is internal to the module.
package mailer

import (
	"crypto/rand"
	"fmt"
	"net/mail"
	"strings"

	gomail "github.com/wneessen/go-mail"

	"holon/modules/user"
)

// buildMessage converts a user.Mail to a message of the go-mail library. The library parses the address and encodes the subject, which
// prevents header injection.
func buildMessage(from *mail.Address, m user.Mail, encoding gomail.Encoding) (*gomail.Msg, error) {
	msg := gomail.NewMsg(gomail.WithEncoding(encoding), gomail.WithNoDefaultUserAgent())
	if err := msg.To(m.To); err != nil {
		return nil, fmt.Errorf("%w: the recipient is not an email address", user.ErrUndeliverable)
	}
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

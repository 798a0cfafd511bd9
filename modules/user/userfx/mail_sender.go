package userfx

import (
	"context"
	"log/slog"

	"holon/modules/mail"
	"holon/modules/runtime/messaging/mailer"
	"holon/modules/user"
)

// builtInSender passes the user module's mails to the client that all modules use.
type builtInSender struct {
	client mailer.Client
	log    *slog.Logger
}

// withoutServer returns a sender that writes files.
func (s builtInSender) withoutServer() builtInSender {
	s.client.Settings.Addr = ""
	return s
}

func (s builtInSender) Send(ctx context.Context, m user.Mail) error {
	return s.client.For(string(m.Kind), s.log).Send(ctx, mail.Message{To: []string{m.To}, Subject: m.Subject, Text: m.Text, HTML: m.HTML})
}

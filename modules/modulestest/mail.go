package modulestest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/internal/mailer"
	"holon/modules/mail"
)

// Mails returns the mails that the modules have sent so far, oldest first. If a job or a step sends them, call [Node.AwaitEvents] or
// [Node.Advance] first. The mails have passed the same checks as for a real server, and have the subject and the file names that it
// would get.
//
// The list includes the links that the user module sends. It lacks the mails that go to a mail server or to userfx.Options.Sender.
func (n *Node) Mails(t *testing.T) []mail.Message {
	t.Helper()
	return n.mailbox.Messages()
}

// AwaitMails is like [Node.Mails], but first waits until there are at least count mails. Use it for the mails of the user module, which
// has a queue of its own. It fails the test after 30 seconds.
func (n *Node) AwaitMails(t *testing.T, count int) []mail.Message {
	t.Helper()
	require.Eventually(t, func() bool { return len(n.mailbox.Messages()) >= count }, waitTimeout, pollInterval,
		"the modules have sent fewer than %d mails after %s. Pass modulestest.Log to see the node's log", count, waitTimeout)
	return n.Mails(t)
}

// WithdrawMail simulates an outage of the mail server: sending fails with status.Unavailable until [Node.ServeMail] is called.
func (n *Node) WithdrawMail() { n.mailbox.SetDown(true) }

// ServeMail ends the outage that [Node.WithdrawMail] has begun.
func (n *Node) ServeMail() { n.mailbox.SetDown(false) }

// MailServer sends the modules' mails to an SMTP server instead of [Node.Mails], like the settings smtp.addr and smtp.from.
func MailServer(addr, from string) Option {
	return func(c *config) {
		c.smtp = mailer.DefaultSettings()
		c.smtp.Addr = addr
		c.smtp.From = from
	}
}

package mailer

import (
	"errors"
	"slices"
	"sync"

	"holon/modules/mail"
)

// Mailbox records the mails of a test's nodes. Its zero value is ready, and it is safe for concurrent use.
type Mailbox struct {
	mu       sync.Mutex
	messages []mail.Message
	isDown   bool
}

// Messages returns the recorded mails, oldest first.
func (b *Mailbox) Messages() []mail.Message {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.messages)
}

// SetDown begins or ends a simulated outage of the mail server.
func (b *Mailbox) SetDown(isDown bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.isDown = isDown
}

// receive calls deliver and records m, except during an outage.
func (b *Mailbox) receive(m mail.Message, deliver func() error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.isDown {
		return unavailable(errors.New("the test has called WithdrawMail"))
	}
	if err := deliver(); err != nil {
		return err
	}
	b.messages = append(b.messages, deepCopy(m))
	return nil
}

// deepCopy is needed because a module may reuse its slices after Send.
func deepCopy(m mail.Message) mail.Message {
	m.To = slices.Clone(m.To)
	m.Cc = slices.Clone(m.Cc)
	m.Bcc = slices.Clone(m.Bcc)
	m.Attachments = slices.Clone(m.Attachments)
	for i, a := range m.Attachments {
		m.Attachments[i].Data = slices.Clone(a.Data)
	}
	return m
}

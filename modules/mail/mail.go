// Package mail lets any module send mail. It is for module authors, and docs/mail.md is the guide.
//
// A constructor takes a [Sender], which uses the node's settings smtp.*. The package has no queue: send from a job or from a step of a
// flow, which holon stores and retries. It does not receive mail.
package mail

import (
	"context"
	"strings"
	"unicode"

	"holon/transport/status"
)

// Sender sends mail. Any constructor of a module can take one. It is safe for concurrent use.
type Sender interface {
	// Send returns nil once the mail server has accepted the message for all recipients. If the server refuses one recipient, nobody gets
	// the message. Under holon dev and in tests, a node without a server writes a file into the folder mail of its data dir instead.
	//
	// Return the error from your job or step, which then does the right thing:
	//   - It waits after status.Unavailable, which means that the server is down, refuses for now, or blames the account.
	//   - It does not try again after [ErrUndeliverable].
	//   - It counts any other error as a failed attempt. After a refusal by the server, its retries take at least a day.
	//
	// Send fails inside a transaction, which may run twice or roll back. Its errors quote no recipient and no password.
	Send(ctx context.Context, m Message) error
}

// Message is one mail, whose sender is the setting smtp.from. Every field may hold text from users: no text can add a header.
type Message struct {
	// To, Cc and Bcc have one address in each element, such as "ada@example.com" or a result of [Address]. A message needs at least one
	// recipient. The recipients do not see the addresses in Bcc.
	To, Cc, Bcc []string
	// ReplyTo is the address for answers. Empty means the sender.
	ReplyTo string
	// Subject is one line. Line breaks and other control characters become spaces.
	Subject string
	// Text and HTML are two forms of the same content. Either may be empty. Build HTML with html/template, which escapes users' text.
	Text, HTML  string
	Attachments []Attachment
	// ID is optional, and identifies the message across attempts, as "invoice-17" does. Messages with the same ID, tenant, recipients and
	// subject get the same Message-ID header, by which some mailboxes hide a repeat. The recipients cannot read the ID.
	ID string
}

// Attachment is a file in a [Message].
type Attachment struct {
	// Name is the file's name. Slashes and control characters become underscores.
	Name string
	// ContentType is a media type such as "application/pdf". An empty or invalid type becomes application/octet-stream.
	ContentType string
	Data        []byte
}

// Address returns a recipient with a display name, such as "Ada Lovelace" <ada@example.com>. The name may be any text.
func Address(name, address string) string {
	name = strings.Map(func(r rune) rune {
		if r == '\\' || unicode.IsControl(r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(name, "\uFFFD"))
	// The address stays as it is, so that Send refuses an invalid one. Package net/mail would quote it into another address.
	return `"` + strings.ReplaceAll(name, `"`, `\"`) + `" <` + address + ">"
}

// ErrUndeliverable matches, by errors.Is, the error for a message that no retry can deliver: it has no recipient or an invalid address,
// or the server has refused a recipient for good. A job that returns the error is parked at once, and so is the run of a Final step.
// Any other step, or one with steps.ReturnError, returns the error to the flow's function.
var ErrUndeliverable error = status.New(status.Invalid, "mail_undeliverable", "the mail cannot be delivered")

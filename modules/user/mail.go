package user

import (
	"context"
	"time"
)

// MailKind is the reason for a mail.
type MailKind string

// The kinds of mail. Later releases may add more.
const (
	// MailReset carries a link that sets a new password.
	MailReset MailKind = "reset"
	// MailVerification carries a link that verifies the address.
	MailVerification MailKind = "verification"
	// MailPasswordChanged notifies the owner that the password was changed or reset.
	MailPasswordChanged MailKind = "password_changed"
	// MailEmailChanged notifies the account's former address that it was replaced.
	MailEmailChanged MailKind = "email_changed"
	// MailSignInChanged notifies the owner that a second factor or a provider was added or removed.
	MailSignInChanged MailKind = "sign_in_changed"
)

// Mail is one message to the owner of an account. Link, Text and HTML contain a secret: do not log or store them.
type Mail struct {
	Kind MailKind
	// To is the recipient's address.
	To string
	// UserID and Name come from the account. Anyone can sign up with another person's address, so do not trust Name.
	UserID, Name string
	// QueuedAt is the time of the request or the change that has caused the mail. A mail waits while the node cannot send it.
	QueuedAt time.Time
	// Link is the address to open, and ValidFor is how long it works. Both are zero in a mail without a link.
	Link     string
	ValidFor time.Duration
	// IsNewAddress is true for a verification mail whose link moves the account to the address To. Anyone can request such a mail to
	// any address, so its text should warn a recipient who has not asked for it.
	IsNewAddress bool
	// Subject and Text are the message. HTML is an optional second form of Text.
	Subject, Text, HTML string
}

// Sender delivers mail in place of the built-in SMTP client. A program supplies its own Sender in userfx.Options.Sender.
//
//holon:skip
type Sender interface {
	// Send delivers one mail, and returns nil once the mail service has accepted it. Send must return when ctx ends. After an error,
	// the module sends the mail again later, with a newly generated link. Wrap mail.ErrUndeliverable
	// to prevent that retry. The retries end after a day, but an error with the code status.Unavailable is retried without end.
	Send(ctx context.Context, m Mail) error
}

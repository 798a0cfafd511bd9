package user

import (
	"context"
	"time"
)

// Links resets passwords and verifies email addresses, by mailing single-use links to users. A link becomes invalid when it expires,
// or when a newer link for the same purpose is sent. A change of the account's password or address invalidates it too.
type Links interface {
	// RequestReset queues a mail with a reset link. The reply does not show whether the address has an account.
	// Errors: Invalid, Exhausted "too_many_mails", Unavailable "mail_not_set_up" or "mail_queue_full".
	RequestReset(ctx context.Context, r LinkRequest) (LinkReply, error)

	// ResetPassword uses up a reset link: it sets the password and ends all sessions. It marks the address verified, unless the
	// account has a second factor.
	// Errors: Invalid "invalid_link"; Invalid for a password that breaks a rule, which leaves the link usable.
	ResetPassword(ctx context.Context, r ResetPasswordRequest) (User, error)

	// RequestVerification queues a mail with a link that verifies an email address. No mail is sent if the address is verified
	// already. The reply and the errors are the same as for RequestReset.
	RequestVerification(ctx context.Context, r LinkRequest) (LinkReply, error)

	// VerifyEmail uses up a verification link and marks the address verified. A pending address becomes the account's address.
	// Errors: Invalid "invalid_link"; Conflict "email_taken" if another account has got the pending address in the meantime.
	VerifyEmail(ctx context.Context, r VerifyEmailRequest) (User, error)
}

// MailAdmin lets an operator send password reset links, mark email addresses verified and list undelivered mail.
type MailAdmin interface {
	// SendReset queues a mail with a password reset link. Unlike RequestReset, it is not rate limited. Errors: NotFound; Unavailable
	// "mail_not_set_up"; Conflict "email_not_confirmed" if the account's email address was set by someone else than its owner.
	//holon:callers=node
	SendReset(ctx context.Context, r AddressRequest) (User, error)

	// MarkVerified marks an email address verified without mailing a link. Password reset links may then be sent to the address.
	// Errors: NotFound.
	//holon:idempotent callers=node
	MarkVerified(ctx context.Context, r AddressRequest) (User, error)

	// ListMail returns the mails that wait to be sent, and the mails whose delivery was given up.
	//holon:idempotent callers=node
	ListMail(ctx context.Context, r ListMailRequest) (MailQueue, error)
}

// LinkChecker lets the page behind a mailed link find out whether the link still works, before the user types anything.
type LinkChecker interface {
	// CheckLink reports the state of a reset or verification link. It does not use the link up.
	//holon:idempotent
	CheckLink(ctx context.Context, r CheckLinkRequest) (CheckLinkReply, error)
}

// MailResender lets an operator retry mails whose delivery was given up.
type MailResender interface {
	// ResendMail queues the given-up mails again, with new links. Errors: Unavailable "mail_not_set_up".
	//holon:callers=node
	ResendMail(ctx context.Context, r ResendMailRequest) (ResendMailReply, error)
}

// LinkRequest requests a mail with a link that resets the password or verifies the address.
type LinkRequest struct {
	Email string `json:"email"`
	// Client is the client's IP address, or "" if it is not known. Requests are limited for each client.
	Client string `json:"client,omitempty"`
	// Host is the result of web.HostOf, or "". The link leads to that host, if it is one of the program's sites.
	Host string `json:"host,omitempty"`
}

// LinkReply confirms that the request was accepted.
type LinkReply struct{}

// ResetPasswordRequest sets a new password. Token is the value after "token=" in the link.
type ResetPasswordRequest struct {
	Token    string `json:"token"`
	Password string `json:"password"`
	// Client is the client's IP address, or "" if it is not known. After the reset, this client can sign in even if other clients have
	// locked the account with wrong passwords.
	Client string `json:"client,omitempty"`
}

// VerifyEmailRequest verifies an address. Token is the value after "token=" in the link.
type VerifyEmailRequest struct {
	Token string `json:"token"`
}

// CheckLinkRequest names a link. Token is the value after "token=" in the link.
type CheckLinkRequest struct {
	Token string `json:"token"`
}

// CheckLinkReply is the state of a link.
type CheckLinkReply struct {
	// Valid is true if the link can be used now. Verified is true for a verification link that has been used, until the link would
	// have expired.
	Valid    bool `json:"valid"`
	Verified bool `json:"verified"`
	// SignInPage is the setting user.mail.sign_in_page, which may be empty.
	SignInPage string `json:"sign_in_page,omitempty"`
}

// ResendMailRequest selects the given-up mails of the account with this email address, or of all accounts if Email is empty.
type ResendMailRequest struct {
	Email string `json:"email,omitempty"`
}

// ResendMailReply counts the mails that were queued again.
type ResendMailReply struct {
	Queued int64 `json:"queued"`
}

// AddressRequest names an account by its email address.
type AddressRequest struct {
	Email string `json:"email"`
}

// ListMailRequest is the empty request of ListMail.
type ListMailRequest struct{}

// MailQueue describes the undelivered mails. It counts all of them, and Items lists the newest 200, newest first.
type MailQueue struct {
	Waiting int64        `json:"waiting"`
	GivenUp int64        `json:"given_up"`
	Items   []QueuedMail `json:"items"`
}

// QueuedMail is a mail that was not delivered.
type QueuedMail struct {
	Kind     MailKind  `json:"kind"`
	To       string    `json:"to"`
	QueuedAt time.Time `json:"queued_at"`
	Attempts int64     `json:"attempts"`
	// NextAt is the time of the next attempt to send the mail. It is zero if the mail will not be retried.
	NextAt time.Time `json:"next_at,omitzero"`
	// Error is the reason why the last attempt failed.
	Error string `json:"error,omitempty"`
}

package mailer

import (
	"errors"
	"fmt"

	"holon/modules/mail"
	"holon/transport/events"
	"holon/transport/runtime/delivery/model"
	"holon/transport/status"
)

// The details of these errors are in their causes. The log shows a cause, but an HTTP client does not see it.

const setupHint = "set smtp.addr and smtp.from, such as smtp.example.com:587 and shop@example.com"

var (
	errInTransaction = status.Wrap(errors.New("a mail was sent inside a transaction, which may run twice or roll back: " +
		"publish an event there, and send the mail from its modules.Job, or send it from a step of a flow"))
	errNotSetUp = status.New(status.Unavailable, "mail_not_set_up", "this service is not set up to send mail").WithCause(errors.New(setupHint))
)

// undeliverable returns the error for a message that no retry can deliver. Its code makes a step fail, and its cause parks a job.
func undeliverable(cause error) error {
	return status.From(mail.ErrUndeliverable).WithCause(fmt.Errorf("%w; %w", cause, events.ErrPermanent))
}

// refused returns the error for a refusal that may or may not last. Jobs and steps then try again for a day.
func refused(cause error) error { return fmt.Errorf("%w; %w", cause, model.ErrRetrySlowly) }

// unavailable returns the error for a fault of the server or the account. Jobs and steps then wait, and count no failed attempt.
func unavailable(cause error) error {
	return status.New(status.Unavailable, "mail_server_unavailable", "the mail server takes no mail now").WithCause(cause)
}

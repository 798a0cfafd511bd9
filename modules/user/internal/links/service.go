package links

import (
	"context"
	"database/sql"
	"errors"
	"strconv"
	"time"

	"golang.org/x/time/rate"

	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/links/db"
	"holon/transport/status"
)

// maxListedMails limits the mails that ListMail returns.
const maxListedMails = 200

// Service resets passwords and verifies email addresses by means of links that are sent by mail. It implements user.Links and
// user.MailAdmin.
type Service struct {
	queue       *Queue
	accounts    *core.AddressVerifier
	passwords   *core.Passwords
	noSenderLog rate.Sometimes
}

// NewService returns a Service. The queue and the accounts must be in the same database.
func NewService(q *Queue, accounts *core.AddressVerifier, passwords *core.Passwords) *Service {
	return &Service{queue: q, accounts: accounts, passwords: passwords, noSenderLog: rate.Sometimes{Interval: time.Minute}}
}

// RequestReset queues a mail with a password reset link.
func (s *Service) RequestReset(ctx context.Context, r user.LinkRequest) (user.LinkReply, error) {
	return user.LinkReply{}, s.enqueueLinkMail(ctx, user.MailReset, r)
}

// RequestVerification queues a mail with a link that verifies the email address.
func (s *Service) RequestVerification(ctx context.Context, r user.LinkRequest) (user.LinkReply, error) {
	return user.LinkReply{}, s.enqueueLinkMail(ctx, user.MailVerification, r)
}

// enqueueLinkMail queues a mail with a password reset or verification link. It must not look up the account, because the reply or its
// timing would then reveal whether the account exists.
func (s *Service) enqueueLinkMail(ctx context.Context, kind user.MailKind, r user.LinkRequest) error {
	if err := core.ValidateEmail(r.Email); err != nil {
		return err
	}
	if err := s.requireMailWorker(ctx); err != nil {
		return err
	}
	switch state, err := s.queue.readQueueCounts(ctx); {
	case err != nil:
		return err
	case state.Waiting >= maxQueueLength:
		return status.New(status.Unavailable, "mail_queue_full", "%d mails wait to be sent", maxQueueLength).With(status.DetailRetryAfter, "60")
	}
	var wait time.Duration
	err := s.queue.queries.Write(ctx, func(ctx context.Context, _ *db.Queries) (err error) {
		wait, err = s.queue.enqueueMail(ctx, kind, "", r.Email, append(perClientMailLimits(r.Client), linkRequestLimit(kind, r.Email))...)
		return err
	})
	if err != nil || wait == 0 {
		return err
	}
	s.queue.metrics.countMail(kind, outcomeLimited)
	return status.New(status.Exhausted, "too_many_mails", "too many mails were requested for this address or by this client").
		With(status.DetailRetryAfter, strconv.Itoa(int((wait+time.Second-1)/time.Second))).
		With(status.DetailHint, "use the link in the latest mail, or ask again later")
}

// requireMailWorker fails if this node cannot send mail.
func (s *Service) requireMailWorker(ctx context.Context) error {
	if s.queue.hasWorker.Load() {
		return nil
	}
	s.noSenderLog.Do(func() {
		s.queue.log.WarnContext(ctx, "a link was requested, but this node cannot send mail", "hint", SetupHint)
	})
	return status.New(status.Unavailable, "mail_not_set_up", "this service is not set up to send mail").With(status.DetailHint, SetupHint)
}

// SetupHint is the advice for the operator of a node that cannot send mail.
const SetupHint = "set user.mail.smtp, user.mail.from and user.mail.url on the nodes that run user"

// ResetPassword sets a new password for a user who has opened the link in a reset mail. The link then stops working.
func (s *Service) ResetPassword(ctx context.Context, r user.ResetPasswordRequest) (user.User, error) {
	// Check the link before hashing the password, so that an invalid link wastes no CPU time. Both happen before the transaction,
	// because hashing is slow.
	var link db.LinkRow
	err := s.queue.queries.Read(ctx, func(ctx context.Context, q *db.Queries) (err error) {
		link, err = s.findLink(ctx, q, user.MailReset, r.Token)
		return err
	})
	if err != nil {
		return user.User{}, err
	}
	hash, err := s.passwords.HashNewPassword(ctx, link.AccountID, r.Password)
	if err != nil {
		return user.User{}, err
	}
	u, err := s.redeemLink(ctx, user.MailReset, r.Token, func(ctx context.Context, a core.Account) (user.User, error) {
		return s.accounts.ResetPassword(ctx, a, hash)
	})
	if err == nil {
		s.passwords.ResetWrongPasswordLimit(ctx, u.Email, r.Client)
	}
	return u, err
}

// VerifyEmail marks an email address verified for a user who has opened the link in a verification mail. The link then stops working.
func (s *Service) VerifyEmail(ctx context.Context, r user.VerifyEmailRequest) (user.User, error) {
	return s.redeemLink(ctx, user.MailVerification, r.Token, s.accounts.MarkVerified)
}

// redeemLink consumes a mailed single-use link, and applies change to the link's account. Both happen in one transaction, so only one
// of several requests with the same link succeeds.
func (s *Service) redeemLink(ctx context.Context, kind user.MailKind, token string, change func(context.Context, core.Account) (user.User, error)) (user.User, error) {
	return s.runAccountTx(ctx, func(ctx context.Context, q *db.Queries) (user.User, error) {
		link, err := s.findLink(ctx, q, kind, token)
		if err != nil {
			return user.User{}, err
		}
		// Check that the link still matches the account. A node of an earlier release may have changed or deleted the account without
		// removing its links.
		a, err := s.accounts.ByID(ctx, link.AccountID)
		if errors.Is(err, core.ErrNotFound) || err == nil && !core.IsSameMailbox(a.Email, link.Address) {
			err = errInvalidLink
		}
		if err != nil {
			return user.User{}, err
		}
		if err := q.RemoveLink(ctx, sha256Digest(token)); err != nil {
			return user.User{}, err
		}
		return change(ctx, a)
	})
}

func (s *Service) findLink(ctx context.Context, q *db.Queries, kind user.MailKind, token string) (db.LinkRow, error) {
	link, err := q.Link(ctx, db.LinkParams{Digest: sha256Digest(token), Kind: string(kind), ExpiresAt: s.queue.now().UnixMicro()})
	if errors.Is(err, sql.ErrNoRows) {
		err = errInvalidLink
	}
	return link, err
}

var errInvalidLink = status.New(status.Invalid, "invalid_link", "the link is unknown, has expired, was used or was replaced by a newer one").
	With(status.DetailHint, "ask for a new link")

// SendReset queues a mail with a reset link at an operator's request. Unlike RequestReset, it reports why no link can be sent.
func (s *Service) SendReset(ctx context.Context, r user.AddressRequest) (user.User, error) {
	if err := s.requireMailWorker(ctx); err != nil {
		return user.User{}, err
	}
	return s.runAccountTx(ctx, func(ctx context.Context, _ *db.Queries) (user.User, error) {
		a, err := s.accounts.ByEmail(ctx, r.Email)
		if err != nil {
			return user.User{}, err
		}
		if a.EmailUnconfirmed {
			return user.User{}, status.New(status.Conflict, "email_not_confirmed", "this address was set without the account's password, so it may not be the owner's").
				With(status.DetailHint, "if you know that it is, run holon user verify EMAIL first")
		}
		_, err = s.queue.enqueueMail(ctx, user.MailReset, a.ID, a.Email)
		return a.Profile(), err
	})
}

// MarkVerified marks an email address verified without a link, and allows reset links to it. An operator calls it after checking that
// the address belongs to the account's owner.
func (s *Service) MarkVerified(ctx context.Context, r user.AddressRequest) (user.User, error) {
	return s.runAccountTx(ctx, func(ctx context.Context, _ *db.Queries) (user.User, error) {
		a, err := s.accounts.ByEmail(ctx, r.Email)
		if err != nil {
			return user.User{}, err
		}
		a.EmailUnconfirmed = false
		return s.accounts.MarkVerified(ctx, a)
	})
}

// runAccountTx runs fn in a transaction and returns fn's account. It converts storage errors to the errors that the module's contract
// lists.
func (s *Service) runAccountTx(ctx context.Context, fn func(context.Context, *db.Queries) (user.User, error)) (u user.User, err error) {
	err = s.queue.queries.Write(ctx, func(ctx context.Context, q *db.Queries) (err error) {
		u, err = fn(ctx, q)
		return err
	})
	if err != nil {
		return user.User{}, core.ToStatusError(err)
	}
	return u, nil
}

// ListMail returns the queue's counts and its newest mails.
func (s *Service) ListMail(ctx context.Context, _ user.ListMailRequest) (user.MailQueue, error) {
	state, err := s.queue.readQueueCounts(ctx)
	if err != nil {
		return user.MailQueue{}, err
	}
	var rows []db.MailQueue
	err = s.queue.queries.Read(ctx, func(ctx context.Context, q *db.Queries) (err error) {
		rows, err = q.NewestMails(ctx, maxListedMails)
		return err
	})
	list := user.MailQueue{Waiting: state.Waiting, GivenUp: state.GivenUp, Items: make([]user.QueuedMail, len(rows))}
	for i, row := range rows {
		list.Items[i] = user.QueuedMail{
			Kind: user.MailKind(row.Kind), To: row.Address, QueuedAt: time.UnixMicro(row.QueuedAt).UTC(), Attempts: row.Attempts, Error: row.Failure,
		}
		if !row.GivenUp {
			list.Items[i].NextAt = time.UnixMicro(row.DueAt).UTC()
		}
	}
	return list, err
}

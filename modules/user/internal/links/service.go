package links

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"golang.org/x/time/rate"

	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/links/db"
	"holon/transport/status"
)

// maxListedMails limits the mails that ListMail returns.
const maxListedMails = 200

// Service resets passwords and verifies email addresses by means of links that are sent by mail. It implements user.Links,
// user.LinkChecker, user.MailAdmin and user.MailResender.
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
	limits := append(perClientMailLimits(r.Client, s.queue.settings.MailsPerIP), linkRequestLimit(kind, r.Email))
	return s.queue.queries.Write(ctx, func(ctx context.Context, _ *db.Queries) error {
		return s.queue.enqueueMail(ctx, newMail{kind: kind, address: r.Email, host: r.Host}, limits...)
	})
}

// requireMailWorker fails if this node cannot send mail.
func (s *Service) requireMailWorker(ctx context.Context) error {
	if s.queue.CanSend() {
		return nil
	}
	s.noSenderLog.Do(func() {
		s.queue.log.WarnContext(ctx, "a link was requested, but this node cannot send mail", "hint", SetupHint)
	})
	return status.New(status.Unavailable, "mail_not_set_up", "this service is not set up to send mail").With(status.DetailHint, SetupHint)
}

// SetupHint is the advice for the operator of a node that cannot send mail.
const SetupHint = "set smtp.addr, smtp.from and user.url on the nodes that run user"

// ResetPassword sets a new password for a user who has opened the link in a reset mail. The link then stops working.
func (s *Service) ResetPassword(ctx context.Context, r user.ResetPasswordRequest) (user.User, error) {
	// Check the link before hashing the password, so that an invalid link wastes no CPU time. Both happen before the transaction,
	// because hashing is slow.
	link, err := s.peekLink(ctx, r.Token)
	if err != nil || link.kind() != user.MailReset {
		return user.User{}, cmp.Or(err, error(errInvalidLink))
	}
	hash, err := s.passwords.HashNewPassword(ctx, link.AccountID, r.Password)
	if err != nil {
		return user.User{}, err
	}
	u, err := s.runAccountTx(ctx, func(ctx context.Context, q *db.Queries) (user.User, error) {
		_, a, err := s.readLinkAndAccount(ctx, q, user.MailReset, r.Token)
		if err != nil {
			return user.User{}, err
		}
		return s.accounts.ResetPassword(ctx, a, hash) // the new password removes all links of the account
	})
	if err == nil {
		s.passwords.ResetWrongPasswordLimit(ctx, u.Email, r.Client)
	}
	return u, err
}

// VerifyEmail marks an email address verified for a user who has opened the link in a verification mail. A pending address also becomes
// the account's address. The link then stops working.
func (s *Service) VerifyEmail(ctx context.Context, r user.VerifyEmailRequest) (user.User, error) {
	return s.runAccountTx(ctx, func(ctx context.Context, q *db.Queries) (user.User, error) {
		link, a, err := s.readLinkAndAccount(ctx, q, user.MailVerification, r.Token)
		if err != nil {
			return user.User{}, err
		}
		verify := s.accounts.MarkVerified
		if link.Address == a.Pending.Email {
			verify = s.accounts.ApplyPendingEmail
		}
		u, err := verify(ctx, a)
		if err != nil {
			return user.User{}, err
		}
		return u, link.replaceLinks(ctx, q, math.MaxInt64, kindUsedVerification)
	})
}

// readLinkAndAccount returns a link of the given kind and its account, or errInvalidLink. Use the link in the same transaction, so that
// only one of several requests with the same link succeeds.
func (s *Service) readLinkAndAccount(ctx context.Context, q *db.Queries, kind user.MailKind, token string) (link, core.Account, error) {
	link, err := findLink(ctx, q, token, s.queue.now())
	if err != nil || link.kind() != kind {
		return link, core.Account{}, cmp.Or(err, error(errInvalidLink))
	}
	// Check that the link still matches the account. The user may have cancelled a pending address, and a node of an earlier release may
	// have changed or deleted the account without removing its links.
	a, err := s.accounts.ByID(ctx, link.AccountID)
	if errors.Is(err, core.ErrNotFound) || err == nil && !mayReceiveLink(a, kind, link.Address) {
		err = errInvalidLink
	}
	return link, a, err
}

// mayReceiveLink reports whether an account's link of this kind may go to the address. A pending address gets only verification links.
func mayReceiveLink(a core.Account, kind user.MailKind, address string) bool {
	return core.IsSameMailbox(address, a.Email) || kind == user.MailVerification && address == a.Pending.Email
}

// CheckLink reports the state of a link without using it up.
func (s *Service) CheckLink(ctx context.Context, r user.CheckLinkRequest) (user.CheckLinkReply, error) {
	reply := user.CheckLinkReply{SignInPage: s.queue.settings.SignInPage}
	link, err := s.peekLink(ctx, r.Token)
	var a core.Account
	if err == nil {
		a, err = s.accounts.Peek(ctx, link.AccountID)
	}
	switch {
	case errors.Is(err, errInvalidLink) || errors.Is(err, core.ErrNotFound):
		return reply, nil
	case err == nil && mayReceiveLink(a, link.kind(), link.Address):
		reply.Valid, reply.Verified = link.kind() != kindUsedVerification, link.kind() == kindUsedVerification
	}
	return reply, err
}

// peekLink reads a link outside of a transaction.
func (s *Service) peekLink(ctx context.Context, token string) (l link, err error) {
	err = s.queue.queries.Read(ctx, func(ctx context.Context, q *db.Queries) (err error) {
		l, err = findLink(ctx, q, token, s.queue.now())
		return err
	})
	return l, err
}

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
			return user.User{}, status.New(status.Conflict, "email_not_confirmed", "the account's owner has not confirmed this address").
				With(status.DetailHint, "if you know that it is, run holon user verify EMAIL first")
		}
		return a.Profile(), s.queue.enqueueMail(ctx, newMail{kind: user.MailReset, accountID: a.ID, address: a.Email})
	})
}

// ResendMail queues the given-up mails of one account or of all accounts again. The worker drops those that no longer apply.
func (s *Service) ResendMail(ctx context.Context, r user.ResendMailRequest) (reply user.ResendMailReply, err error) {
	if err := s.requireMailWorker(ctx); err != nil {
		return reply, err
	}
	err = s.queue.queries.Write(ctx, func(ctx context.Context, q *db.Queries) (err error) {
		var a core.Account
		if r.Email != "" {
			if a, err = s.accounts.ByEmail(ctx, r.Email); err != nil {
				return err
			}
		}
		reply.Queued, err = q.RequeueMails(ctx, db.RequeueMailsParams{Now: s.queue.now().UnixMicro(), AccountID: a.ID})
		return err
	})
	s.queue.added.Send()
	return reply, core.ToStatusError(err)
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
			list.Items[i].NextAt = time.UnixMicro(row.DueAt - row.DueOffset).UTC()
		}
	}
	return list, err
}

package links

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"holon/modules/mail"
	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/links/db"
	"holon/transport/contract"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/wake"
)

const (
	// claimMargin is how much longer than Settings.SendTimeout a mail stays reserved, so that no other replica sends it in the meantime.
	claimMargin = 30 * time.Second
	// recordTimeout is the timeout for storing the result of an attempt to send a mail. Stopping the worker does not cancel that
	// write.
	recordTimeout = 5 * time.Second
	// maxAttempts is the number of failed attempts after which a mail is given up. With retryBackoff, they take model.SlowRetryPeriod. The
	// mail then stays in the table for givenUpRetention.
	maxAttempts      = 152
	givenUpRetention = 7 * 24 * time.Hour
	// pollInterval is how often an idle worker checks the queue for mails that another replica has queued but not sent.
	pollInterval = 30 * time.Second
	// cleanupInterval is how often a busy worker deletes expired links and expired rate limit entries.
	cleanupInterval = time.Minute
	// claimBatch is how many mails the worker reads from the queue in one transaction, while it searches for a mail to send. The same
	// transaction drops the mails that it passes over, such as those whose address has no account.
	claimBatch = 200
	// maxErrorLength is how many characters of an error are stored and logged.
	maxErrorLength = 500
)

// retryBackoff is the delay after a failed attempt.
var retryBackoff = wake.Backoff{Min: 5 * time.Second, Max: 10 * time.Minute}

// errUnconfirmedAddress ends a reset mail as given up instead of dropping it unseen, because its owner needs an operator.
var errUnconfirmedAddress = fmt.Errorf("%w: the account's owner has not confirmed the address; if it is theirs, "+
	"run holon user verify EMAIL and holon user resend EMAIL", mail.ErrUndeliverable)

// Worker sends the queued mails, one at a time. Each replica of the module runs one Worker.
type Worker struct {
	queue       *Queue
	accounts    *core.AddressVerifier
	texts       MailComposer
	sender      user.Sender
	lastCleanup time.Time
}

// NewWorker returns a worker that does nothing until Start.
func NewWorker(q *Queue, accounts *core.AddressVerifier, texts MailComposer, sender user.Sender) *Worker {
	return &Worker{queue: q, accounts: accounts, texts: texts, sender: sender}
}

// Start sends mails in the background. The returned function cancels a running attempt and waits until the worker has ended.
func (w *Worker) Start() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { w.run(ctx) })
	w.queue.hasWorker.Store(true)
	return func() {
		cancel()
		running.Wait()
	}
}

func (w *Worker) run(ctx context.Context) {
	for ctx.Err() == nil {
		added := w.queue.added.Next()
		wait, err := w.sendNextMail(ctx)
		if err != nil && ctx.Err() == nil {
			w.queue.log.WarnContext(ctx, "the mail queue cannot be read or written", "err", err, "retry_in", pollInterval.String())
			wait = pollInterval
		}
		select {
		case <-ctx.Done():
		case <-added:
		case <-time.After(wait):
		}
	}
}

// sendNextMail tries to send at most one mail, and returns how long the worker may sleep. It writes to the database only if a row is
// due.
func (w *Worker) sendNextMail(ctx context.Context) (wait time.Duration, err error) {
	state, err := w.queue.readQueueCounts(ctx)
	if err != nil || state.Waiting+state.GivenUp == 0 {
		return pollInterval, err
	}
	if wait := time.UnixMicro(state.DueAt).Sub(w.queue.now()); wait > 0 {
		return min(wait, pollInterval), nil
	}
	if err := w.removeExpired(ctx); err != nil {
		return 0, err
	}
	a, err := w.claimNextMail(ctx)
	if err != nil || a == nil {
		return 0, err
	}
	return 0, w.recordResult(ctx, a, w.send(ctx, a))
}

// removeExpired deletes expired password reset and verification links, and expired rate limit entries. It runs at most once per
// cleanupInterval.
func (w *Worker) removeExpired(ctx context.Context) error {
	now := w.queue.now()
	if now.Sub(w.lastCleanup) < cleanupInterval {
		return nil
	}
	w.lastCleanup = now
	return w.queue.queries.Write(ctx, func(ctx context.Context, q *db.Queries) error {
		if err := q.RemoveExpiredLinks(ctx, now.UnixMicro()); err != nil {
			return err
		}
		return q.RemoveExpiredLimits(ctx, now.UnixMicro())
	})
}

// sendAttempt is one attempt to send a queued mail that this worker has reserved. The mail's subject and text are composed only when
// it is sent.
type sendAttempt struct {
	row     db.MailQueue
	account user.User
	mail    user.Mail
	token   string
	// refusal is the reason why the mail must not be sent, or nil.
	refusal error
}

// claimNextMail reserves the next due mail for this worker, so that no other replica sends it. On the way, it removes the due mails
// that should no longer be sent. It returns nil if it finds no mail to send.
func (w *Worker) claimNextMail(ctx context.Context) (claimed *sendAttempt, err error) {
	err = w.queue.queries.Write(ctx, func(ctx context.Context, q *db.Queries) error {
		claimed = nil
		due, err := q.DueMails(ctx, db.DueMailsParams{DueAt: w.queue.now().UnixMicro(), Limit: claimBatch})
		if err != nil {
			return err
		}
		for _, row := range due {
			a, err := w.findRecipient(ctx, row)
			if err != nil && !errors.Is(err, core.ErrNotFound) {
				return err
			}
			if err == nil && mailStillApplies(row, a) {
				claimed, err = w.beginSendAttempt(ctx, q, row, a)
				return err
			}
			if err := q.RemoveMail(ctx, row.ID); err != nil {
				return err
			}
		}
		return nil
	})
	return claimed, err
}

func (w *Worker) findRecipient(ctx context.Context, row db.MailQueue) (core.Account, error) {
	if row.AccountID == "" {
		return w.accounts.ByEmail(ctx, row.Address)
	}
	return w.accounts.ByID(ctx, row.AccountID)
}

// mailStillApplies reports whether the mail still applies to the account in its current state.
func mailStillApplies(row db.MailQueue, a core.Account) bool {
	kind := user.MailKind(row.Kind)
	mayReceive := row.AccountID == "" || mayReceiveLink(a, kind, row.Address)
	switch {
	case row.GivenUp:
		return false
	case kind == user.MailReset:
		return mayReceive
	case kind == user.MailVerification:
		return mayReceive && (!a.EmailVerified || row.AccountID != "" && row.Address == a.Pending.Email)
	default:
		return true
	}
}

// beginSendAttempt reserves a queued mail for this worker. For a password reset or verification mail, it also creates the link.
func (w *Worker) beginSendAttempt(ctx context.Context, q *db.Queries, row db.MailQueue, a core.Account) (*sendAttempt, error) {
	if row.AccountID == "" {
		// Send to the address as the account spells it. The requested address may differ in case, and could then be another person's
		// mailbox.
		row.AccountID, row.Address = a.ID, a.Email
	}
	row.Attempts++
	now := w.queue.now()
	err := q.ClaimMail(ctx, db.ClaimMailParams{
		ID: row.ID, AccountID: a.ID, Address: row.Address, DueAt: now.Add(w.queue.settings.SendTimeout + claimMargin).UnixMicro(), Attempts: row.Attempts,
	})
	if err != nil {
		return nil, err
	}
	next := &sendAttempt{row: row, account: a.Profile()}
	next.mail = user.Mail{Kind: user.MailKind(row.Kind), To: row.Address, UserID: a.ID, Name: a.Name}
	next.mail.QueuedAt = time.UnixMicro(row.QueuedAt).UTC()
	switch next.mail.Kind {
	case user.MailReset:
		next.mail.ValidFor = w.queue.settings.ResetTTL
	case user.MailVerification:
		next.mail.ValidFor = w.queue.settings.VerifyTTL
	default:
		return next, nil
	}
	// Remove the account's earlier mails of this kind to this address from the queue. Retrying them would create a new link and
	// invalidate the link in this mail.
	if err := q.RemoveOtherMails(ctx, db.RemoveOtherMailsParams{AccountID: a.ID, Kind: row.Kind, Address: row.Address, ID: row.ID}); err != nil {
		return nil, err
	}
	if next.mail.Kind == user.MailReset && a.EmailUnconfirmed {
		next.refusal = errUnconfirmedAddress
		return next, nil
	}
	next.mail.IsNewAddress = next.mail.Kind == user.MailVerification && row.Address == a.Pending.Email
	next.token, err = addAttemptLink(ctx, q, next.mail, now)
	return next, err
}

// send passes the mail to the configured user.Sender. A panic counts as a failed attempt, because the Sender and the function that
// customises mails may be the program's own code.
func (w *Worker) send(ctx context.Context, a *sendAttempt) (err error) {
	if a.refusal != nil {
		return a.refusal
	}
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("panic: %v", r)
		}
	}()
	ctx, cancel := context.WithTimeout(ctx, w.queue.settings.SendTimeout)
	defer cancel()
	page, err := w.texts.findPage(ctx, a.mail.Kind, a.row.Host, a.account)
	if err != nil {
		return err
	}
	return w.sender.Send(ctx, w.texts.compose(a.mail, page, a.token))
}

// recordResult stores the result of an attempt to send a mail. A sent mail is removed from the queue. A failed mail is scheduled for a
// retry, or marked as failed for good.
func (w *Worker) recordResult(ctx context.Context, a *sendAttempt, sendErr error) error {
	stopping := ctx.Err() != nil
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	kind, now := a.mail.Kind, w.queue.now()
	if sendErr == nil {
		w.queue.metrics.countMail(kind, outcomeSent)
		return w.queue.queries.Write(ctx, func(ctx context.Context, q *db.Queries) error { return a.recordSent(ctx, q, now) })
	}
	row := db.FailMailParams{ID: a.row.ID, Attempts: a.row.Attempts, FailedAttempts: a.row.Attempts, Failure: a.redactError(sendErr)}
	wait := retryBackoff.Delay(int(row.Attempts - 1))
	if model.IsUnavailable(sendErr) { // an outage uses no attempt, and its waits grow with the mail's age
		row.FailedAttempts--
		wait = min(max(now.Sub(a.mail.QueuedAt), retryBackoff.Min), retryBackoff.Max)
	}
	log := w.queue.log.With("kind", kind, "user", a.mail.UserID, "attempts", row.FailedAttempts, "err", row.Failure)
	switch {
	case stopping:
		row.DueAt = now.UnixMicro()
	case errors.Is(sendErr, mail.ErrUndeliverable) || row.FailedAttempts >= maxAttempts:
		row.DueAt, row.GivenUp = now.Add(givenUpRetention).UnixMicro(), true
		w.queue.metrics.countMail(kind, outcomeGivenUp)
		log.ErrorContext(ctx, "mail given up", "hint", "holon user mail lists it, and holon user resend tries again")
	default:
		row.DueAt = now.Add(wait).UnixMicro()
		w.queue.metrics.countMail(kind, outcomeFailed)
		log.WarnContext(ctx, "mail not sent", "retry_in", wait.String())
	}
	return w.queue.queries.Write(ctx, func(ctx context.Context, q *db.Queries) error { return q.FailMail(ctx, row) })
}

// recordSent removes a sent mail from the queue. The mail's link then replaces the account's older links of the same kind.
func (a *sendAttempt) recordSent(ctx context.Context, q *db.Queries, now time.Time) error {
	if err := q.RemoveMail(ctx, a.row.ID); err != nil {
		return err
	}
	switch link, err := findLink(ctx, q, a.token, now); {
	case errors.Is(err, errInvalidLink): // the mail has no link, or the link has ended in the meantime
		return nil
	case err != nil:
		return err
	case a.mail.IsNewAddress:
		return link.replaceLinks(ctx, q, link.ExpiresAt, kindPendingEmail)
	default:
		return link.replaceLinks(ctx, q, link.ExpiresAt, link.kind())
	}
}

// redactError returns the error as one short line for the log and the database. It removes the token and the recipient, because mail
// servers quote what they reject.
func (a *sendAttempt) redactError(err error) string {
	text := strings.ReplaceAll(err.Error(), a.mail.To, "RECIPIENT")
	if a.token != "" {
		text = strings.ReplaceAll(text, a.token, "***")
	}
	runes := []rune(text)
	runes = runes[:min(len(runes), maxErrorLength)]
	for i, r := range runes {
		if !contract.IsText(string(r)) {
			runes[i] = ' '
		}
	}
	return cmp.Or(string(runes), "the sender failed")
}

package links

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/work/failingwork"
	"holon/modules/storage"
	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/links/db"
	"holon/modules/user/internal/sites"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

// maxQueueLength limits the queue: while this many mails wait, requests for links are rejected.
const maxQueueLength = 10_000

// Settings configure which mails are sent, their limits, and how long the links in mails are valid.
type Settings struct {
	// Notify enables the mails that inform a user of a changed password or email address.
	Notify bool
	// Verify sends a verification link to each new account.
	Verify              bool
	ResetTTL, VerifyTTL time.Duration
	// SendTimeout limits one attempt to send a mail.
	SendTimeout time.Duration
	// MailsPerIP is how many mails one IP address may cause at once, and then in each hour.
	MailsPerIP int
	// SignInPage is the URL to which the pages behind the links lead on. It may be empty.
	SignInPage string
}

// Queue is the database table of mails that wait to be sent. A mail about an account change is queued in the same transaction as that
// change. Queue implements core.MailQueue.
type Queue struct {
	settings Settings
	queries  *moduledb.Queries[*db.Queries]
	log      *slog.Logger
	metrics  *mailMetrics
	now      func() time.Time
	added    wake.Signal
	// hasWorker is true once a Worker has started on this node.
	hasWorker atomic.Bool
	// lastCounts is the last result of readQueueCounts, or nil.
	lastCounts atomic.Pointer[db.QueueStateRow]
}

// NewQueue returns a mail queue that is stored in d. Call it before the database is opened.
func NewQueue(d *moduledb.DB, s Settings, log *slog.Logger, r prometheus.Registerer, now func() time.Time) (*Queue, error) {
	m, err := newMetrics(r)
	queries := moduledb.Bind(d, func(_ context.Context, c sqlconn.DBTX) (*db.Queries, error) { return db.New(c), nil })
	return &Queue{settings: s, queries: queries, log: log, metrics: m, now: now}, err
}

// CanSend reports whether this node can send mail.
func (q *Queue) CanSend() bool { return q.hasWorker.Load() }

// AccountRegistered is called for a new account. It queues a mail with a verification link, if Settings.Verify is set.
func (q *Queue) AccountRegistered(ctx context.Context, a core.Account, client, host string) error {
	if !q.settings.Verify || a.EmailVerified {
		return nil
	}
	limits := append(perClientMailLimits(client, q.settings.MailsPerIP), accountChangeMailLimit(user.MailVerification, a.Email))
	return q.enqueueMail(ctx, newMail{kind: user.MailVerification, accountID: a.ID, address: a.Email, host: host}, limits...)
}

// EmailChangeRequested is called when an account has got a pending address. It queues a mail with a verification link to that address.
func (q *Queue) EmailChangeRequested(ctx context.Context, a core.Account, client, host string) error {
	limits := append(perClientMailLimits(client, q.settings.MailsPerIP), pendingEmailLimits(a)...)
	return q.enqueueMail(ctx, newMail{kind: user.MailVerification, accountID: a.ID, address: a.Pending.Email, host: host}, limits...)
}

// EmailChanged is called when an account's email address has changed. It invalidates the account's password reset and verification
// links, and queues a notice to the former address.
func (q *Queue) EmailChanged(ctx context.Context, a core.Account, former string) error {
	if err := q.invalidateLinks(ctx, a.ID); err != nil {
		return err
	}
	return q.enqueueNotice(ctx, user.MailEmailChanged, a.ID, former)
}

// PasswordChanged is called when an account's password has changed. It invalidates the account's password reset and verification
// links, and queues a notice to the owner.
func (q *Queue) PasswordChanged(ctx context.Context, a core.Account) error {
	if err := q.invalidateLinks(ctx, a.ID); err != nil {
		return err
	}
	return q.enqueueNotice(ctx, user.MailPasswordChanged, a.ID, a.Email)
}

// SignInChanged is called when an account has gained or lost a second factor or a provider. It queues a notice to the owner.
func (q *Queue) SignInChanged(ctx context.Context, a core.Account) error {
	return q.enqueueNotice(ctx, user.MailSignInChanged, a.ID, a.Email)
}

// AccountRemoved is called for a deleted account. It removes the account's reset and verification links, and its queued mails.
func (q *Queue) AccountRemoved(ctx context.Context, id string) error {
	tx, err := q.queries.Within(ctx)
	if err != nil {
		return err
	}
	if err := tx.RemoveLinksOf(ctx, id); err != nil {
		return err
	}
	return tx.RemoveMailsOf(ctx, id)
}

// invalidateLinks makes the account's password reset and verification links stop working. It also removes queued reset mails that wait
// for a retry, because sending them would create new links.
func (q *Queue) invalidateLinks(ctx context.Context, id string) error {
	tx, err := q.queries.Within(ctx)
	if err != nil {
		return err
	}
	if err := tx.RemoveLinksOf(ctx, id); err != nil {
		return err
	}
	return tx.RemoveMailsOfKind(ctx, db.RemoveMailsOfKindParams{AccountID: id, Kind: string(user.MailReset)})
}

// enqueueNotice queues a mail that reports a change of an account. If its limit is used up, the mail is dropped and the change still
// succeeds.
func (q *Queue) enqueueNotice(ctx context.Context, kind user.MailKind, id, address string) error {
	if !q.settings.Notify {
		return nil
	}
	err := q.enqueueMail(ctx, newMail{kind: kind, accountID: id, address: address}, accountChangeMailLimit(kind, address))
	if !errors.Is(err, core.ErrTooManyMails) {
		return err
	}
	return nil
}

// newMail describes a mail to queue.
type newMail struct {
	kind user.MailKind
	// accountID is empty if the worker must find the account by the address.
	accountID, address string
	// host is the one that the request has named, if any. Only the worker checks it, so that the request does the same work for any host.
	host string
}

// enqueueMail queues a mail in the transaction of ctx. If a limit is used up, it writes nothing and fails with core.ErrTooManyMails.
func (q *Queue) enqueueMail(ctx context.Context, m newMail, limits ...mailRateLimit) error {
	tx, err := q.queries.Within(ctx)
	if err != nil {
		return err
	}
	now := q.now()
	switch wait, err := countMailAgainstLimits(ctx, tx, now, limits); {
	case err != nil:
		return err
	case wait > 0:
		q.metrics.countMail(m.kind, outcomeLimited)
		return core.ErrTooManyMails.With(status.DetailRetryAfter, strconv.Itoa(int((wait+time.Second-1)/time.Second)))
	}
	offset := dueOffset(m.kind)
	err = tx.AddMail(ctx, db.AddMailParams{
		ID: rand.Text(), Kind: string(m.kind), AccountID: m.accountID, Address: m.address, Host: sites.CleanHost(m.host),
		QueuedAt: now.UnixMicro(), DueAt: now.UnixMicro() + offset, DueOffset: offset,
	})
	if err != nil {
		return err
	}
	return storage.AfterCommit(ctx, q.added.Send)
}

// dueOffset returns the microseconds by which the column due_at lies after the time when a mail of this kind is due. A replica of 0.6
// would send a kind that it does not know without any text. It reads only due_at, so it leaves such a mail to a newer replica.
func dueOffset(kind user.MailKind) int64 {
	const thousandYears = 1000 * 365 * 24 * int64(time.Hour/time.Microsecond)
	switch kind {
	case user.MailReset, user.MailVerification, user.MailPasswordChanged, user.MailEmailChanged:
		return 0
	default:
		return thousandYears
	}
}

// readQueueCounts counts the queue's rows, and updates the metrics with the result.
func (q *Queue) readQueueCounts(ctx context.Context) (s db.QueueStateRow, err error) {
	err = q.queries.Read(ctx, func(ctx context.Context, rows *db.Queries) (err error) {
		s, err = rows.QueueState(ctx)
		return err
	})
	if err == nil {
		q.metrics.waiting.Store(s.Waiting)
		q.metrics.givenUp.Store(s.GivenUp)
		q.lastCounts.Store(new(s))
	}
	return s, err
}

// FailingWork returns the mails that wait after a failure, as this node has last counted them.
func (q *Queue) FailingWork() []failingwork.Work {
	s := q.lastCounts.Load()
	if s == nil || s.Failing == 0 {
		return nil
	}
	module := user.Contract.Module
	return []failingwork.Work{{Kind: failingwork.Mails, Module: module, Name: module, Count: int(s.Failing), Reason: s.Failure}}
}

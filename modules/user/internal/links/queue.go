package links

import (
	"context"
	"crypto/rand"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/modules/storage"
	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/links/db"
	"holon/transport/wake"
)

// maxQueueLength is the length of the queue at which requests for links are refused.
const maxQueueLength = 10_000

// Settings say which mails are sent without a request, and how long links work.
type Settings struct {
	// Notify sends notices of a changed password or address.
	Notify bool
	// Verify sends a verification link to each new address.
	Verify              bool
	ResetTTL, VerifyTTL time.Duration
}

// Queue holds the mails to send. Its exported methods join the transaction that changes an account.
type Queue struct {
	settings Settings
	queries  *storage.Queries[*db.Queries]
	log      *slog.Logger
	metrics  *metrics
	now      func() time.Time
	added    wake.Signal
	// hasWorker is true while a Courier of this node runs.
	hasWorker atomic.Bool
}

// NewQueue returns the queue in a database that is not open yet.
func NewQueue(d *storage.DB, s Settings, log *slog.Logger, r prometheus.Registerer, now func() time.Time) (*Queue, error) {
	m, err := newMetrics(r)
	queries := storage.Bind(d, func(_ context.Context, c storage.DBTX) (*db.Queries, error) { return db.New(c), nil })
	return &Queue{settings: s, queries: queries, log: log, metrics: m, now: now}, err
}

// Registered sends a verification link, if the settings ask for one.
func (q *Queue) Registered(ctx context.Context, a core.Account, client string) error {
	if !q.settings.Verify {
		return nil
	}
	return q.addForChange(ctx, user.MailVerification, a.ID, a.Email, clientLimits(client)...)
}

// EmailChanged ends the account's links, tells the former address, and has the new one verified.
func (q *Queue) EmailChanged(ctx context.Context, a core.Account, former string) error {
	if err := q.invalidateLinks(ctx, a.ID); err != nil {
		return err
	}
	if err := q.addNotice(ctx, user.MailEmailChanged, a.ID, former); err != nil || !q.settings.Verify {
		return err
	}
	return q.addForChange(ctx, user.MailVerification, a.ID, a.Email, changeLimit(user.MailVerification, a.ID))
}

// PasswordChanged ends the account's links and tells its owner.
func (q *Queue) PasswordChanged(ctx context.Context, a core.Account) error {
	if err := q.invalidateLinks(ctx, a.ID); err != nil {
		return err
	}
	return q.addNotice(ctx, user.MailPasswordChanged, a.ID, a.Email)
}

// Removed removes the account's links and mails.
func (q *Queue) Removed(ctx context.Context, id string) error {
	tx, err := q.queries.Within(ctx)
	if err != nil {
		return err
	}
	if err := tx.RemoveLinksOf(ctx, id); err != nil {
		return err
	}
	return tx.RemoveMailsOf(ctx, id)
}

// invalidateLinks also removes reset mails that wait for a retry, since each would bring a new link.
func (q *Queue) invalidateLinks(ctx context.Context, id string) error {
	tx, err := q.queries.Within(ctx)
	if err != nil {
		return err
	}
	if err := tx.RemoveLinksOf(ctx, id); err != nil {
		return err
	}
	return tx.RemoveOtherMails(ctx, db.RemoveOtherMailsParams{AccountID: id, Kind: string(user.MailReset)})
}

func (q *Queue) addNotice(ctx context.Context, kind user.MailKind, id, address string) error {
	if !q.settings.Notify {
		return nil
	}
	return q.addForChange(ctx, kind, id, address)
}

// addForChange adds the mail that follows a change of an account. A limit drops the mail, and never refuses the change.
func (q *Queue) addForChange(ctx context.Context, kind user.MailKind, id, address string, limits ...limit) error {
	wait, err := q.add(ctx, kind, id, address, append(limits, changeLimit(kind, address))...)
	if err != nil || wait == 0 {
		return err
	}
	return storage.AfterCommit(ctx, func() { q.metrics.count(kind, outcomeLimited) })
}

// add adds a mail in the transaction of ctx. If a limit is used up, it adds none and returns how long to wait.
func (q *Queue) add(ctx context.Context, kind user.MailKind, id, address string, limits ...limit) (wait time.Duration, err error) {
	tx, err := q.queries.Within(ctx)
	if err != nil {
		return 0, err
	}
	now := q.now()
	if wait, err := consumeLimits(ctx, tx, now, limits); err != nil || wait > 0 {
		return wait, err
	}
	err = tx.AddMail(ctx, db.AddMailParams{
		ID: rand.Text(), Kind: string(kind), AccountID: id, Address: address, QueuedAt: now.UnixMicro(), DueAt: now.UnixMicro(),
	})
	if err != nil {
		return 0, err
	}
	return 0, storage.AfterCommit(ctx, q.added.Send)
}

// readState counts the rows, and has the metrics show that.
func (q *Queue) readState(ctx context.Context) (s db.QueueStateRow, err error) {
	err = q.queries.Read(ctx, func(ctx context.Context, rows *db.Queries) (err error) {
		s, err = rows.QueueState(ctx)
		return err
	})
	if err == nil {
		q.metrics.waiting.Store(s.Waiting)
		q.metrics.givenUp.Store(s.GivenUp)
	}
	return s, err
}

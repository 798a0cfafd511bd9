package links

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/links/db"
	"holon/transport/contract"
	"holon/transport/wake"
)

const (
	// sendTimeout bounds one attempt. A claim lasts longer, so that no other replica begins meanwhile.
	sendTimeout = 30 * time.Second
	claimFor    = time.Minute
	// recordTimeout bounds the write after an attempt, which a stop does not cancel.
	recordTimeout = 5 * time.Second
	// giveUpAfter is the age at which a mail is not retried. Its row stays for keepGivenUp.
	giveUpAfter = 24 * time.Hour
	keepGivenUp = 7 * 24 * time.Hour
	// lookEvery is how often an idle courier reads the queue, for mails that another replica has left behind.
	lookEvery = 30 * time.Second
	// sweepEvery is how often a busy courier removes links and limits that have run out.
	sweepEvery = time.Minute
	// claimAmong is how many rows one transaction looks through. Requests for unknown addresses are dropped that many at a time.
	claimAmong = 200
	// maxFailure is how many characters of an error are kept.
	maxFailure = 500
)

// retryBackoff is the delay after a failed attempt.
var retryBackoff = wake.Backoff{Min: 5 * time.Second, Max: 10 * time.Minute}

// Courier sends the mails of a queue, one at a time. Each replica has one.
type Courier struct {
	queue    *Queue
	accounts *core.Addresses
	texts    Texts
	sender   user.Sender
	swept    time.Time
}

// NewCourier returns a courier that does nothing until Start.
func NewCourier(q *Queue, accounts *core.Addresses, texts Texts, sender user.Sender) *Courier {
	return &Courier{queue: q, accounts: accounts, texts: texts, sender: sender}
}

// Start sends mails in the background. stop cancels an attempt that runs, and waits for its end.
func (c *Courier) Start() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { c.run(ctx) })
	c.queue.served.Store(true)
	return func() {
		cancel()
		running.Wait()
	}
}

func (c *Courier) run(ctx context.Context) {
	for ctx.Err() == nil {
		added := c.queue.added.Next()
		wait, err := c.step(ctx)
		if err != nil && ctx.Err() == nil {
			c.queue.log.WarnContext(ctx, "the mail queue cannot be read or written", "err", err, "retry_in", lookEvery.String())
			wait = lookEvery
		}
		select {
		case <-ctx.Done():
		case <-added:
		case <-time.After(wait):
		}
	}
}

// step makes at most one attempt, and returns how long nothing else is due. It writes only if a row is due.
func (c *Courier) step(ctx context.Context) (wait time.Duration, err error) {
	state, err := c.queue.state(ctx)
	if err != nil || state.Waiting+state.GivenUp == 0 {
		return lookEvery, err
	}
	if wait := time.UnixMicro(state.DueAt).Sub(c.queue.now()); wait > 0 {
		return min(wait, lookEvery), nil
	}
	if err := c.sweep(ctx); err != nil {
		return 0, err
	}
	a, err := c.claim(ctx)
	if err != nil || a == nil {
		return 0, err
	}
	return 0, c.record(ctx, a, c.send(ctx, a))
}

func (c *Courier) sweep(ctx context.Context) error {
	now := c.queue.now()
	if now.Sub(c.swept) < sweepEvery {
		return nil
	}
	c.swept = now
	return c.queue.queries.Write(ctx, func(ctx context.Context, q *db.Queries) error {
		if err := q.SweepLinks(ctx, now.UnixMicro()); err != nil {
			return err
		}
		return q.SweepLimits(ctx, now.UnixMicro())
	})
}

// attempt is a claimed row with its mail, which has no text yet.
type attempt struct {
	row   db.MailQueue
	mail  user.Mail
	token string
}

// claim takes the first row that is due and has a recipient, and removes those before it. It returns nil if there is none.
func (c *Courier) claim(ctx context.Context) (claimed *attempt, err error) {
	err = c.queue.queries.Write(ctx, func(ctx context.Context, q *db.Queries) error {
		claimed = nil
		due, err := q.DueMails(ctx, db.DueMailsParams{DueAt: c.queue.now().UnixMicro(), Limit: claimAmong})
		if err != nil {
			return err
		}
		for _, row := range due {
			a, err := c.owner(ctx, row)
			if err != nil && !errors.Is(err, core.ErrNotFound) {
				return err
			}
			if err == nil && wanted(row, a) {
				claimed, err = c.begin(ctx, q, row, a)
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

func (c *Courier) owner(ctx context.Context, row db.MailQueue) (core.Account, error) {
	if row.AccountID == "" {
		return c.accounts.ByEmail(ctx, row.Address)
	}
	return c.accounts.ByID(ctx, row.AccountID)
}

// wanted reports whether the account, as it is now, is to get the mail.
func wanted(row db.MailQueue, a core.Account) bool {
	current := row.AccountID == "" || row.Address == a.Email
	switch kind := user.MailKind(row.Kind); {
	case row.GivenUp:
		return false
	case kind == user.MailReset:
		return current && !a.EmailUnconfirmed
	case kind == user.MailVerification:
		return current && !a.EmailVerified
	default:
		return true
	}
}

// begin claims the row. If its mail has a link, it stores the digest of a new token in place of the former one.
func (c *Courier) begin(ctx context.Context, q *db.Queries, row db.MailQueue, a core.Account) (*attempt, error) {
	if row.AccountID == "" {
		// The request may spell the address in another case, which can be another mailbox.
		row.AccountID, row.Address = a.ID, a.Email
	}
	row.Attempts++
	now := c.queue.now()
	err := q.ClaimMail(ctx, db.ClaimMailParams{
		ID: row.ID, AccountID: a.ID, Address: row.Address, DueAt: now.Add(claimFor).UnixMicro(), Attempts: row.Attempts,
	})
	if err != nil {
		return nil, err
	}
	next := &attempt{row: row, mail: user.Mail{Kind: user.MailKind(row.Kind), To: row.Address, UserID: a.ID, Name: a.Name}}
	switch next.mail.Kind {
	case user.MailReset:
		next.mail.ValidFor = c.queue.settings.ResetTTL
	case user.MailVerification:
		next.mail.ValidFor = c.queue.settings.VerifyTTL
	default:
		return next, nil
	}
	// An earlier mail that still waits for a retry would only replace this link.
	if err := q.RemoveOtherMails(ctx, db.RemoveOtherMailsParams{AccountID: a.ID, Kind: row.Kind, ID: row.ID}); err != nil {
		return nil, err
	}
	next.token = rand.Text()
	return next, q.PutLink(ctx, db.PutLinkParams{
		AccountID: a.ID, Kind: row.Kind, Digest: digest(next.token), Address: row.Address, ExpiresAt: now.Add(next.mail.ValidFor).UnixMicro(),
	})
}

// send runs code of the program, so a panic is a failed attempt.
func (c *Courier) send(ctx context.Context, a *attempt) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("panic: %v", r)
		}
	}()
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	return c.sender.Send(ctx, c.texts.write(a.mail, a.token))
}

// record removes the row of a mail that was sent, and else sets its next attempt or gives it up.
func (c *Courier) record(ctx context.Context, a *attempt, failure error) error {
	stopping := ctx.Err() != nil
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	kind, now := a.mail.Kind, c.queue.now()
	if failure == nil {
		c.queue.metrics.count(kind, sent)
		return c.queue.queries.Write(ctx, func(ctx context.Context, q *db.Queries) error { return q.RemoveMail(ctx, a.row.ID) })
	}
	row := db.FailMailParams{ID: a.row.ID, Attempts: a.row.Attempts, Failure: a.harmless(failure)}
	log := c.queue.log.With("kind", kind, "user", a.mail.UserID, "attempts", row.Attempts, "err", row.Failure)
	switch {
	case stopping:
		row.DueAt = now.UnixMicro()
	case errors.Is(failure, user.ErrUndeliverable) || now.Sub(time.UnixMicro(a.row.QueuedAt)) >= giveUpAfter:
		row.DueAt, row.GivenUp = now.Add(keepGivenUp).UnixMicro(), true
		c.queue.metrics.count(kind, givenUp)
		log.ErrorContext(ctx, "mail given up", "hint", "holon user mail lists it")
	default:
		wait := retryBackoff.Delay(int(row.Attempts - 1))
		row.DueAt = now.Add(wait).UnixMicro()
		c.queue.metrics.count(kind, failed)
		log.WarnContext(ctx, "mail not sent", "retry_in", wait.String())
	}
	return c.queue.queries.Write(ctx, func(ctx context.Context, q *db.Queries) error { return q.FailMail(ctx, row) })
}

// harmless is the error as one short line for the log and the database. Servers quote what they refuse, so the token and the
// recipient are taken out.
func (a *attempt) harmless(err error) string {
	text := strings.ReplaceAll(err.Error(), a.mail.To, "RECIPIENT")
	if a.token != "" {
		text = strings.ReplaceAll(text, a.token, "***")
	}
	line := []rune(text)
	line = line[:min(len(line), maxFailure)]
	for i, r := range line {
		if contract.Unseen(r) {
			line[i] = ' '
		}
	}
	return cmp.Or(string(line), "the sender failed")
}

// Package service implements the org module's methods, handlers and jobs on its database.
//
// A gateway admits a request by a result that may be seconds old. So each method reads its caller's roles again, and a change does so in
// its own transaction. Transactions are serializable, which keeps the last owner and the limits safe from parallel requests.
//
// Statements rely on the tables' policies for the context's organisation. Those that span organisations use org.Current.All.
package service

import (
	"context"
	"database/sql"
	"embed"
	"errors"
	"strconv"
	"time"

	"holon/modules/erasure"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
)

// Migrations create the module's tables.
//
//go:embed migrations
var Migrations embed.FS

// SharedTables are the tables whose rows belong to no organisation.
var SharedTables = []string{"changes", "deletions", "daily_counts"}

// Config has the module's options and settings.
type Config struct {
	// Roles are the program's own roles.
	Roles []string
	// Domain is the parent of each organisation's own host name, and may be empty.
	Domain string
	// URL is the setting org.url, and may be empty.
	URL string
	// LocalURL returns the node's own address, which is known only after its start. It is nil except in development and in tests.
	LocalURL func() string
	// InvitationPage is the URL that an invitation's link opens. It may be relative to the site's public address.
	InvitationPage string
	InvitationTTL  time.Duration

	MaxOrgsPerUser, MaxInvitations, MaxMailsPerDay, MaxKeys int
}

// Service implements all interfaces of package org.
type Service struct {
	db       *sql.DB
	outbox   *events.Outbox
	replies  *idempotency.Store
	eraser   *erasure.Eraser
	profiles user.Profiles
	site     user.PublicURL
	config   Config
}

// New returns the service.
func New(db *sql.DB, outbox *events.Outbox, replies *idempotency.Store, eraser *erasure.Eraser, profiles user.Profiles,
	site user.PublicURL, c Config,
) *Service {
	return &Service{db: db, outbox: outbox, replies: replies, eraser: eraser, profiles: profiles, site: site, config: c}
}

func (s *Service) transact(ctx context.Context, fn func(context.Context) error) error {
	return storage.Transact(ctx, s.db, fn)
}

func (s *Service) exec(ctx context.Context, query string, args ...any) error {
	_, err := s.db.ExecContext(ctx, query, args...)
	return err
}

func (s *Service) count(ctx context.Context, query string, args ...any) (n int, err error) {
	err = s.db.QueryRowContext(ctx, query, args...).Scan(&n)
	return n, err
}

func (s *Service) selectTexts(ctx context.Context, query string, args ...any) ([]string, error) {
	return storage.Select(ctx, s.db, func(text *string) []any { return []any{text} }, query, args...)
}

// ifNoRows replaces sql.ErrNoRows with another error.
func ifNoRows(err, replacement error) error {
	if errors.Is(err, sql.ErrNoRows) {
		return replacement
	}
	return err
}

// countAction counts an action of a person for today, and fails if they have reached the limit. noun names what is counted.
func (s *Service) countAction(ctx context.Context, person, noun string, limit int) error {
	if contract.PrincipalOf(ctx).Module() {
		return nil
	}
	total, err := s.count(ctx, `INSERT INTO daily_counts (person, action, day, total) VALUES ($1, $2, $3, 1)
		ON CONFLICT (person, action, day) DO UPDATE SET total = daily_counts.total + 1 RETURNING total`, person, noun, today())
	if err == nil && total > limit {
		wait := time.Until(today().AddDate(0, 0, 1))
		return status.New(status.Exhausted, "daily_limit", "you have reached the limit of %d %s a day", limit, noun).
			With(status.DetailHint, "try again after midnight in UTC").With(status.DetailRetryAfter, strconv.Itoa(int(wait.Seconds())+1))
	}
	return err
}

// now has the precision of the database, so that a reply equals a later read.
func now() time.Time { return time.Now().UTC().Truncate(time.Microsecond) }

func today() time.Time { return now().Truncate(24 * time.Hour) }

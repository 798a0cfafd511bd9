package applicationfx

import (
	"context"
	"database/sql"
	"errors"
	"math"
	"slices"

	"holon/modules/org"
	"holon/modules/storage"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"

	"grants/modules/application"
)

// store has the module's SQL, which runs on SQLite and on PostgreSQL. Each write of an application also publishes WasChanged.
//
// No statement names the foundation. The tables' policies keep each one to the context's.
type store struct {
	db     *sql.DB
	outbox *events.Outbox
}

func newStore(db *sql.DB, outbox *events.Outbox) *store { return &store{db, outbox} }

func (s *store) transact(ctx context.Context, fn func(context.Context) error) error {
	return storage.Transact(ctx, s.db, fn)
}

func (s *store) get(ctx context.Context, id int64) (a application.Application, err error) {
	err = s.db.QueryRowContext(ctx, `SELECT `+columns+` FROM applications WHERE id = $1`, id).Scan(fields(&a)...)
	if errors.Is(err, sql.ErrNoRows) {
		return a, notFound(id)
	}
	return a, err
}

var newestFirst = contract.List[application.Application, int64]{
	Name: "applications", Start: math.MaxInt64, Key: func(a application.Application) int64 { return a.ID },
}

func (s *store) list(ctx context.Context, r application.ListRequest) (contract.Page[application.Application], error) {
	pattern := storage.Containing(r.Search)
	return newestFirst.Page(r.PageRequest, func(after int64, limit int) ([]application.Application, error) {
		return storage.Select(ctx, s.db, fields, `SELECT `+columns+` FROM applications
			WHERE (owner = $1 OR $2 AND status <> 'draft')
			  AND ($3 = '' OR status = $3) AND fund_id = coalesce($4, fund_id)
			  AND lower(title || ' ' || applicant) LIKE lower($5) ESCAPE '\'
			  AND id < $6 ORDER BY id DESC LIMIT $7`,
			contract.PrincipalOf(ctx).Subject, org.Current.IsMember(ctx), r.Status, r.FundID, pattern, after, limit)
	})
}

// insert gives the application its foundation's next number. Transactions are serializable, so no two applications get the same.
func (s *store) insert(ctx context.Context, a application.Application) (application.Application, error) {
	return s.write(ctx, `INSERT INTO applications (id, owner, applicant, title, summary, fund_id, cents)
		VALUES ((SELECT coalesce(max(id), 0) + 1 FROM applications), $1, $2, $3, $4, $5, $6)`,
		a.Owner, a.Applicant, a.Title, a.Summary, a.FundID, a.Cents)
}

func (s *store) update(ctx context.Context, a application.Application) (application.Application, error) {
	return s.write(ctx, `UPDATE applications SET title = $2, summary = $3, fund_id = $4, cents = $5,
		granted_cents = $6, status = $7, submitted_at = $8, cancel_reason = $9 WHERE id = $1`,
		a.ID, a.Title, a.Summary, a.FundID, a.Cents, a.GrantedCents, a.Status, a.SubmittedAt, a.CancelReason)
}

// advance changes an application if it has one of the statuses in from. So a flow's step can repeat it.
func (s *store) advance(ctx context.Context, id int64, change func(*application.Application), from ...application.Status) error {
	return s.transact(ctx, func(ctx context.Context) error {
		a, err := s.get(ctx, id)
		if err != nil || !slices.Contains(from, a.Status) {
			return err
		}
		change(&a)
		_, err = s.update(ctx, a)
		return err
	})
}

func (s *store) write(ctx context.Context, statement string, args ...any) (a application.Application, err error) {
	if err := s.db.QueryRowContext(ctx, statement+` RETURNING `+columns, args...).Scan(fields(&a)...); err != nil {
		return a, err
	}
	return a, s.outbox.Publish(ctx, application.WasChanged.Fact(eventOf(a)))
}

func (s *store) insertReview(ctx context.Context, reviewer user.User, r application.ReviewRequest) (application.Review, error) {
	review := application.Review{Reviewer: reviewer.Name, Score: r.Score, Comment: r.Comment}
	err := s.db.QueryRowContext(ctx, `INSERT INTO reviews (application_id, reviewer_id, reviewer, score, comment)
		VALUES ($1, $2, $3, $4, $5) RETURNING created_at`,
		r.ID, reviewer.ID, reviewer.Name, r.Score, r.Comment).Scan(&review.CreatedAt)
	if storage.UniqueKey(err) == "reviews(org, application_id, reviewer_id)" {
		return review, status.New(status.Conflict, "already_reviewed", "you have already reviewed application %d", r.ID)
	}
	return review, err
}

func (s *store) listReviews(ctx context.Context, id int64) ([]application.Review, error) {
	return storage.Select(ctx, s.db, func(r *application.Review) []any { return []any{&r.Reviewer, &r.Score, &r.Comment, &r.CreatedAt} },
		`SELECT reviewer, score, comment, created_at FROM reviews WHERE application_id = $1 ORDER BY created_at`, id)
}

const columns = `id, title, summary, fund_id, cents, owner, applicant, status, granted_cents, cancel_reason, created_at, submitted_at`

func fields(a *application.Application) []any {
	return []any{&a.ID, &a.Title, &a.Summary, &a.FundID, &a.Cents, &a.Owner, &a.Applicant, &a.Status, &a.GrantedCents,
		&a.CancelReason, &a.CreatedAt, &a.SubmittedAt}
}

func eventOf(a application.Application) application.Event {
	return application.Event{ID: a.ID, Owner: a.Owner, Status: a.Status}
}

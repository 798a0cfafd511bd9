package service

import (
	"context"

	"holon/modules/org"
	"holon/modules/org/internal/secret"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/status"
)

// keptChanges is the length of the change log. A gateway that is further behind drops all its results.
const keptChanges = 1000

// joinLastChange adds the position of the change log to a query, as c.seq and c.mark. One statement must read both the position and the
// access, so that they fit each other. The log is never empty once there is an organisation.
const joinLastChange = ` JOIN changes c ON c.seq = (SELECT max(seq) FROM changes) `

// FindAccess implements org.Directory. The query is the same whether or not the organisation exists.
func (s *Service) FindAccess(ctx context.Context, r org.AccessQuery) (a org.Access, err error) {
	if !contract.IsText(r.Org + r.Host) { // the database would refuse it
		return a, errOrgNotFound
	}
	err = s.db.QueryRowContext(org.Current.All(ctx), `
		SELECT o.org, m.person IS NOT NULL OR k.id IS NOT NULL, coalesce(m.roles, k.roles, ''), o.require_second_factor, c.seq, c.mark
		FROM orgs o`+joinLastChange+`
		LEFT JOIN members m ON m.org = o.org AND m.person = $4
		LEFT JOIN api_keys k ON k.org = o.org AND k.id = $5
		WHERE o.org = coalesce((SELECT org FROM hosts WHERE host = $2), (SELECT org FROM orgs WHERE label = $3), $1) AND NOT o.is_deleted`,
		r.Org, r.Host, s.labelOf(r.Host), r.User, r.Key).
		Scan(&a.Org, &a.IsMember, scanRoles(&a.Roles), &a.RequireSecondFactor, &a.Position.Seq, &a.Position.Mark)
	return a, ifNoRows(err, errOrgNotFound)
}

// CheckKey implements org.Directory.
func (s *Service) CheckKey(ctx context.Context, r org.KeyQuery) (a org.Access, err error) {
	a.IsMember = true
	err = s.db.QueryRowContext(org.Current.All(ctx), `SELECT k.org, k.roles, k.expires_at, c.seq, c.mark
		FROM api_keys k JOIN orgs o ON o.org = k.org`+joinLastChange+`
		WHERE k.id = $1 AND k.digest = $2 AND (k.expires_at IS NULL OR k.expires_at > $3) AND NOT o.is_deleted`,
		r.ID, r.Digest, now()).Scan(&a.Org, scanRoles(&a.Roles), &a.ExpiresAt, &a.Position.Seq, &a.Position.Mark)
	return a, ifNoRows(err, errInvalidKey)
}

var errInvalidKey = status.New(status.Unauthenticated, "invalid_token", "the API key is unknown, revoked or expired").
	With(status.DetailTokenFault, "invalid_token")

// ListChanges implements org.Directory.
func (s *Service) ListChanges(ctx context.Context, after org.Position) (changes org.Changes, err error) {
	type change struct {
		position org.Position
		org      string
	}
	fields := func(c *change) []any { return []any{&c.position.Seq, &c.position.Mark, &c.org} }
	log, err := storage.Select(ctx, s.db, fields, `SELECT seq, mark, org_id FROM changes WHERE seq >= $1 ORDER BY seq`, after.Seq)
	if len(log) == 0 || log[0].position != after {
		return org.Changes{IsLost: true}, err
	}
	for _, c := range log[1:] {
		changes.Orgs = append(changes.Orgs, c.org)
	}
	changes.Position = log[len(log)-1].position
	return changes, nil
}

// publishChange publishes an event that changes who has access, and lets the gateways know.
func (s *Service) publishChange(ctx context.Context, f contract.Fact) error {
	if err := s.outbox.Publish(ctx, f); err != nil {
		return err
	}
	return s.logChange(ctx)
}

// logChange makes the gateways drop their results for the context's organisation.
func (s *Service) logChange(ctx context.Context) error {
	id, err := org.Current.Of(ctx)
	if err != nil {
		return err
	}
	return s.logChangeOf(ctx, id)
}

// logChangeOf appends to the change log. Two transactions that take the same number conflict, so the numbers follow the order of the
// commits, and have no gaps.
func (s *Service) logChangeOf(ctx context.Context, id string) error {
	seq, err := s.count(ctx, `INSERT INTO changes (seq, mark, org_id) SELECT coalesce(max(seq), 0) + 1, $1, $2 FROM changes RETURNING seq`,
		secret.Random(12), id)
	if err != nil {
		return err
	}
	return s.exec(ctx, `DELETE FROM changes WHERE seq = $1`, seq-keptChanges)
}

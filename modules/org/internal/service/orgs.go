package service

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"unicode/utf8"
	"uuid"

	"holon/modules/org"
	"holon/modules/org/internal/secondfactor"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

const maxNameLength = 100

// errNoAccount keeps the token of a deleted account, which works for a few more seconds, from making a member that nothing would remove.
var errNoAccount = status.New(status.PermissionDenied, "no_account", "you have no account").
	With(status.DetailHint, "a program with its own sign-in must give its users subjects of the form NAME|ID")

// Create implements org.Service.
func (s *Service) Create(ctx context.Context, r org.CreateRequest) (org.Org, error) {
	person, err := signedInUser(ctx)
	if err := cmp.Or(err, validateName(r.Name)); err != nil {
		return org.Org{}, err
	}
	if err := s.requireAccount(ctx, user.ProfilesRequest{IDs: []string{person}}, errNoAccount); err != nil {
		return org.Org{}, err
	}
	// The stored reply belongs to no organisation, and so outlasts an erasure. That is why it has only the ID.
	id, _, err := idempotency.Do(org.Current.None(ctx), s.replies, "org.create", r.Once, func(ctx context.Context) (string, error) {
		if err := s.requireRoomForOrg(ctx, person); err != nil {
			return "", err
		}
		if err := s.countAction(ctx, person, "new organisations", s.config.MaxOrgsPerUser); err != nil {
			return "", err
		}
		return s.insertOrg(ctx, r.Name, person, roleSet{org.Owner})
	})
	if err != nil {
		return org.Org{}, err
	}
	if ctx, err = org.Current.With(ctx, id); err != nil {
		return org.Org{}, err
	}
	return s.Get(ctx, struct{}{})
}

func (s *Service) insertOrg(ctx context.Context, name, owner string, roles roleSet) (id string, err error) {
	id = uuid.NewV4().String()
	if ctx, err = org.Current.With(ctx, id); err != nil {
		return "", err
	}
	if err := s.exec(ctx, `INSERT INTO orgs (name, label) VALUES ($1, $2)`, name, newLabel(name)); err != nil {
		return "", err
	}
	if err := s.outbox.Publish(ctx, org.WasCreated.Fact(org.Changed{ID: id})); err != nil {
		return "", err
	}
	return id, s.insertMember(ctx, owner, roles)
}

func (s *Service) countOrgsOf(ctx context.Context, person string) (int, error) {
	return s.count(org.Current.All(ctx),
		`SELECT count(*) FROM members m JOIN orgs o ON o.org = m.org WHERE m.person = $1 AND NOT o.is_deleted`, person)
}

func (s *Service) requireRoomForOrg(ctx context.Context, person string) error {
	n, err := s.countOrgsOf(ctx, person)
	if err == nil && n >= s.config.MaxOrgsPerUser {
		return status.New(status.Conflict, "too_many_orgs", "you belong to %d organisations, which is the limit", n).
			With(status.DetailHint, "leave or delete one first")
	}
	return err
}

// ListMine implements org.Service.
func (s *Service) ListMine(ctx context.Context, _ struct{}) (org.List[org.Org], error) {
	p := contract.PrincipalOf(ctx)
	orgs, err := s.selectOrgs(org.Current.All(ctx), `SELECT o.org, o.name, o.label, o.require_second_factor, m.roles, h.host
		FROM members m JOIN orgs o ON o.org = m.org LEFT JOIN hosts h ON h.org = o.org
		WHERE m.person = $1 AND NOT o.is_deleted ORDER BY o.org, h.host`, p.Subject)
	for i, o := range orgs {
		orgs[i].Roles = usableBy(p, o.Roles)
	}
	slices.SortStableFunc(orgs, func(a, b org.Org) int { return strings.Compare(strings.ToLower(a.Name), strings.ToLower(b.Name)) })
	return org.List[org.Org]{Items: orgs}, err
}

// Get implements org.Service.
func (s *Service) Get(ctx context.Context, _ struct{}) (org.Org, error) {
	roles, err := s.callerRoles(ctx)
	if err != nil {
		return org.Org{}, err
	}
	o, err := s.readOrg(ctx)
	o.Roles = roles
	return o, err
}

// readOrg returns the context's organisation, without roles.
func (s *Service) readOrg(ctx context.Context) (org.Org, error) {
	orgs, err := s.selectOrgs(ctx, `SELECT o.org, o.name, o.label, o.require_second_factor, '', h.host
		FROM orgs o LEFT JOIN hosts h ON h.org = o.org WHERE NOT o.is_deleted ORDER BY h.host`)
	if len(orgs) == 0 {
		return org.Org{}, cmp.Or[error](err, errOrgNotFound)
	}
	return orgs[0], nil
}

// selectOrgs runs a query that has adjacent rows for each organisation: one for each assigned host name, or one without a host name.
func (s *Service) selectOrgs(ctx context.Context, query string, args ...any) (orgs []org.Org, err error) {
	type row struct {
		org.Org
		label string
		host  *string
	}
	fields := func(r *row) []any {
		return []any{&r.ID, &r.Name, &r.label, &r.RequireSecondFactor, scanRoles(&r.Roles), &r.host}
	}
	rows, err := storage.Select(ctx, s.db, fields, query, args...)
	for i, r := range rows {
		if i == 0 || r.ID != rows[i-1].ID {
			if s.config.Domain != "" {
				r.Hosts = []string{r.label + "." + s.config.Domain}
			}
			orgs = append(orgs, r.Org)
		}
		if r.host != nil {
			last := &orgs[len(orgs)-1]
			last.Hosts = append(last.Hosts, *r.host)
		}
	}
	return orgs, err
}

// Update implements org.Service.
func (s *Service) Update(ctx context.Context, r org.UpdateRequest) (o org.Org, err error) {
	err = s.asAdmin(ctx, func(ctx context.Context, _ roleSet) (err error) {
		if o, err = s.Get(ctx, struct{}{}); err != nil {
			return err
		}
		if r.Name != nil && *r.Name != o.Name {
			o.Name = *r.Name
			if err := s.rename(ctx, o.ID, o.Name); err != nil {
				return err
			}
		}
		if r.RequireSecondFactor == nil || *r.RequireSecondFactor == o.RequireSecondFactor {
			return nil
		}
		if secondfactor.IsMissing(contract.PrincipalOf(ctx)) { // the admin would be locked out too
			return secondfactor.ErrRequired
		}
		o.RequireSecondFactor = *r.RequireSecondFactor
		return s.setSecondFactor(ctx, o.ID, o.RequireSecondFactor)
	})
	return o, err
}

func (s *Service) rename(ctx context.Context, id, name string) error {
	if err := validateName(name); err != nil {
		return err
	}
	if err := s.exec(ctx, `UPDATE orgs SET name = $1`, name); err != nil {
		return err
	}
	return s.outbox.Publish(ctx, org.WasRenamed.Fact(org.Changed{ID: id}))
}

func (s *Service) setSecondFactor(ctx context.Context, id string, isRequired bool) error {
	changed, err := s.selectTexts(ctx,
		`UPDATE orgs SET require_second_factor = $1 WHERE require_second_factor <> $1 RETURNING org`, isRequired)
	if err != nil || len(changed) == 0 {
		return err
	}
	return s.publishChange(ctx, org.SecondFactorWasSet.Fact(org.Changed{ID: id}))
}

var allOrgs = contract.List[org.Summary, string]{Name: "orgs", Key: func(o org.Summary) string { return o.ID }}

// ListAll implements org.Service. It checks no user, because the contract limits who may call it.
func (s *Service) ListAll(ctx context.Context, r contract.PageRequest) (contract.Page[org.Summary], error) {
	fields := func(o *org.Summary) []any { return []any{&o.ID, &o.Name, &o.Members, &o.Owners} }
	return allOrgs.Page(r, func(after string, limit int) ([]org.Summary, error) {
		return storage.Select(org.Current.All(ctx), s.db, fields, `SELECT o.org, o.name,
			(SELECT count(*) FROM members m WHERE m.org = o.org), (SELECT count(*) FROM members m WHERE m.org = o.org AND m.is_owner)
			FROM orgs o WHERE o.org > $1 AND NOT o.is_deleted ORDER BY o.org LIMIT $2`, after, limit)
	})
}

// validateName accepts one line of text, for an organisation or a key.
func validateName(name string) error {
	if !contract.IsText(name) || strings.TrimSpace(name) == "" || utf8.RuneCountInString(name) > maxNameLength {
		return status.New(status.Invalid, "", "a name must be one line of 1 to %d characters", maxNameLength).
			WithField("name", "is not valid")
	}
	return nil
}

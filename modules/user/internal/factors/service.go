package factors

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"golang.org/x/time/rate"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/factors/db"
	"holon/modules/user/internal/sites"
	"holon/transport/status"
)

// The kinds of factor.
const (
	kindPasskey = "passkey"
	kindTOTP    = "totp"
)

// ticketTTL is the time between the two steps of a setup, or of a sign-in with a passkey.
const ticketTTL = 10 * time.Minute

// Params holds what a Service needs.
type Params struct {
	DB      *moduledb.DB
	SignIns *core.SignIns
	Tickets *core.Tickets
	Sites   *sites.Sites
	// Keys is empty on a node that offers no time-based codes.
	Keys Keys
	// Program is the program's name. Authenticator apps show it if the site has no domain.
	Program string
	Log     *slog.Logger
	Now     func() time.Time
}

// Service implements user.Factors and user.FactorAdmin.
type Service struct {
	queries *moduledb.Queries[*db.Queries]
	signIns *core.SignIns
	tickets *core.Tickets
	sites   *sites.Sites
	keys    Keys
	program string
	log     *slog.Logger
	now     func() time.Time
	// refusalLog keeps clients from filling the log with refused passkeys.
	refusalLog rate.Sometimes
}

// New returns a Service. Call it before the database is opened.
func New(p Params) *Service {
	return &Service{
		queries: moduledb.Bind(p.DB, func(_ context.Context, c sqlconn.DBTX) (*db.Queries, error) { return db.New(c), nil }),
		signIns: p.SignIns, tickets: p.Tickets, sites: p.Sites, keys: p.Keys, program: p.Program, log: p.Log, now: p.Now,
		refusalLog: rate.Sometimes{Interval: time.Second},
	}
}

// Kinds returns the sorted kinds of factor that can be set up on this node and host.
func (s *Service) Kinds(ctx context.Context, host string) ([]string, error) {
	kinds := []string{}
	site, err := s.sites.Find(ctx, host)
	if err != nil && status.CodeOf(err) != status.NotFound {
		return nil, err
	}
	if err == nil && len(s.passkeyOrigins(site)) > 0 {
		kinds = append(kinds, kindPasskey)
	}
	if len(s.keys) > 0 {
		kinds = append(kinds, kindTOTP)
	}
	return kinds, nil
}

// HasAnyKind reports whether users can set up a factor on at least one of the configured sites.
func (s *Service) HasAnyKind(ctx context.Context) bool {
	return len(s.keys) > 0 || slices.ContainsFunc(s.sites.Origins(), func(origin string) bool {
		_, host, _ := strings.Cut(origin, "://")
		_, _, err := s.findRelyingParty(ctx, host)
		return err == nil
	})
}

// ListFactors returns the caller's factors.
func (s *Service) ListFactors(ctx context.Context, _ user.ListFactorsRequest) (user.FactorList, error) {
	a, err := s.signIns.Caller(ctx)
	if err != nil {
		return user.FactorList{}, err
	}
	return s.list(ctx, a.ID)
}

// FindFactors returns the factors of an account to an operator.
func (s *Service) FindFactors(ctx context.Context, r user.FindRequest) (user.FactorList, error) {
	a, err := s.signIns.ByEmail(ctx, r.Email)
	if err != nil {
		return user.FactorList{}, core.ToStatusError(err)
	}
	return s.list(ctx, a.ID)
}

func (s *Service) list(ctx context.Context, accountID string) (user.FactorList, error) {
	return read(ctx, s, func(q *db.Queries, ctx context.Context) (list user.FactorList, err error) {
		if list.Items, err = factorsOf(ctx, q, accountID); err != nil {
			return list, err
		}
		list.RecoveryCodesLeft, err = q.CountRecoveryCodes(ctx, accountID)
		return list, err
	})
}

func factorsOf(ctx context.Context, q *db.Queries, accountID string) ([]user.Factor, error) {
	rows, err := q.FactorsOf(ctx, accountID)
	list := make([]user.Factor, len(rows))
	for i, row := range rows {
		list[i] = user.Factor{ID: row.ID, Kind: row.Kind, Name: row.Name, CreatedAt: time.UnixMicro(row.CreatedAt).UTC()}
		if row.UsedAt != 0 {
			list[i].UsedAt = time.UnixMicro(row.UsedAt).UTC()
		}
	}
	return list, err
}

// RemoveFactor removes a factor of the caller, and with the last one the recovery codes.
func (s *Service) RemoveFactor(ctx context.Context, r user.RemoveFactorRequest) (user.Session, error) {
	change := core.FactorChange{Client: r.Client, IsRemoval: true}
	session, err := s.changeFactors(ctx, change, func(ctx context.Context, q *db.Queries, a core.Account) error {
		list, err := factorsOf(ctx, q, a.ID)
		switch {
		case err != nil:
			return err
		case !slices.ContainsFunc(list, func(f user.Factor) bool { return f.ID == r.ID }):
			return status.New(status.NotFound, "factor_not_found", "the account has no such factor")
		case len(list) == 1:
			return removeAll(ctx, q, a.ID)
		}
		return q.RemoveFactor(ctx, r.ID)
	})
	if err != nil {
		return user.Session{}, err
	}
	return *session, nil
}

// ResetFactors removes all factors of an account for an operator.
func (s *Service) ResetFactors(ctx context.Context, r user.AddressRequest) (user.User, error) {
	return s.signIns.ResetFactors(ctx, r.Email, func(ctx context.Context, a core.Account) error {
		q, err := s.queries.Within(ctx)
		if err != nil {
			return err
		}
		return removeAll(ctx, q, a.ID)
	})
}

func removeAll(ctx context.Context, q *db.Queries, accountID string) error {
	if err := q.RemoveFactorsOf(ctx, accountID); err != nil {
		return err
	}
	if err := q.RemoveRecoveryCodesOf(ctx, accountID); err != nil {
		return err
	}
	return q.RemoveGuessesOf(ctx, accountID)
}

// changeFactors runs apply in the transaction of the change, and reports the kinds that are left to the core.
func (s *Service) changeFactors(ctx context.Context, c core.FactorChange, apply func(context.Context, *db.Queries, core.Account) error,
) (*user.Session, error) {
	c.Apply = func(ctx context.Context, a core.Account) (kinds []string, err error) {
		q, err := s.queries.Within(ctx)
		if err != nil {
			return nil, err
		}
		if err := apply(ctx, q, a); err != nil {
			return nil, err
		}
		list, err := factorsOf(ctx, q, a.ID)
		for _, f := range list {
			kinds = append(kinds, f.Kind)
		}
		return kinds, err
	}
	return s.signIns.ChangeFactors(ctx, c)
}

// proof records that a user has shown a code or a passkey. It runs in a transaction, and fails if another request was faster.
type proof func(ctx context.Context, q *db.Queries) error

// openSession opens a session with a second factor, if the proof succeeds.
func (s *Service) openSession(ctx context.Context, in core.SignIn, p proof) (user.Session, error) {
	in.HasSecondFactor = true
	in.Check = func(ctx context.Context, _ core.Account) error {
		q, err := s.queries.Within(ctx)
		if err != nil {
			return err
		}
		return p(ctx, q)
	}
	return s.signIns.Open(ctx, in)
}

func (s *Service) markUsed(ctx context.Context, q *db.Queries, factorID string) error {
	return q.MarkFactorUsed(ctx, db.MarkFactorUsedParams{ID: factorID, UsedAt: s.now().UnixMicro()})
}

// read runs queries outside of a transaction, and returns their result.
func read[T any](ctx context.Context, s *Service, query func(*db.Queries, context.Context) (T, error)) (result T, err error) {
	err = s.queries.Read(ctx, func(ctx context.Context, q *db.Queries) (err error) {
		result, err = query(q, ctx)
		return err
	})
	return result, err
}

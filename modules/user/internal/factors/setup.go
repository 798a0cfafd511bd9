package factors

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"
	"uuid"

	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/factors/db"
	"holon/transport/contract"
	"holon/transport/status"
)

// maxNameLength limits the name of a factor, in characters.
const maxNameLength = 64

// kindRules has the default name of each kind of factor, and how many an account can have. Each authenticator app raises the odds of a
// guess, but an account needs two to move to a new phone.
var kindRules = map[string]struct {
	defaultName string
	limit       int
}{
	kindTOTP:    {"Authenticator app", 2},
	kindPasskey: {"Passkey", 20},
}

// setupPurpose is the purpose of a ticket that holds a setup.
const setupPurpose = "factor setup"

// setup is the state between BeginFactor and AddFactor. It has either a Secret or a Passkey.
type setup struct {
	AccountID string          `json:"account_id"`
	FactorID  string          `json:"factor_id"`
	Kind      string          `json:"kind"`
	Secret    encryptedSecret `json:"secret,omitzero"`
	Passkey   ceremony        `json:"passkey,omitzero"`
}

// BeginFactor returns the challenge for a new factor.
func (s *Service) BeginFactor(ctx context.Context, r user.BeginFactorRequest) (user.FactorChallenge, error) {
	a, err := s.signIns.Owner(ctx, r.SignInToken)
	if err != nil {
		return user.FactorChallenge{}, err
	}
	var begin func(context.Context, core.Account, string, *setup) (user.FactorChallenge, error)
	switch r.Kind {
	case kindTOTP:
		begin = s.beginTOTP
	case kindPasskey:
		begin = s.beginPasskey
	default:
		return user.FactorChallenge{}, invalidFieldError("kind", "must be totp or passkey")
	}
	// AddFactor checks the limit too, but by then the user's device has stored the factor.
	err = s.queries.Read(ctx, func(ctx context.Context, q *db.Queries) error { return checkLimit(ctx, q, a.ID, r.Kind) })
	if err != nil {
		return user.FactorChallenge{}, err
	}
	state := setup{AccountID: a.ID, FactorID: uuid.NewV7().String(), Kind: r.Kind}
	challenge, err := begin(ctx, a, r.Host, &state)
	if err != nil {
		return user.FactorChallenge{}, err
	}
	challenge.Ticket, err = s.tickets.Seal(ctx, setupPurpose, state, ticketTTL)
	return challenge, err
}

// AddFactor checks the response to a challenge, and stores the factor.
func (s *Service) AddFactor(ctx context.Context, r user.AddFactorRequest) (user.AddFactorReply, error) {
	state, store, err := s.confirmSetup(ctx, r)
	if err != nil {
		return user.AddFactorReply{}, err
	}
	factor := user.Factor{
		ID: state.FactorID, Kind: state.Kind, Name: cmp.Or(strings.TrimSpace(r.Name), kindRules[state.Kind].defaultName),
		CreatedAt: s.now().UTC().Truncate(time.Microsecond),
	}
	var codes []string
	change := core.FactorChange{Token: r.SignInToken, Client: r.Client}
	session, err := s.changeFactors(ctx, change, func(ctx context.Context, q *db.Queries, a core.Account) (err error) {
		codes = nil // the transaction may run again
		if err := s.tickets.Use(ctx, r.Ticket); err != nil {
			return err
		}
		if err := insertFactor(ctx, q, a.ID, factor); err != nil {
			return err
		}
		if err := store(ctx, q); err != nil {
			return err
		}
		if len(a.Factors) == 0 {
			codes, err = replaceRecoveryCodes(ctx, q, a.ID)
		}
		return err
	})
	if err != nil {
		return user.AddFactorReply{}, err
	}
	return user.AddFactorReply{Factor: factor, RecoveryCodes: codes, Session: session}, nil
}

// confirmSetup checks a request to add a factor. It returns the ticket's setup, and the function that stores the secret or the passkey.
func (s *Service) confirmSetup(ctx context.Context, r user.AddFactorRequest) (state setup, store proof, err error) {
	a, err := s.signIns.Owner(ctx, r.SignInToken)
	if err != nil {
		return state, nil, err
	}
	if !contract.IsText(r.Name) || utf8.RuneCountInString(r.Name) > maxNameLength {
		return state, nil, invalidFieldError("name", fmt.Sprintf("must be text of at most %d characters", maxNameLength))
	}
	if err := s.tickets.Open(ctx, setupPurpose, r.Ticket, &state); err != nil {
		return state, nil, err
	}
	switch {
	case state.AccountID != a.ID:
		err = core.ErrInvalidTicket
	case state.Kind == kindTOTP:
		store, err = s.confirmTOTP(state, r.Code)
	default:
		store, err = s.confirmPasskey(ctx, state, r.Credential)
	}
	return state, store, err
}

func insertFactor(ctx context.Context, q *db.Queries, accountID string, f user.Factor) error {
	if err := checkLimit(ctx, q, accountID, f.Kind); err != nil {
		return err
	}
	return q.AddFactor(ctx, db.AddFactorParams{
		ID: f.ID, AccountID: accountID, Kind: f.Kind, Name: f.Name, CreatedAt: f.CreatedAt.UnixMicro(),
	})
}

// checkLimit fails unless the account can have another factor of this kind.
func checkLimit(ctx context.Context, q *db.Queries, accountID, kind string) error {
	count, err := q.CountFactors(ctx, db.CountFactorsParams{AccountID: accountID, Kind: kind})
	if limit := kindRules[kind].limit; err == nil && count >= int64(limit) {
		return status.New(status.Conflict, "too_many_factors", "an account can have %d factors of the kind %s", limit, kind).
			With(status.DetailHint, "remove one first")
	}
	return err
}

func invalidFieldError(field, problem string) error {
	return status.New(status.Invalid, "", "%s %s", field, problem).WithField(field, problem)
}

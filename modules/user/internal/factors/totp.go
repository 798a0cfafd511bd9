package factors

import (
	"cmp"
	"context"
	"strings"
	"time"
	"unicode"

	"github.com/pquerna/otp/hotp"
	"github.com/pquerna/otp/totp"

	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/factors/db"
	"holon/transport/status"
)

// These are the defaults of RFC 6238. Some authenticator apps ignore any other values.
const (
	codeLength  = 6
	stepSeconds = 30
)

var errWrongCode = status.New(status.Unauthenticated, "wrong_code", "the code is wrong, or has been used").
	With(status.DetailHint, "enter the next code that the authenticator app shows, or an unused recovery code")

var errNothingToCheck = status.New(status.Unauthenticated, "wrong_code", "the account has no second factor yet").
	With(status.DetailHint, "set one up: put the sign_in_token into the body of POST /users/me/factors/challenge")

// SignInWithCode completes a sign-in with a time-based code or a recovery code.
func (s *Service) SignInWithCode(ctx context.Context, r user.SignInWithCodeRequest) (user.Session, error) {
	a, err := s.signIns.Pending(ctx, r.SignInToken)
	if err != nil {
		return user.Session{}, err
	}
	if !a.HasSecondFactor() {
		return user.Session{}, errNothingToCheck
	}
	code := withoutSeparators(r.Code)
	p := recoveryCodeProof(a.ID, code)
	if len(code) == codeLength {
		if p, err = s.checkTOTP(ctx, a.ID, code); err != nil {
			return user.Session{}, err
		}
	}
	return s.openSession(ctx, core.SignIn{AccountID: a.ID, Token: r.SignInToken, Client: r.Client, Replaces: r.Replaces}, p)
}

// checkTOTP compares a code with those of the account's authenticator apps, and returns the proof that uses it up.
func (s *Service) checkTOTP(ctx context.Context, accountID, code string) (proof, error) {
	rows, err := read(ctx, s, func(q *db.Queries, ctx context.Context) ([]db.SecretsOfRow, error) {
		return q.SecretsOf(ctx, accountID)
	})
	if err != nil {
		return nil, err
	}
	var refusal error = errWrongCode
	secrets := map[string]string{}
	for _, row := range rows {
		if secret, err := s.keys.decrypt(accountID, row.FactorID, encryptedSecret{row.KeyID, row.Ciphertext}); err == nil {
			secrets[row.FactorID] = secret
		} else {
			refusal = err // the code may be right
		}
	}
	if len(secrets) == 0 {
		return nil, refusal
	}
	if err := s.countGuess(ctx, accountID); err != nil {
		return nil, err
	}
	for factorID, secret := range secrets {
		if step, ok := findStep(secret, code, s.now()); ok {
			return s.stepProof(accountID, factorID, step), nil
		}
	}
	return nil, refusal
}

// stepProof returns the proof that uses up the code of a time step, and all older codes.
func (s *Service) stepProof(accountID, factorID string, step int64) proof {
	return func(ctx context.Context, q *db.Queries) error {
		used, err := q.UseStep(ctx, db.UseStepParams{FactorID: factorID, UsedStep: step})
		if err != nil || used == 0 {
			return cmp.Or(err, error(errWrongCode))
		}
		if err := refundGuess(ctx, q, accountID); err != nil {
			return err
		}
		return s.markUsed(ctx, q, factorID)
	}
}

// findStep returns the newest time step that has this code, among the current step and its two neighbours. totp.Validate would not say
// which step it was.
func findStep(secret, code string, now time.Time) (step int64, ok bool) {
	current := now.Unix() / stepSeconds
	for step := current + 1; step >= current-1; step-- {
		if hotp.Validate(code, uint64(step), secret) {
			return step, true
		}
	}
	return 0, false
}

func withoutSeparators(code string) string {
	return strings.Join(strings.FieldsFunc(code, func(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Pd, r) }), "")
}

// beginTOTP makes a secret, and adds it to the setup in encrypted form.
func (s *Service) beginTOTP(ctx context.Context, a core.Account, host string, state *setup) (user.FactorChallenge, error) {
	if len(s.keys) == 0 {
		return user.FactorChallenge{}, errNoKey
	}
	key, err := totp.Generate(totp.GenerateOpts{Issuer: s.issuer(ctx, host), AccountName: a.Email})
	if err != nil {
		return user.FactorChallenge{}, err
	}
	qr, err := qrDataURL(key)
	if err != nil {
		return user.FactorChallenge{}, err
	}
	state.Secret = s.keys.encrypt(a.ID, state.FactorID, key.Secret())
	return user.FactorChallenge{Secret: key.Secret(), URI: key.URL(), QR: qr}, nil
}

// issuer returns the name under which an authenticator app lists the codes. It is only a label, so an unknown host is no error.
func (s *Service) issuer(ctx context.Context, host string) string {
	site, err := s.sites.Find(ctx, host)
	if err != nil {
		site, _ = s.sites.Main()
	}
	return cmp.Or(site.PasskeyDomain, s.program, "holon") // a test's node has no program name
}

// confirmTOTP checks the first code of a setup, and returns the function that stores the secret. That code then counts as used.
func (s *Service) confirmTOTP(state setup, code string) (proof, error) {
	secret, err := s.keys.decrypt(state.AccountID, state.FactorID, state.Secret)
	if err != nil {
		return nil, err
	}
	step, ok := findStep(secret, withoutSeparators(code), s.now())
	if !ok {
		return nil, status.New(status.Invalid, "wrong_code", "the code is wrong").WithField("code", "is wrong").
			With(status.DetailHint, "enter the code that the authenticator app shows now, and check the clock of its device")
	}
	return func(ctx context.Context, q *db.Queries) error {
		return q.AddSecret(ctx, db.AddSecretParams{
			FactorID: state.FactorID, KeyID: state.Secret.KeyID, Ciphertext: state.Secret.Ciphertext, UsedStep: step,
		})
	}, nil
}

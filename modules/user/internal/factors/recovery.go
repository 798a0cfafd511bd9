package factors

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"strings"

	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/factors/db"
	"holon/transport/status"
)

// A recovery code has 24 characters of base32, which are 120 random bits. So guesses need no limit, and a fast hash is enough.
const (
	recoveryCodeCount  = 10
	recoveryCodeGroups = 6
	recoveryGroupSize  = 4
)

// ReplaceRecoveryCodes gives the caller new recovery codes.
func (s *Service) ReplaceRecoveryCodes(ctx context.Context, _ user.ReplaceRecoveryCodesRequest) (user.RecoveryCodes, error) {
	var codes []string
	_, err := s.changeFactors(ctx, core.FactorChange{}, func(ctx context.Context, q *db.Queries, a core.Account) (err error) {
		if len(a.Factors) == 0 {
			return status.New(status.Conflict, "no_second_factor", "only an account with a second factor has recovery codes").
				With(status.DetailHint, "add a factor first")
		}
		codes, err = replaceRecoveryCodes(ctx, q, a.ID)
		return err
	})
	if err != nil {
		return user.RecoveryCodes{}, err
	}
	return user.RecoveryCodes{Codes: codes}, nil
}

func replaceRecoveryCodes(ctx context.Context, q *db.Queries, accountID string) ([]string, error) {
	if err := q.RemoveRecoveryCodesOf(ctx, accountID); err != nil {
		return nil, err
	}
	codes := make([]string, recoveryCodeCount)
	for i := range codes {
		codes[i] = newRecoveryCode()
		if err := q.AddRecoveryCode(ctx, db.AddRecoveryCodeParams{AccountID: accountID, Digest: recoveryDigest(codes[i])}); err != nil {
			return nil, err
		}
	}
	return codes, nil
}

func newRecoveryCode() string {
	groups := make([]string, recoveryCodeGroups)
	for i := range groups {
		groups[i] = rand.Text()[:recoveryGroupSize]
	}
	return strings.Join(groups, "-")
}

// lookalikes replaces the digits that base32 lacks with the letters that they resemble.
var lookalikes = strings.NewReplacer("0", "O", "1", "I", "8", "B")

// recoveryDigest is the same for all ways to type a code.
func recoveryDigest(code string) []byte {
	digest := sha256.Sum256([]byte(lookalikes.Replace(strings.ToUpper(withoutSeparators(code)))))
	return digest[:]
}

// recoveryCodeProof returns the proof that uses up a recovery code.
func recoveryCodeProof(accountID, code string) proof {
	return func(ctx context.Context, q *db.Queries) error {
		used, err := q.UseRecoveryCode(ctx, db.UseRecoveryCodeParams{AccountID: accountID, Digest: recoveryDigest(code)})
		if err == nil && used == 0 {
			return errWrongCode
		}
		return err
	}
}

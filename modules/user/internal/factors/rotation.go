package factors

import (
	"context"

	"holon/modules/user"
	"holon/modules/user/internal/factors/db"
)

// reencryptPageSize limits the secrets that one transaction encrypts again.
const reencryptPageSize = 200

// ReencryptFactors encrypts a page of secrets with the first key. An operator starts it, because a node cannot know when all other
// replicas have that key.
func (s *Service) ReencryptFactors(ctx context.Context, r user.ReencryptFactorsRequest) (reply user.ReencryptFactorsReply, err error) {
	if len(s.keys) == 0 {
		return reply, errNoKey
	}
	err = s.queries.Write(ctx, func(ctx context.Context, q *db.Queries) error {
		reply = user.ReencryptFactorsReply{}
		page := db.SecretsOfOtherKeysParams{KeyID: s.keys[0].id, FactorID: r.Cursor, Limit: reencryptPageSize}
		rows, err := q.SecretsOfOtherKeys(ctx, page)
		if err != nil {
			return err
		}
		if len(rows) == reencryptPageSize {
			reply.NextCursor = rows[len(rows)-1].FactorID
		}
		for _, row := range rows {
			secret, err := s.keys.decrypt(row.AccountID, row.FactorID, encryptedSecret{row.KeyID, row.Ciphertext})
			if err != nil {
				reply.Unreadable++
				continue
			}
			e := s.keys.encrypt(row.AccountID, row.FactorID, secret)
			err = q.ReplaceSecret(ctx, db.ReplaceSecretParams{KeyID: e.KeyID, Ciphertext: e.Ciphertext, FactorID: row.FactorID})
			if err != nil {
				return err
			}
			reply.Reencrypted++
		}
		return nil
	})
	return reply, err
}

// LogKeyProblems logs how many stored secrets need a key that this node lacks, and how many need one of its older keys.
func (s *Service) LogKeyProblems(ctx context.Context) error {
	counts, err := read(ctx, s, (*db.Queries).CountSecretsByKey)
	if err != nil {
		return err
	}
	var unreadable, outdated int64
	for _, count := range counts {
		switch i := s.keys.index(count.KeyID); {
		case i < 0:
			unreadable += count.Secrets
		case i > 0:
			outdated += count.Secrets
		}
	}
	if unreadable > 0 {
		s.log.ErrorContext(ctx, "some time-based codes do not work, because user.factor_keys lacks their key", "factors", unreadable,
			"hint", "put the key back; if it is lost, these users need a passkey, a recovery code or holon user reset-factors")
	}
	if outdated > 0 {
		s.log.WarnContext(ctx, "some time-based codes still need an older key of user.factor_keys", "factors", outdated,
			"hint", "when all nodes have the same first key, run holon user reencrypt-factors")
	}
	return nil
}

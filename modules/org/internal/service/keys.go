package service

import (
	"cmp"
	"context"
	"time"

	"holon/modules/org"
	"holon/modules/org/internal/secret"
	"holon/modules/storage"
	"holon/transport/status"
)

const maxKeySeconds = 3650 * 24 * 60 * 60

var errKeyNotFound = status.New(status.NotFound, "key_not_found", "the organisation has no such key")

// CreateKey implements org.Keys.
func (s *Service) CreateKey(ctx context.Context, r org.CreateKeyRequest) (org.NewKey, error) {
	id, text := secret.NewKey()
	key := org.Key{ID: id, Name: r.Name, Roles: newRoleSet(r.Roles...), CreatedAt: now()}
	if r.TTL != 0 {
		key.ExpiresAt = new(key.CreatedAt.Add(time.Duration(r.TTL) * time.Second))
	}
	err := s.asAdmin(ctx, func(ctx context.Context, _ roleSet) error {
		roles, err := parseRoles(r.Roles, s.config.Roles)
		if err := cmp.Or(err, validateName(r.Name), validateTTL(r.TTL)); err != nil {
			return err
		}
		if err := s.requireRoomForKey(ctx); err != nil {
			return err
		}
		err = s.exec(ctx, `INSERT INTO api_keys (id, name, roles, digest, created_at, expires_at) VALUES ($1, $2, $3, $4, $5, $6)`,
			id, key.Name, roles, secret.Digest(text), key.CreatedAt, key.ExpiresAt)
		if err != nil {
			return err
		}
		return s.outbox.Publish(ctx, org.KeyWasCreated.Fact(org.Changed{ID: id}))
	})
	return org.NewKey{Key: key, Text: text}, err
}

func validateTTL(seconds int64) error {
	if seconds < 0 || seconds > maxKeySeconds {
		return status.New(status.Invalid, "", "ttl must be from 0 to %d seconds", maxKeySeconds).WithField("ttl", "is out of range")
	}
	return nil
}

func (s *Service) requireRoomForKey(ctx context.Context) error {
	n, err := s.count(ctx, `SELECT count(*) FROM api_keys`)
	if err == nil && n >= s.config.MaxKeys {
		return status.New(status.Conflict, "too_many_keys", "the organisation has %d keys, which is the limit", n).
			With(status.DetailHint, "revoke one first; expired keys count too")
	}
	return err
}

// ListKeys implements org.Keys.
func (s *Service) ListKeys(ctx context.Context, _ struct{}) (list org.List[org.Key], err error) {
	if _, err := s.requireAdmin(ctx); err != nil {
		return list, err
	}
	fields := func(k *org.Key) []any { return []any{&k.ID, &k.Name, scanRoles(&k.Roles), &k.CreatedAt, &k.ExpiresAt} }
	list.Items, err = storage.Select(ctx, s.db, fields,
		`SELECT id, name, roles, created_at, expires_at FROM api_keys ORDER BY created_at, id`)
	return list, err
}

// RevokeKey implements org.Keys.
func (s *Service) RevokeKey(ctx context.Context, r org.ItemRef) (struct{}, error) {
	return struct{}{}, s.asAdmin(ctx, func(ctx context.Context, _ roleSet) error {
		if err := storage.ExecOne(ctx, s.db, errKeyNotFound, `DELETE FROM api_keys WHERE id = $1`, r.ID); err != nil {
			return err
		}
		return s.publishChange(ctx, org.KeyWasRevoked.Fact(org.Changed(r)))
	})
}

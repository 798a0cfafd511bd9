package store

import (
	"context"
	"crypto/ed25519"
	"database/sql"
	"errors"

	"holon/modules/user/internal/core"
	"holon/modules/user/internal/store/db"
)

// signingKeyRows reads and writes the tables of the keys that sign access tokens and device tokens, as a core.SigningKeyRows.
type signingKeyRows struct{ q *db.Queries }

func (r signingKeyRows) List(ctx context.Context) ([]core.SigningKey, error) {
	list, err := r.q.SigningKeys(ctx)
	return convertAll(list, err, func(row db.SigningKey) (core.SigningKey, error) {
		return core.SigningKey{
			ID: row.ID, State: row.State, Private: ed25519.PrivateKey(row.PrivateKey),
			CreatedAt: fromMicros(row.CreatedAt), RetiredAt: fromMicros(row.RetiredAt),
		}, nil
	})
}

func (r signingKeyRows) Put(ctx context.Context, k core.SigningKey) error {
	return r.q.PutSigningKey(ctx, db.PutSigningKeyParams{
		ID: k.ID, State: k.State, PrivateKey: k.Private, CreatedAt: toMicros(k.CreatedAt), RetiredAt: toMicros(k.RetiredAt),
	})
}

func (r signingKeyRows) Remove(ctx context.Context, id string) error {
	return r.q.RemoveSigningKey(ctx, id)
}

func (r signingKeyRows) DeviceKey(ctx context.Context) ([]byte, error) {
	key, err := r.q.DeviceSecret(ctx)
	if errors.Is(err, sql.ErrNoRows) {
		return nil, nil
	}
	return key, err
}

func (r signingKeyRows) AddDeviceKey(ctx context.Context, key []byte) error {
	return r.q.InsertDeviceSecret(ctx, key)
}

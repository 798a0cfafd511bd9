package store

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"holon/modules/storage"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/store/db"
)

// apiKeyRows reads and writes the table of API keys, as a core.APIKeyRows.
type apiKeyRows struct{ q *db.Queries }

func (r apiKeyRows) ByID(ctx context.Context, id string) (core.APIKey, error) {
	if !isStorableText(id) {
		return core.APIKey{}, core.ErrNotFound
	}
	row, err := r.q.APIKey(ctx, id)
	if err != nil {
		return core.APIKey{}, translateNoRowsError(err)
	}
	return apiKeyFromRow(row)
}

func (r apiKeyRows) ListAfter(ctx context.Context, owner, name string, limit int) ([]core.APIKey, error) {
	list, err := r.q.APIKeysAfter(ctx, db.APIKeysAfterParams{Owner: owner, Name: name, MaxRows: int32(limit)})
	return convertAll(list, err, func(row db.APIKeysAfterRow) (core.APIKey, error) { return apiKeyFromRow(db.APIKeyRow(row)) })
}

func (r apiKeyRows) CountByOwner(ctx context.Context, owner string) (int, error) {
	n, err := r.q.CountAPIKeys(ctx, owner)
	return int(n), err
}

// Insert reports the violation of a unique index as core.ErrKeyNameTaken. IDs are random, so only the name can collide.
func (r apiKeyRows) Insert(ctx context.Context, k core.APIKey) error {
	scopes, err := json.Marshal(k.Scopes)
	if err != nil {
		return fmt.Errorf("write the scopes of an API key: %w", err)
	}
	err = r.q.InsertAPIKey(ctx, db.InsertAPIKeyParams{
		ID: k.ID, Owner: k.Owner, Name: k.Name, Digest: k.Digest, Scopes: string(scopes),
		CreatedAt: toMicros(k.CreatedAt), ExpiresAt: toMicros(k.ExpiresAt),
	})
	if storage.IsUnique(err) {
		return core.ErrKeyNameTaken
	}
	return err
}

func (r apiKeyRows) Remove(ctx context.Context, id string) error {
	return r.q.RemoveAPIKey(ctx, id)
}

func (r apiKeyRows) RemoveExpired(ctx context.Context, owner string, now time.Time) error {
	return r.q.RemoveExpiredAPIKeys(ctx, db.RemoveExpiredAPIKeysParams{Owner: owner, Now: toMicros(now)})
}

func apiKeyFromRow(row db.APIKeyRow) (core.APIKey, error) {
	k := core.APIKey{
		ID: row.ApiKey.ID, Owner: row.ApiKey.Owner, Name: row.ApiKey.Name, Digest: row.ApiKey.Digest, OwnerEmail: row.Email,
		CreatedAt: fromMicros(row.ApiKey.CreatedAt), ExpiresAt: fromMicros(row.ApiKey.ExpiresAt), OwnerSuspended: row.Suspended,
	}
	if err := json.Unmarshal([]byte(row.ApiKey.Scopes), &k.Scopes); err != nil {
		return k, fmt.Errorf("read the scopes of API key %s: %w", k.ID, err)
	}
	return k, nil
}

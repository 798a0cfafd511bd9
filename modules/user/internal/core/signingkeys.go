package core

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"slices"
	"time"

	"holon/modules/user"
	"holon/transport/status"
)

// The states of a signing key, in the order it passes through them. A next key is published before it signs, so that
// whoever checks tokens knows it by then; a previous one stays until the last token it signed has expired.
const (
	KeyNext     = "next"
	KeyCurrent  = "current"
	KeyPrevious = "previous"
)

// retiredKeyMargin is how much longer than its last token a previous key is kept, for clocks that disagree.
const retiredKeyMargin = time.Minute

// SigningKey is an Ed25519 key pair. RetiredAt is zero until it is a previous one.
type SigningKey struct {
	ID, State string
	Private   ed25519.PrivateKey
	CreatedAt time.Time
	RetiredAt time.Time
}

// SigningKeyRows are the operations on the table of signing keys.
type SigningKeyRows interface {
	// List returns all keys, oldest first.
	List(ctx context.Context) ([]SigningKey, error)
	// Put inserts a key. If the key exists, it changes only State and RetiredAt.
	Put(ctx context.Context, k SigningKey) error
	Remove(ctx context.Context, id string) error
}

// List creates, publishes and rotates the keys that sign access tokens.
type SigningKeys struct {
	store Store[SigningKeyRows]
	now   func() time.Time
	// leadTime is how long a next key must have been published before it may sign. tokenTTL is the lifetime of an access token.
	leadTime, tokenTTL time.Duration
}

// EnsureKeys makes the first keys of a new store.
func (k *SigningKeys) EnsureKeys(ctx context.Context) error {
	return k.store.Update(ctx, func(ctx context.Context, rows SigningKeyRows) error {
		keys, err := rows.List(ctx)
		if err != nil {
			return err
		}
		for _, state := range []string{KeyCurrent, KeyNext} {
			if findKey(keys, state) != nil {
				continue
			}
			if err := rows.Put(ctx, k.newKey(state)); err != nil {
				return err
			}
		}
		return nil
	})
}

// currentSigningKey returns the key that signs now. It is read each time: another node may have rotated the keys.
func currentSigningKey(ctx context.Context, rows SigningKeyRows) (*SigningKey, error) {
	keys, err := rows.List(ctx)
	if err != nil {
		return nil, err
	}
	k := findKey(keys, KeyCurrent)
	if k == nil {
		return nil, status.New(status.Unavailable, "", "the module has not started")
	}
	return k, nil
}

// Keys returns the public keys.
func (k *SigningKeys) Keys(ctx context.Context, _ user.KeysRequest) (user.KeySet, error) {
	var keys []SigningKey
	err := k.store.View(ctx, func(ctx context.Context, rows SigningKeyRows) (err error) {
		keys, err = rows.List(ctx)
		return err
	})
	if err != nil {
		return user.KeySet{}, err
	}
	return k.publicKeys(keys), nil
}

// RotateKeys lets the next key sign.
func (k *SigningKeys) RotateKeys(ctx context.Context, _ user.RotateKeysRequest) (user.KeySet, error) {
	newNext := k.newKey(KeyNext)
	if err := k.clampFutureTimes(ctx); err != nil {
		return user.KeySet{}, err
	}
	var after []SigningKey
	err := k.store.Update(ctx, func(ctx context.Context, rows SigningKeyRows) error {
		keys, err := rows.List(ctx)
		if err != nil {
			return err
		}
		if after, err = k.rotate(keys, newNext); err != nil {
			return err
		}
		for _, key := range after {
			if err := rows.Put(ctx, key); err != nil {
				return err
			}
		}
		for _, key := range keys {
			if !slices.ContainsFunc(after, func(kept SigningKey) bool { return kept.ID == key.ID }) {
				if err := rows.Remove(ctx, key.ID); err != nil {
					return err
				}
			}
		}
		return nil
	})
	if err != nil {
		return user.KeySet{}, err
	}
	return k.publicKeys(after), nil
}

// clampFutureTimes takes keys that were made or retired in the future, by a clock that was ahead, for such of now. They would keep others
// from signing until that time.
func (k *SigningKeys) clampFutureTimes(ctx context.Context) error {
	return k.store.Update(ctx, func(ctx context.Context, rows SigningKeyRows) error {
		keys, err := rows.List(ctx)
		if err != nil {
			return err
		}
		now := k.now()
		for _, key := range keys {
			if !key.CreatedAt.After(now) && !key.RetiredAt.After(now) {
				continue
			}
			key.CreatedAt, key.RetiredAt = earlier(key.CreatedAt, now), earlier(key.RetiredAt, now)
			// Putting a key that is there leaves the time when it was made.
			if err := errors.Join(rows.Remove(ctx, key.ID), rows.Put(ctx, key)); err != nil {
				return err
			}
		}
		return nil
	})
}

// rotate returns the keys as they are after a rotation.
func (k *SigningKeys) rotate(keys []SigningKey, newNext SigningKey) ([]SigningKey, error) {
	now := k.now()
	var after []SigningKey
	for _, key := range keys {
		switch key.State {
		case KeyNext:
			if wait := k.leadTime - now.Sub(key.CreatedAt); wait > 0 {
				return nil, status.New(status.Conflict, "next_key_too_young",
					"the next key was published %s ago and gateways are given %s to learn it",
					now.Sub(key.CreatedAt).Round(time.Second), k.leadTime).
					With(status.DetailHint, fmt.Sprintf("try again in %s", wait.Round(time.Second)))
			}
			key.State = KeyCurrent
		case KeyCurrent:
			key.State, key.RetiredAt = KeyPrevious, now
		case KeyPrevious:
			if k.isExpired(key, now) {
				continue
			}
		}
		after = append(after, key)
	}
	return append(after, newNext), nil
}

// isExpired reports whether k is a previous key whose tokens have all expired.
func (k *SigningKeys) isExpired(key SigningKey, now time.Time) bool {
	return key.State == KeyPrevious && now.After(key.RetiredAt.Add(k.tokenTTL+retiredKeyMargin))
}

func (k *SigningKeys) newKey(state string) SigningKey {
	return SigningKey{ID: newID().String(), State: state, Private: ed25519.NewKeyFromSeed(randomBytes(ed25519.SeedSize)), CreatedAt: k.now()}
}

// publicKeys leaves out what has expired since the last rotation.
func (k *SigningKeys) publicKeys(keys []SigningKey) user.KeySet {
	set := user.KeySet{Keys: []user.Key{}}
	now := k.now()
	for _, key := range keys {
		if k.isExpired(key, now) {
			continue
		}
		public, _ := key.Private.Public().(ed25519.PublicKey)
		set.Keys = append(set.Keys, user.Key{ID: key.ID, State: key.State, Public: public, CreatedAt: key.CreatedAt})
	}
	return set
}

// findKey returns the first key that has the state, or nil.
func findKey(keys []SigningKey, state string) *SigningKey {
	if i := slices.IndexFunc(keys, func(k SigningKey) bool { return k.State == state }); i >= 0 {
		return &keys[i]
	}
	return nil
}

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

// keyGrace is how much longer than its last token a previous key is kept, for clocks that disagree.
const keyGrace = time.Minute

// SigningKey is an Ed25519 key pair. RetiredAt is zero until it is a previous one.
type SigningKey struct {
	ID, State string
	Private   ed25519.PrivateKey
	CreatedAt time.Time
	RetiredAt time.Time
}

// SigningKeyRows are the operations on the table of signing keys.
type SigningKeyRows interface {
	// SigningKeys returns all keys, oldest first.
	SigningKeys(ctx context.Context) ([]SigningKey, error)
	// PutSigningKey inserts a key. If the key exists, it changes only State and RetiredAt.
	PutSigningKey(ctx context.Context, k SigningKey) error
	RemoveSigningKey(ctx context.Context, id string) error
}

// SigningKeys creates, publishes and rotates the keys that sign access tokens.
type SigningKeys struct {
	store Store[SigningKeyRows]
	now   func() time.Time
	// lead is how long a next key must have been published before it may sign. tokenTTL is the lifetime of an access token.
	lead, tokenTTL time.Duration
}

// Start makes the first keys of a new store.
func (c *SigningKeys) Start(ctx context.Context) error {
	return c.store.Update(ctx, func(ctx context.Context, rows SigningKeyRows) error {
		keys, err := rows.SigningKeys(ctx)
		if err != nil {
			return err
		}
		for _, state := range []string{KeyCurrent, KeyNext} {
			if findKey(keys, state) != nil {
				continue
			}
			if err := rows.PutSigningKey(ctx, c.newKey(state)); err != nil {
				return err
			}
		}
		return nil
	})
}

// signer returns the key that signs now. It is read each time: another node may have rotated the keys.
func signer(ctx context.Context, rows SigningKeyRows) (*SigningKey, error) {
	keys, err := rows.SigningKeys(ctx)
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
func (c *SigningKeys) Keys(ctx context.Context, _ user.KeysRequest) (user.KeySet, error) {
	var keys []SigningKey
	err := c.store.View(ctx, func(ctx context.Context, rows SigningKeyRows) (err error) {
		keys, err = rows.SigningKeys(ctx)
		return err
	})
	if err != nil {
		return user.KeySet{}, err
	}
	return c.publicKeys(keys), nil
}

// RotateKeys lets the next key sign.
func (c *SigningKeys) RotateKeys(ctx context.Context, _ user.RotateKeysRequest) (user.KeySet, error) {
	fresh := c.newKey(KeyNext)
	if err := c.redateKeys(ctx); err != nil {
		return user.KeySet{}, err
	}
	var after []SigningKey
	err := c.store.Update(ctx, func(ctx context.Context, rows SigningKeyRows) error {
		keys, err := rows.SigningKeys(ctx)
		if err != nil {
			return err
		}
		if after, err = c.rotate(keys, fresh); err != nil {
			return err
		}
		for _, k := range after {
			if err := rows.PutSigningKey(ctx, k); err != nil {
				return err
			}
		}
		for _, k := range keys {
			if !slices.ContainsFunc(after, func(kept SigningKey) bool { return kept.ID == k.ID }) {
				if err := rows.RemoveSigningKey(ctx, k.ID); err != nil {
					return err
				}
			}
		}
		return nil
	})
	if err != nil {
		return user.KeySet{}, err
	}
	return c.publicKeys(after), nil
}

// redateKeys takes keys that were made or retired in the future, by a clock that was ahead, for such of now. They would keep others
// from signing until that time.
func (c *SigningKeys) redateKeys(ctx context.Context) error {
	return c.store.Update(ctx, func(ctx context.Context, rows SigningKeyRows) error {
		keys, err := rows.SigningKeys(ctx)
		if err != nil {
			return err
		}
		now := c.now()
		for _, k := range keys {
			if !k.CreatedAt.After(now) && !k.RetiredAt.After(now) {
				continue
			}
			k.CreatedAt, k.RetiredAt = earlier(k.CreatedAt, now), earlier(k.RetiredAt, now)
			// Putting a key that is there leaves the time when it was made.
			if err := errors.Join(rows.RemoveSigningKey(ctx, k.ID), rows.PutSigningKey(ctx, k)); err != nil {
				return err
			}
		}
		return nil
	})
}

// rotate returns the keys as they are after a rotation.
func (c *SigningKeys) rotate(keys []SigningKey, fresh SigningKey) ([]SigningKey, error) {
	now := c.now()
	var after []SigningKey
	for _, k := range keys {
		switch k.State {
		case KeyNext:
			if wait := c.lead - now.Sub(k.CreatedAt); wait > 0 {
				return nil, status.New(status.Conflict, "next_key_too_young",
					"the next key was published %s ago and gateways are given %s to learn it",
					now.Sub(k.CreatedAt).Round(time.Second), c.lead).
					With(status.DetailHint, fmt.Sprintf("try again in %s", wait.Round(time.Second)))
			}
			k.State = KeyCurrent
		case KeyCurrent:
			k.State, k.RetiredAt = KeyPrevious, now
		case KeyPrevious:
			if c.isExpired(k, now) {
				continue
			}
		}
		after = append(after, k)
	}
	return append(after, fresh), nil
}

// isExpired reports whether k is a previous key whose tokens have all expired.
func (c *SigningKeys) isExpired(k SigningKey, now time.Time) bool {
	return k.State == KeyPrevious && now.After(k.RetiredAt.Add(c.tokenTTL+keyGrace))
}

func (c *SigningKeys) newKey(state string) SigningKey {
	return SigningKey{ID: newID().String(), State: state, Private: ed25519.NewKeyFromSeed(random(ed25519.SeedSize)), CreatedAt: c.now()}
}

// publicKeys leaves out what has expired since the last rotation.
func (c *SigningKeys) publicKeys(keys []SigningKey) user.KeySet {
	set := user.KeySet{Keys: []user.Key{}}
	now := c.now()
	for _, k := range keys {
		if c.isExpired(k, now) {
			continue
		}
		public, _ := k.Private.Public().(ed25519.PublicKey)
		set.Keys = append(set.Keys, user.Key{ID: k.ID, State: k.State, Public: public, CreatedAt: k.CreatedAt})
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

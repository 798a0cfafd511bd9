package core

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"slices"
	"time"
	"uuid"

	"holon/modules/user"
	"holon/transport/status"
)

// A signing key passes through these states in order. In the state "next", the key is published but does not sign yet, so that
// gateways can fetch it in time. In the state "previous", the key no longer signs, but stays published until its last token has
// expired.
const (
	KeyNext     = "next"
	KeyCurrent  = "current"
	KeyPrevious = "previous"
)

// retiredKeyMargin is how long a retired signing key is kept after its last token has expired, in case clocks differ.
const retiredKeyMargin = time.Minute

// SigningKey is an Ed25519 key pair. RetiredAt is zero until the key's state becomes KeyPrevious.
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
	// DeviceKey returns the secret of device tokens, or nil if there is none. AddDeviceKey stores that secret, unless there is one.
	DeviceKey(ctx context.Context) ([]byte, error)
	AddDeviceKey(ctx context.Context, key []byte) error
}

// SigningKeys creates, publishes and rotates the keys that sign access tokens.
//
// A new signing key is published for user.key_lead (one minute by default) before it signs, so that gateways know the signing key before
// they see its access tokens. The cost is that a second rotation within that time is refused, with an error that says how long to wait.
//
// A retired signing key stays until its last access token has expired, however many rotations happen meanwhile. Keeping only one retired
// signing key would end valid access tokens early.
type SigningKeys struct {
	store Store[SigningKeyRows]
	now   func() time.Time
	// leadTime is how long a new key must have been published before it may sign, so that gateways can fetch it first. tokenTTL is the
	// lifetime of an access token.
	leadTime, tokenTTL time.Duration
}

// EnsureKeys creates the key that signs access tokens, the key that will replace it, and the secret of device tokens, if any is missing.
// The module calls EnsureKeys at every start.
func (k *SigningKeys) EnsureKeys(ctx context.Context) error {
	return k.updateKeys(ctx, func(ctx context.Context, rows SigningKeyRows, keys []SigningKey) error {
		for _, state := range []string{KeyCurrent, KeyNext} {
			if findSigningKeyByState(keys, state) != nil {
				continue
			}
			if err := rows.Put(ctx, k.newKey(state)); err != nil {
				return err
			}
		}
		if key, err := rows.DeviceKey(ctx); err != nil || key != nil {
			return err
		}
		return rows.AddDeviceKey(ctx, randomBytes(deviceKeySize))
	})
}

var errNotStarted = status.New(status.Unavailable, "", "the module has not started")

// currentSigningKey returns the key that signs now. It reads the store each time, because another replica may have rotated the keys.
func currentSigningKey(ctx context.Context, rows SigningKeyRows) (*SigningKey, error) {
	keys, err := rows.List(ctx)
	if err != nil {
		return nil, err
	}
	k := findSigningKeyByState(keys, KeyCurrent)
	if k == nil {
		return nil, errNotStarted
	}
	return k, nil
}

// Keys returns the public keys that verify access tokens.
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

// RotateKeys retires the current key, makes the next key the current one, and creates a new next key.
func (k *SigningKeys) RotateKeys(ctx context.Context, _ user.RotateKeysRequest) (user.KeySet, error) {
	newNext := k.newKey(KeyNext)
	if err := k.clampFutureTimes(ctx); err != nil {
		return user.KeySet{}, err
	}
	var after []SigningKey
	err := k.updateKeys(ctx, func(ctx context.Context, rows SigningKeyRows, keys []SigningKey) (err error) {
		if after, err = k.keysAfterRotation(keys, newNext); err != nil {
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

// clampFutureTimes repairs signing keys whose creation or retirement time lies in the future, by setting that time to now. Such a time
// comes from a clock that was ahead, and would block key rotation.
func (k *SigningKeys) clampFutureTimes(ctx context.Context) error {
	return k.updateKeys(ctx, func(ctx context.Context, rows SigningKeyRows, keys []SigningKey) error {
		now := k.now()
		for _, key := range keys {
			if !key.CreatedAt.After(now) && !key.RetiredAt.After(now) {
				continue
			}
			key.CreatedAt, key.RetiredAt = earlierTime(key.CreatedAt, now), earlierTime(key.RetiredAt, now)
			// Put does not change CreatedAt of an existing key, so remove the key first.
			if err := errors.Join(rows.Remove(ctx, key.ID), rows.Put(ctx, key)); err != nil {
				return err
			}
		}
		return nil
	})
}

// updateKeys runs change in a transaction, with the keys that this transaction has read.
func (k *SigningKeys) updateKeys(ctx context.Context, change func(context.Context, SigningKeyRows, []SigningKey) error) error {
	return k.store.Update(ctx, func(ctx context.Context, rows SigningKeyRows) error {
		keys, err := rows.List(ctx)
		if err != nil {
			return err
		}
		return change(ctx, rows, keys)
	})
}

// keysAfterRotation returns the signing keys with their states after a key rotation. It fails if the key that would sign next was
// published less than leadTime ago, because gateways may not have fetched that key yet.
func (k *SigningKeys) keysAfterRotation(keys []SigningKey, newNext SigningKey) ([]SigningKey, error) {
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

// isExpired reports whether key has been retired and all tokens that it signed have expired.
func (k *SigningKeys) isExpired(key SigningKey, now time.Time) bool {
	return key.State == KeyPrevious && now.After(key.RetiredAt.Add(k.tokenTTL+retiredKeyMargin))
}

func (k *SigningKeys) newKey(state string) SigningKey {
	return SigningKey{ID: uuid.NewV7().String(), State: state, Private: ed25519.NewKeyFromSeed(randomBytes(ed25519.SeedSize)), CreatedAt: k.now()}
}

// publicKeys returns the public halves of the keys, without the keys that have expired since the last rotation.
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

// findSigningKeyByState returns the first key that has the state, or nil.
func findSigningKeyByState(keys []SigningKey, state string) *SigningKey {
	if i := slices.IndexFunc(keys, func(k SigningKey) bool { return k.State == state }); i >= 0 {
		return &keys[i]
	}
	return nil
}

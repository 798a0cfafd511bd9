package core

import (
	"context"
	"time"
)

// Hasher opens the hasher to its tests.
type Hasher = hasher

// NewHasher returns a hasher with the cost of a released binary.
func NewHasher(atOnce int) (*Hasher, error) { return newHasher(atOnce, hashMemory, time.Now) }

// Compare is compare.
var Compare = compare

// Hash, Matches and Bounded are the hasher's methods.
func (h *hasher) Hash(ctx context.Context, password string) (string, error) {
	return h.hash(ctx, password, asker{})
}

func (h *hasher) Matches(ctx context.Context, password, phc string) (bool, error) {
	return h.matches(ctx, password, phc, asker{})
}

func (h *hasher) Bounded(ctx context.Context, work func(), about ...string) error {
	return h.bounded(ctx, work, asker{names: about})
}

// BoundedKnown is Bounded for somebody who was right before.
func (h *hasher) BoundedKnown(ctx context.Context, work func(), about ...string) error {
	return h.bounded(ctx, work, asker{names: about, known: true})
}

// Nobody is the hash that stands for unknown accounts.
func (h *hasher) Nobody() string { return h.nobody }

// QueueLimit is how many may be inside a hasher that makes one hash at once.
const QueueLimit = 1 + waiting

// ReadRefreshToken parses a refresh token and writes it again.
func ReadRefreshToken(text string) (string, bool) {
	t, ok := parseRefreshToken(text)
	return t.text(), ok
}

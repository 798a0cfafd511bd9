package core

import (
	"context"
	"time"
)

// Hasher opens the hasher to its tests.
type Hasher = hasher

// NewHasher returns a hasher with the cost of a released binary.
func NewHasher(concurrency int) (*Hasher, error) { return newHasher(concurrency, hashMemory, time.Now) }

// ComparePassword is compare.
var ComparePassword = comparePassword

// Hash, Matches and Bounded are the hasher's methods.
func (h *hasher) Hash(ctx context.Context, password string) (string, error) {
	return h.hash(ctx, password, requester{})
}

func (h *hasher) Matches(ctx context.Context, password, phc string) (bool, error) {
	return h.matches(ctx, password, phc, requester{})
}

func (h *hasher) RunLimited(ctx context.Context, work func(), about ...string) error {
	return h.runLimited(ctx, work, requester{names: about})
}

// RunLimitedAsKnownClient is Bounded for somebody who was right before.
func (h *hasher) RunLimitedAsKnownClient(ctx context.Context, work func(), about ...string) error {
	return h.runLimited(ctx, work, requester{names: about, isKnownClient: true})
}

// DummyHash is the hash that stands for unknown accounts.
func (h *hasher) DummyHash() string { return h.dummyHash }

// QueueLimit is how many may be inside a hasher that makes one hash at once.
const QueueLimit = 1 + waitersPerHash

// ReadRefreshToken parses a refresh token and writes it again.
func ReadRefreshToken(text string) (string, bool) {
	t, ok := parseRefreshToken(text)
	return t.encode(), ok
}

package core

import (
	"context"
	"time"
)

// Hasher exports the hasher to the tests.
type Hasher = passwordHasher

// NewHasher returns a hasher with the cost of a released binary.
func NewHasher(concurrency int) (*Hasher, error) {
	return newPasswordHasher(concurrency, hashMemory, time.Now)
}

// ComparePassword and ParseHash export functions to the tests.
var ComparePassword, ParseHash = comparePassword, parseHash

// ValidatePassword exports the rules for a new password.
var ValidatePassword = validatePassword

// ListedDigest exports the digest of a common password.
var ListedDigest = listedDigest

// Hash, Matches and RunLimited export the hasher's methods.
func (h *passwordHasher) Hash(ctx context.Context, password string) (string, error) {
	return h.hash(ctx, password, semaphoreRequester{})
}

func (h *passwordHasher) Matches(ctx context.Context, password, phc string) (bool, error) {
	return h.passwordMatches(ctx, password, phc, semaphoreRequester{})
}

func (h *passwordHasher) RunLimited(ctx context.Context, work func(), about ...string) error {
	return h.runWithConcurrencyLimit(ctx, work, semaphoreRequester{names: about})
}

// RunLimitedAsKnownClient is RunLimited for a client that has signed in before.
func (h *passwordHasher) RunLimitedAsKnownClient(ctx context.Context, work func(), about ...string) error {
	return h.runWithConcurrencyLimit(ctx, work, semaphoreRequester{names: about, familiarity: knownAddress})
}

// DummyHash returns the hash that is compared for unknown accounts.
func (h *passwordHasher) DummyHash() string { return h.dummyHash }

// QueueLimit is how many requests may run or wait in a hasher with a concurrency of 1.
const QueueLimit = 1 + waitersPerHash

// ReadRefreshToken parses a refresh token and writes it again.
func ReadRefreshToken(text string) (string, bool) {
	t, ok := parseRefreshToken(text)
	return t.encode(), ok
}

package auth_test

import (
	"context"
	"crypto/ed25519"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/modules/gateway/internal/auth"
	"holon/modules/user"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// start is when the tests' clocks begin.
var start = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// clock is a time that only the test moves.
type clock struct{ passed atomic.Int64 }

func (c *clock) now() time.Time { return start.Add(time.Duration(c.passed.Load())) }

func (c *clock) advance(d time.Duration) { c.passed.Add(int64(d)) }

// advanceTime lets time pass in a synctest bubble, where that takes none.
func advanceTime(d time.Duration) { <-time.After(d) }

// fakeKeySource is a fake user module that counts its calls.
type fakeKeySource struct {
	calls   atomic.Int32
	respond atomic.Pointer[keysFunc]
}

// keysFunc is the behaviour of a fakeKeySource.
type keysFunc func(context.Context) (user.KeySet, error)

func newKeySource(a keysFunc) *fakeKeySource {
	s := &fakeKeySource{}
	s.respondWith(a)
	return s
}

// respondWith changes the behaviour of later calls.
func (s *fakeKeySource) respondWith(a keysFunc) { s.respond.Store(&a) }

func (s *fakeKeySource) Keys(ctx context.Context, _ user.KeysRequest) (user.KeySet, error) {
	s.calls.Add(1)
	return (*s.respond.Load())(ctx)
}

// returnKeys responds at once with these keys.
func returnKeys(pairs ...pair) keysFunc {
	return func(context.Context) (user.KeySet, error) { return setOf(pairs...), nil }
}

// pair is a signing key with its id.
type pair struct {
	id      string
	private ed25519.PrivateKey
}

// newPair makes the key of a name, always the same.
func newPair(id string) pair {
	seed := make([]byte, ed25519.SeedSize)
	copy(seed, id)
	return pair{id, ed25519.NewKeyFromSeed(seed)}
}

func (p pair) public() ed25519.PublicKey { return p.private.Public().(ed25519.PublicKey) }

func setOf(pairs ...pair) user.KeySet {
	var set user.KeySet
	for _, p := range pairs {
		set.Keys = append(set.Keys, user.Key{ID: p.id, Public: p.public()})
	}
	return set
}

// keyRefreshInterval is the refresh interval of the tests' keyrings.
const keyRefreshInterval = 15 * time.Second

// newKeyring returns a Keyring that is not started, and the path of its file.
func newKeyring(t *testing.T, s auth.KeySource, now func() time.Time) (*auth.Keyring, string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "keys.json")
	return auth.NewKeyring(s, path, keyRefreshInterval, slog.New(slog.DiscardHandler), now), path
}

// started runs a Keyring until the test ends.
func started(t *testing.T, k *auth.Keyring) *auth.Keyring {
	t.Helper()
	require.NoError(t, k.Start(t.Context()))
	t.Cleanup(k.Stop)
	return k
}

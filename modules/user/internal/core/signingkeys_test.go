package core_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/transport/status"
)

// keyLead is how long a key is published before it signs, and tokenTTL is how long its tokens are valid.
const (
	keyLead  = time.Minute
	tokenTTL = time.Hour
)

func keyStates(t *testing.T, u *core.Core) []string {
	t.Helper()
	set, err := u.Keys(t.Context(), user.KeysRequest{})
	require.NoError(t, err)
	var out []string
	for _, k := range set.Keys {
		out = append(out, k.State)
	}
	return out
}

// storedKeys are the keys that the store still has.
func storedKeys(t *testing.T, s core.Stores) (keys []core.SigningKey) {
	t.Helper()
	require.NoError(t, s.SigningKeys.View(t.Context(), func(ctx context.Context, rows core.SigningKeyRows) (err error) {
		keys, err = rows.List(ctx)
		return err
	}))
	return keys
}

func TestRotationWaitsForTheNextKeyToBeKnown(t *testing.T) {
	t.Parallel()
	c := newClock()
	u := start(t, openStore(t), c, core.Settings{TokenTTL: tokenTTL, KeyLead: keyLead})
	c.pass(keyLead - time.Second)
	_, err := u.RotateKeys(t.Context(), user.RotateKeysRequest{})
	e := modulestest.Refused(t, err, status.Conflict, "next_key_too_young")
	require.Equal(t, "try again in 1s", e.Details[status.DetailHint])
	require.Contains(t, e.Message, "59s ago")
	require.Equal(t, []string{"current", "next"}, keyStates(t, u))

	c.pass(time.Second)
	set, err := u.RotateKeys(t.Context(), user.RotateKeysRequest{})
	require.NoError(t, err)
	require.Len(t, set.Keys, 3)
	require.Equal(t, c.now().UTC().Truncate(time.Microsecond), set.Keys[2].CreatedAt)

	_, err = u.RotateKeys(t.Context(), user.RotateKeysRequest{})
	modulestest.Refused(t, err, status.Conflict, "next_key_too_young")
}

// TestKeysDatedInTheFuture checks that a rotation resets times that a clock which was ahead has stored.
func TestKeysDatedInTheFuture(t *testing.T) {
	t.Parallel()
	c := newClock()
	const year = 365 * 24 * time.Hour
	c.pass(year)
	u := start(t, openStore(t), c, core.Settings{TokenTTL: tokenTTL, KeyLead: keyLead})
	c.pass(keyLead)
	_, err := u.RotateKeys(t.Context(), user.RotateKeysRequest{})
	require.NoError(t, err)
	c.pass(-year)
	_, err = u.RotateKeys(t.Context(), user.RotateKeysRequest{})
	modulestest.Refused(t, err, status.Conflict, "next_key_too_young")
	c.pass(keyLead)
	_, err = u.RotateKeys(t.Context(), user.RotateKeysRequest{})
	require.NoError(t, err)
	c.pass(2*tokenTTL + 2*time.Minute)
	require.Equal(t, []string{"current", "next"}, keyStates(t, u))
}

// TestNodesSignWithOneKey rotates the keys on one of two nodes that share a store. The other node must sign with the new key too.
func TestNodesSignWithOneKey(t *testing.T) {
	t.Parallel()
	c, s := newClock(), openStore(t)
	settings := core.Settings{TokenTTL: tokenTTL, KeyLead: keyLead, MaxConcurrentHashes: 1}
	one, other := start(t, s, c, settings), start(t, s, c, settings)
	_, err := one.Register(t.Context(), user.RegisterRequest{Name: "Ada", Email: "ada@example.com", Password: "correct horse"})
	require.NoError(t, err)
	c.pass(keyLead)
	set, err := one.RotateKeys(t.Context(), user.RotateKeysRequest{})
	require.NoError(t, err)
	for _, u := range []*core.Core{one, other} {
		session, err := u.Login(t.Context(), user.LoginRequest{Email: "ada@example.com", Password: "correct horse"})
		require.NoError(t, err)
		token, _, err := jwt.NewParser().ParseUnverified(session.AccessToken, &jwt.RegisteredClaims{})
		require.NoError(t, err)
		at := slices.IndexFunc(set.Keys, func(k user.Key) bool { return k.State == core.KeyCurrent })
		require.Equal(t, set.Keys[at].ID, token.Header["kid"])
	}
}

func TestPreviousKeysGoWhenTheirTokensHaveExpired(t *testing.T) {
	t.Parallel()
	c, s := newClock(), openStore(t)
	u := start(t, s, c, core.Settings{TokenTTL: tokenTTL, KeyLead: keyLead})
	rotate := func() {
		t.Helper()
		_, err := u.RotateKeys(t.Context(), user.RotateKeysRequest{})
		require.NoError(t, err)
	}
	c.pass(keyLead)
	rotate()
	c.pass(keyLead)
	rotate()
	require.Equal(t, []string{"previous", "previous", "current", "next"}, keyStates(t, u), "both are still needed")

	const grace = time.Minute
	c.pass(tokenTTL + grace - keyLead)
	require.Len(t, keyStates(t, u), 4, "the last token of the first is not forgotten yet")
	c.pass(time.Millisecond)
	require.Equal(t, []string{"previous", "current", "next"}, keyStates(t, u))
	require.Len(t, storedKeys(t, s), 4, "reading removes nothing")

	rotate()
	require.Equal(t, []string{"previous", "previous", "current", "next"}, keyStates(t, u))
	require.Len(t, storedKeys(t, s), 4, "rotating does")
	c.pass(2 * (tokenTTL + grace))
	require.Equal(t, []string{"current", "next"}, keyStates(t, u), "those two never expire")
}

func TestEnsureKeysCreatesMissingKeys(t *testing.T) {
	t.Parallel()
	c, s := newClock(), openStore(t)
	u, err := newCore(s, funcPublisher{}, core.Settings{TokenTTL: tokenTTL, MaxConcurrentHashes: 1}, c.now)
	require.NoError(t, err)
	require.Empty(t, keyStates(t, u), "nothing is made before the start")

	require.NoError(t, u.EnsureKeys(t.Context()))
	first := storedKeys(t, s)
	require.Equal(t, []string{"current", "next"}, keyStates(t, u))
	require.NoError(t, u.EnsureKeys(t.Context()))
	require.Equal(t, first, storedKeys(t, s), "a second start finds all there")

	require.NoError(t, s.SigningKeys.Update(t.Context(), func(ctx context.Context, rows core.SigningKeyRows) error {
		return rows.Remove(ctx, first[1].ID)
	}))
	require.NoError(t, u.EnsureKeys(t.Context()))
	require.Equal(t, []string{"current", "next"}, keyStates(t, u))
	require.Equal(t, first[0], storedKeys(t, s)[0])
}

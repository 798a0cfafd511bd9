package core_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/transport/status"
)

// newCoreWithAccounts returns a core whose store has accounts with these IDs.
func newCoreWithAccounts(t testing.TB, c *clock, ids ...string) (core.Stores, *core.Core) {
	t.Helper()
	s := openStore(t)
	u, err := newCore(s, funcPublisher{}, core.Settings{MaxConcurrentHashes: 1}, c.now)
	require.NoError(t, err)
	insertAccounts(t, s, ids...)
	return s, u
}

func makeKey(ctx context.Context, u *core.Core, owner, name string, ttl time.Duration) (user.CreateAPIKeyReply, error) {
	return u.CreateAPIKey(ctx, user.CreateAPIKeyRequest{
		Email: owner + "@example.com", Name: name, Scopes: []string{"*"}, TTL: ttl})
}

func checkKey(ctx context.Context, u *core.Core, text user.APIKeyText) (user.CheckAPIKeyReply, error) {
	id, digest, _ := user.ParseAPIKey(string(text))
	return u.CheckAPIKey(ctx, user.CheckAPIKeyRequest{ID: id, Digest: digest})
}

func TestAPIKeyFollowsTheClock(t *testing.T) {
	t.Parallel()
	c := newClock()
	_, u := newCoreWithAccounts(t, c, "ada")
	made, err := makeKey(t.Context(), u, "ada", "ci", time.Hour+999)
	require.NoError(t, err)
	require.Equal(t, c.now().UTC().Truncate(time.Microsecond).Add(time.Hour), made.APIKey.ExpiresAt, "whole microseconds")
	c.pass(time.Hour - time.Microsecond)
	_, err = checkKey(t.Context(), u, made.Text)
	require.NoError(t, err)
	c.pass(time.Microsecond)
	_, err = checkKey(t.Context(), u, made.Text)
	modulestest.Refused(t, err, status.Unauthenticated, "api_key_expired")
	_, err = u.RevokeAPIKey(t.Context(), user.RevokeAPIKeyRequest{ID: made.APIKey.ID})
	require.NoError(t, err, "what has expired can be revoked")
	_, err = checkKey(t.Context(), u, made.Text)
	modulestest.Refused(t, err, status.Unauthenticated, "invalid_api_key")
}

func TestExpiredAPIKeysDoNotCountTowardsTheLimit(t *testing.T) {
	t.Parallel()
	c := newClock()
	s, u := newCoreWithAccounts(t, c, "ada", "eve")
	for i := range user.MaxAPIKeys {
		_, err := makeKey(t.Context(), u, "ada", fmt.Sprint("key", i), time.Hour)
		require.NoError(t, err)
	}
	_, err := makeKey(t.Context(), u, "eve", "key0", time.Hour)
	require.NoError(t, err)
	_, err = makeKey(t.Context(), u, "ada", "another", 0)
	modulestest.Refused(t, err, status.Conflict, "too_many_api_keys")
	c.pass(time.Hour)
	_, err = makeKey(t.Context(), u, "ada", "key0", 0)
	require.NoError(t, err, "neither the number nor the name counts any more")
	require.Equal(t, map[string]int{"ada": 1, "eve": 1}, countKeys(t, s, "ada", "eve"), "whose turn it is not keeps hers")
}

// An earlier release deletes accounts without deleting their keys.
func TestAPIKeyWithoutAnOwner(t *testing.T) {
	t.Parallel()
	s, u := newCoreWithAccounts(t, newClock())
	digest := make([]byte, 32)
	require.NoError(t, s.APIKeys.Update(t.Context(), func(ctx context.Context, db core.APIKeyTables) error {
		return db.APIKeys.Insert(ctx, core.APIKey{ID: "orphan", Owner: "ada", Name: "ci", Digest: digest, Scopes: []string{"*"}})
	}))
	_, err := u.CheckAPIKey(t.Context(), user.CheckAPIKeyRequest{ID: "orphan", Digest: digest})
	modulestest.Refused(t, err, status.Unauthenticated, "invalid_api_key")
	page, err := u.ListAPIKeys(t.Context(), user.ListAPIKeysRequest{})
	require.NoError(t, err)
	require.Empty(t, page.Items)
}

// A damaged row must not match: an empty digest would equal an empty digest in the request.
func TestAPIKeyWithoutADigest(t *testing.T) {
	t.Parallel()
	s, u := newCoreWithAccounts(t, newClock(), "ada")
	require.NoError(t, s.APIKeys.Update(t.Context(), func(ctx context.Context, db core.APIKeyTables) error {
		return db.APIKeys.Insert(ctx, core.APIKey{ID: "damaged", Owner: "ada", Name: "ci", Digest: []byte{}, Scopes: []string{"*"}})
	}))
	for _, digest := range [][]byte{nil, {}, make([]byte, 32)} {
		_, err := u.CheckAPIKey(t.Context(), user.CheckAPIKeyRequest{ID: "damaged", Digest: digest})
		modulestest.Refused(t, err, status.Unauthenticated, "invalid_api_key")
	}
}

func TestDeleteLeavesNoAPIKeys(t *testing.T) {
	t.Parallel()
	s, u := newCoreWithAccounts(t, newClock(), "ada", "eve")
	for _, owner := range []string{"ada", "eve"} {
		_, err := makeKey(t.Context(), u, owner, "ci", 0)
		require.NoError(t, err)
	}
	_, err := u.Delete(asUser(t, "ada"), user.DeleteRequest{ID: "ada"})
	require.NoError(t, err)
	require.Equal(t, map[string]int{"ada": 0, "eve": 1}, countKeys(t, s, "ada", "eve"))
}

// countKeys returns the number of stored keys for each owner.
func countKeys(t *testing.T, s core.Stores, owners ...string) map[string]int {
	t.Helper()
	counts := make(map[string]int)
	require.NoError(t, s.APIKeys.View(t.Context(), func(ctx context.Context, db core.APIKeyTables) (err error) {
		for _, owner := range owners {
			if counts[owner], err = db.APIKeys.CountByOwner(ctx, owner); err != nil {
				return err
			}
		}
		return nil
	}))
	return counts
}

// TestExpiredAPIKeysEndAPage checks that one page does not scan all keys, and that the pages together have every valid key.
func TestExpiredAPIKeysEndAPage(t *testing.T) {
	t.Parallel()
	c := newClock()
	owners := make([]string, 25)
	for i := range owners {
		owners[i] = fmt.Sprintf("u%02d", i)
	}
	s, u := newCoreWithAccounts(t, c, owners...)
	require.NoError(t, s.APIKeys.Update(t.Context(), func(ctx context.Context, db core.APIKeyTables) error {
		for i := range len(owners) * user.MaxAPIKeys {
			k := core.APIKey{ID: fmt.Sprint(i), Owner: owners[i/user.MaxAPIKeys], Name: fmt.Sprintf("%04d", i), Digest: []byte{1}, Scopes: []string{"*"}, ExpiresAt: c.now().Add(-time.Hour)}
			if i%1200 == 1100 {
				k.ExpiresAt = time.Time{}
			}
			if err := db.APIKeys.Insert(ctx, k); err != nil {
				return err
			}
		}
		return nil
	}))
	var found []string
	pages := 0
	for req := (user.ListAPIKeysRequest{}); pages == 0 || req.Cursor != ""; pages++ {
		page, err := u.ListAPIKeys(t.Context(), req)
		require.NoError(t, err)
		for _, k := range page.Items {
			found = append(found, k.Name)
		}
		req.Cursor = page.NextCursor
	}
	require.Equal(t, []string{"1100", "2300"}, found)
	require.Equal(t, 5, pages)
}

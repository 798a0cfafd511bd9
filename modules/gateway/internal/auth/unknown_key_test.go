package auth_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/auth"
	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/transport/status"
)

// idleKeyring returns a Keyring that has just fetched its keys, so that no refresh is due for a long time.
func idleKeyring(t *testing.T, s *fakeKeySource) *auth.Keyring {
	t.Helper()
	k := started(t, auth.NewKeyring(s, t.TempDir()+"/keys.json", 24*time.Hour, discard, time.Now))
	synctest.Wait()
	return k
}

func TestUnknownKeyFetchIsRateLimited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newKeySource(returnKeys(userKey))
		k := idleKeyring(t, s)
		code, reason := status.Unauthenticated, "invalid_token"
		lookUp := func(questions int32) {
			t.Helper()
			for range 10 {
				_, err := k.Key(t.Context(), "invented")
				modulestest.Refused(t, err, code, reason)
			}
			require.Equal(t, questions, s.calls.Load())
		}
		lookUp(2)
		advanceTime(30*time.Second - 1)
		lookUp(2)
		advanceTime(1)
		lookUp(3)
		s.respondWith(returnUnavailable)
		advanceTime(30 * time.Second)
		code, reason = status.Unavailable, "no_keys" // the key may be new
		lookUp(4)
		require.True(t, k.HasKey(userKey.id))
	})
}

func TestUnknownKeyMayBeNew(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		next := newPair("key-2")
		s := newKeySource(returnKeys(userKey))
		k := idleKeyring(t, s)
		s.respondWith(returnKeys(userKey, next))
		got, err := k.Key(t.Context(), next.id)
		require.NoError(t, err)
		require.Equal(t, next.public(), got)
	})
}

// Many requests with a new key share one fetch. They must all wait for it, because their clients would discard a rejected token.
func TestUnknownKeyIsWaitedForByAll(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		next := newPair("key-2")
		s := newKeySource(returnKeys(userKey))
		k := idleKeyring(t, s)
		come := make(chan struct{})
		s.respondWith(func(context.Context) (user.KeySet, error) { <-come; return setOf(userKey, next), nil })
		var all sync.WaitGroup
		for range 100 {
			all.Go(func() {
				if _, err := k.Key(t.Context(), next.id); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		require.EqualValues(t, 2, s.calls.Load())
		_, err := k.Key(t.Context(), userKey.id)
		require.NoError(t, err, "a key that is known waits for nobody")
		close(come)
		all.Wait()
	})
}

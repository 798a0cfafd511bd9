package auth_test

import (
	"context"
	"errors"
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

var errUserUnavailable = status.New(status.Unavailable, "module_unavailable", "no node serves module user now")

func returnUnavailable(context.Context) (user.KeySet, error) {
	return user.KeySet{}, errUserUnavailable
}

// blockUntilCanceled returns only when ctx ends.
func blockUntilCanceled(ctx context.Context) (user.KeySet, error) {
	<-ctx.Done()
	return user.KeySet{}, ctx.Err()
}

func TestKeyringRefreshesPeriodically(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		next := newPair("key-2")
		s := newKeySource(returnKeys(userKey))
		k, _ := newKeyring(t, s, time.Now)
		started(t, k)
		synctest.Wait()
		require.EqualValues(t, 1, s.calls.Load())
		require.True(t, k.HasKey(userKey.id))
		require.False(t, k.HasKey(next.id))

		s.respondWith(returnKeys(next))
		advanceTime(keyRefreshInterval)
		synctest.Wait()
		require.EqualValues(t, 2, s.calls.Load())
		require.True(t, k.HasKey(next.id))
		require.False(t, k.HasKey(userKey.id), "what is not published any more is not good any more")
	})
}

func TestKeyringKeepsKeysDuringOutage(t *testing.T) {
	t.Parallel()
	for what, answer := range map[string]keysFunc{
		"away":  returnUnavailable,
		"never": blockUntilCanceled,
		"empty": func(context.Context) (user.KeySet, error) { return user.KeySet{}, nil },
		"no keys of ours": func(context.Context) (user.KeySet, error) {
			return user.KeySet{Keys: []user.Key{{ID: "rsa", Public: make([]byte, 256)}, {ID: "none"}}}, nil
		},
		"half a failure": func(context.Context) (user.KeySet, error) { return setOf(unknownKey), errors.New("broken off") },
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newKeySource(returnKeys(userKey))
				k, _ := newKeyring(t, s, time.Now)
				started(t, k)
				synctest.Wait()
				s.respondWith(answer)
				advanceTime(time.Hour)
				require.Greater(t, s.calls.Load(), int32(200), "and goes on asking")
				got, err := k.Key(t.Context(), userKey.id)
				require.NoError(t, err)
				require.Equal(t, userKey.public(), got)
			})
		})
	}
}

func TestKeyringWithoutKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newKeySource(returnUnavailable)
		k, _ := newKeyring(t, s, time.Now)
		started(t, k)
		synctest.Wait()
		before := s.calls.Load()
		_, err := k.Key(t.Context(), userKey.id)
		e := modulestest.Refused(t, err, status.Unavailable, "no_keys")
		require.Equal(t, "1", e.Details[status.DetailRetryAfter])
		require.Greater(t, s.calls.Load(), before, "a token in hand is worth a question")

		s.respondWith(returnKeys(userKey))
		_, err = k.Key(t.Context(), userKey.id)
		require.NoError(t, err)
		_, err = k.Key(t.Context(), "unknown")
		modulestest.Refused(t, err, status.Unauthenticated, "invalid_token")
	})
}

func TestKeyringRespectsCallerDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k, _ := newKeyring(t, newKeySource(blockUntilCanceled), time.Now)
		started(t, k)
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		began := time.Now()
		_, err := k.Key(ctx, userKey.id)
		modulestest.Refused(t, err, status.Unavailable, "no_keys")
		require.Equal(t, 50*time.Millisecond, time.Since(began))

		began = time.Now()
		_, err = k.Key(t.Context(), userKey.id)
		modulestest.Refused(t, err, status.Unavailable, "no_keys")
		require.LessOrEqual(t, time.Since(began), 3*time.Second, "and no question lasts for ever")
	})
}

func TestConcurrentLookupsShareOneFetch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newKeySource(returnUnavailable)
		k, _ := newKeyring(t, s, time.Now)
		started(t, k)
		synctest.Wait()
		before := s.calls.Load()

		come := make(chan struct{})
		s.respondWith(func(context.Context) (user.KeySet, error) { <-come; return setOf(userKey), nil })
		var all sync.WaitGroup
		for range 100 {
			all.Go(func() {
				if _, err := k.Key(t.Context(), userKey.id); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		require.Equal(t, before+1, s.calls.Load())
		close(come)
		all.Wait()
		synctest.Wait()
		require.Equal(t, before+1, s.calls.Load(), "nor once more for those who waited")
	})
}

func TestStopEndsEverything(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newKeySource(blockUntilCanceled)
		k, _ := newKeyring(t, s, time.Now)
		ctx, startEnds := context.WithCancel(t.Context())
		require.NoError(t, k.Start(ctx))
		startEnds()
		synctest.Wait()
		waiting := make(chan error)
		go func() { _, err := k.Key(t.Context(), userKey.id); waiting <- err }()
		synctest.Wait()

		began := time.Now()
		k.Stop()
		require.Zero(t, time.Since(began), "in the middle of a question")
		modulestest.Refused(t, <-waiting, status.Unavailable, "no_keys")
		asked := s.calls.Load()
		_, err := k.Key(t.Context(), userKey.id)
		modulestest.Refused(t, err, status.Unavailable, "no_keys")
		k.Stop()
		advanceTime(time.Hour)
		require.Equal(t, asked, s.calls.Load())
	})
}

var _ auth.KeySource = (*fakeKeySource)(nil)

package auth_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/auth"
	"holon/modules/modulestest"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// tokenOf returns a valid token for a subject.
func tokenOf(subject string) string { return validToken().claim("sub", subject).signed() }

func TestCacheIsBoundedAndKeepsWhatIsUsed(t *testing.T) {
	t.Parallel()
	const size = 50
	c := &clock{}
	ring, _ := newKeyring(t, newKeySource(returnKeys(userKey)), c.now)
	g := auth.NewUserTokenAuthenticator(started(t, ring), size, c.now)
	for i := range 500 {
		for _, subject := range []string{"regular", fmt.Sprint("guest", i)} {
			p, err := g.Authenticate(t.Context(), tokenOf(subject))
			require.NoError(t, err)
			require.Equal(t, subject, p.Subject)
		}
		require.LessOrEqual(t, g.CacheLen(), 2*size)
		// Check in every round, because the next one would put an evicted token back.
		require.True(t, g.IsCached(tokenOf("regular")), "the token in use was evicted in round %d", i)
	}
	require.False(t, g.IsCached(tokenOf("guest0")))
	require.GreaterOrEqual(t, g.CacheLen(), size)
}

func TestCacheOmitsInvalidTokens(t *testing.T) {
	t.Parallel()
	t.Run("refused tokens are not remembered", func(t *testing.T) {
		t.Parallel()
		g, _ := newAuthenticator(t)
		for _, token := range badTokens() {
			_, err := g.Authenticate(t.Context(), token)
			require.Error(t, err)
		}
		require.Zero(t, g.CacheLen())
	})
	t.Run("a token expires out of it", func(t *testing.T) {
		t.Parallel()
		g, c := newAuthenticator(t)
		token := validToken().signed()
		for _, wait := range []time.Duration{0, time.Hour, 30*time.Second - 1} {
			c.advance(wait)
			_, err := g.Authenticate(t.Context(), token)
			require.NoError(t, err)
		}
		require.True(t, g.IsCached(token))
		c.advance(1)
		_, err := g.Authenticate(t.Context(), token)
		modulestest.Refused(t, err, status.Unauthenticated, "token_expired")
	})
}

func TestCacheFollowsTheKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newKeySource(returnKeys(userKey))
		ring, _ := newKeyring(t, s, time.Now)
		g := auth.NewUserTokenAuthenticator(started(t, ring), 100, func() time.Time { return start })
		token := validToken().signed()
		authenticate := func() error { _, err := g.Authenticate(t.Context(), token); return err }
		require.NoError(t, authenticate())

		s.respondWith(returnKeys(unknownKey))
		advanceTime(keyRefreshInterval + time.Second)
		require.True(t, g.IsCached(token))
		modulestest.Refused(t, authenticate(), status.Unauthenticated, "invalid_token")

		s.respondWith(returnKeys(unknownKey, userKey))
		advanceTime(keyRefreshInterval + time.Second)
		require.NoError(t, authenticate(), "a key that was gone by mistake is good again")
	})
}

// With a small cache, many tokens and a key that comes and goes, no token gets the principal of another.
func TestCacheConcurrentUse(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c, s := &clock{}, newKeySource(returnKeys(userKey))
	ring := started(t, auth.NewKeyring(s, t.TempDir()+"/keys.json", time.Millisecond, discard, time.Now))
	g := auth.NewUserTokenAuthenticator(ring, 5, c.now)
	tokens := make(map[string]string)
	for i := range 40 {
		subject := fmt.Sprint("user", i)
		tokens[subject] = tokenOf(subject)
	}
	var all sync.WaitGroup
	for worker := range 8 {
		all.Go(func() {
			for range 20 {
				for subject, token := range tokens {
					p, err := g.Authenticate(t.Context(), token)
					if err != nil && status.CodeOf(err) != status.Unauthenticated {
						t.Errorf("refused with %v", err)
					}
					if err == nil && p.Subject != subject || err != nil && p.Subject != "" {
						t.Errorf("%s taken for %q", subject, p.Subject)
					}
				}
				if worker == 0 {
					s.respondWith([]keysFunc{returnKeys(userKey, unknownKey), returnKeys(unknownKey)}[c.now().Minute()%2])
					c.advance(time.Minute)
				}
			}
		})
	}
	all.Wait()
	require.LessOrEqual(t, g.CacheLen(), 10)
}

// Without keys, every token gets Unavailable, whether it is valid or not.
func TestNoKeysIsUnavailable(t *testing.T) {
	t.Parallel()
	ring, _ := newKeyring(t, newKeySource(returnUnavailable), time.Now)
	g := auth.NewUserTokenAuthenticator(started(t, ring), 5, (&clock{}).now)
	for what, token := range map[string]tokenBuilder{
		"good": validToken(), "expired": validToken().lasting(-2*time.Hour, -time.Hour), "of an unknown key": validToken().head("kid", "x"),
	} {
		t.Run(what, func(t *testing.T) {
			p, err := g.Authenticate(t.Context(), token.signed())
			e := modulestest.Refused(t, err, status.Unavailable, "no_keys")
			require.NotEmpty(t, e.Details[status.DetailRetryAfter])
			require.Equal(t, contract.Principal{}, p)
		})
	}
}

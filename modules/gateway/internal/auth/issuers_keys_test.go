package auth_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/auth"
	"holon/modules/gateway/runtime/gatewaystatus"
	"holon/modules/modulestest"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// authenticate tries a fresh token of ada's.
func authenticate(t testing.TB, g *auth.Authenticator, s signer) error {
	t.Helper()
	_, err := g.Authenticate(t.Context(), acmeToken(s, time.Now()).claim("jti", time.Now().String()).by(s))
	return err
}

// The issuer rotates its keys repeatedly under load. It publishes the next key, signs with it at once, and withdraws the old one when
// its last tokens have expired. No valid token is rejected.
func TestRotationUnderLoad(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const rotation, life = 7 * time.Minute, 3 * time.Minute // a key signs for so long, its tokens live for so long
		began := time.Now()
		keyAt := func(age time.Duration) signer { return edSigner(fmt.Sprint("key-", age/rotation)) }
		server := newIDP(delayedFetch(300*time.Millisecond, func(context.Context, string) ([]byte, error) {
			age := time.Since(began)
			if current, before := keyAt(age), keyAt(max(age-life-time.Minute, 0)); before.id != current.id {
				return published(before, current), nil
			}
			return published(keyAt(age)), nil
		}))
		g := newExternalAuthenticator(t, server, time.Now)
		var tried atomic.Int32
		var all sync.WaitGroup
		for worker := range 4 {
			all.Go(func() {
				advanceTime(time.Duration(worker) * 7 * time.Millisecond)
				var old string // a token in the middle of its life, from before a rotation now and then
				var until time.Time
				for i := 0; time.Since(began) < 40*time.Minute; i++ {
					s := keyAt(time.Since(began))
					fresh := acmeToken(s, time.Now()).claim("jti", fmt.Sprint(worker, i)).claim("exp", time.Now().Add(life).Unix()).by(s)
					if time.Now().After(until) {
						old, until = fresh, time.Now().Add(life)
					}
					for _, token := range []string{fresh, old} {
						if _, err := g.Authenticate(t.Context(), token); err != nil {
							t.Errorf("refused after %s: %v", time.Since(began), err)
						}
						tried.Add(1)
					}
					advanceTime(3 * time.Second)
				}
			})
		}
		all.Wait()
		require.Greater(t, tried.Load(), int32(6_000))
		t.Logf("%d tokens, %d rotations, %d fetches", tried.Load(), 40*time.Minute/rotation, server.fetched.Load())
	})
}

func TestUnknownKeysOfAnOutsideIssuer(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var asked []time.Time
		server := newIDP(delayedFetch(200*time.Millisecond, func(context.Context, string) ([]byte, error) { return published(edKey), nil }))
		other := acme()
		other.Name, other.Issuer, other.JWKS = "other", "https://other.example", "https://other.example/jwks"
		of := map[string]int{}
		is := startForTest(t, newIssuers(t, func(ctx context.Context, url string) ([]byte, error) {
			mu.Lock()
			if of[url]++; url != other.JWKS {
				asked = append(asked, time.Now())
			}
			mu.Unlock()
			return server.fetch(ctx, url)
		}, t.TempDir(), time.Now, acme(), other))
		g := authenticatorFor(t, is, time.Now)
		advanceTime(time.Second)
		known := acmeToken(edKey, time.Now()).by(edKey)
		began, claims := time.Now(), encode(text(acmeToken(edKey, time.Now()).claims))
		var all sync.WaitGroup
		for tick := range 6000 { // ten of them every hundredth of a second
			all.Go(func() {
				for i := range 10 {
					invented := encode(fmt.Sprintf(`{"alg":"EdDSA","kid":"invented-%d-%d"}`, tick, i)) + "." + claims + ".AAAA"
					if _, err := g.Authenticate(t.Context(), invented); status.CodeOf(err) != status.Unauthenticated {
						t.Errorf("not refused: %v", err)
					}
				}
			})
			at := time.Now()
			_, err := g.Authenticate(t.Context(), known)
			require.NoError(t, err)
			require.Equal(t, at, time.Now(), "who has a good token waits for nobody")
			advanceTime(10 * time.Millisecond)
		}
		all.Wait()
		require.Equal(t, time.Minute, time.Since(began).Truncate(time.Second))
		require.Len(t, asked, 3, "at start, and twice in a minute")
		require.GreaterOrEqual(t, asked[2].Sub(asked[1]), 30*time.Second)
		require.Equal(t, 1, of[other.JWKS], "and nobody else has to suffer")
	})
}

// Invented key IDs cause no extra fetches while the issuer hangs or is down.
func TestUnknownKeysWhileTheIssuerIsDown(t *testing.T) {
	t.Parallel()
	for what, f := range map[string]auth.FetchFunc{"down": down, "hanging": delayedFetch(time.Hour, down)} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				server := newIDP(returnBody(published(edKey)))
				g := newExternalAuthenticator(t, server, time.Now)
				synctest.Wait()
				server.respondWith(f)
				for i := range 600 {
					go func() { _ = authenticate(t, g, edKey.named(fmt.Sprint("invented", i))) }()
					advanceTime(time.Second)
				}
				require.NoError(t, authenticate(t, g, edKey))
				require.LessOrEqual(t, server.fetched.Load(), int32(1+600/30+600/27+6))
			})
		})
	}
}

func TestOutageOfAnOutsideIssuer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server := newIDP(returnBody(published(edKey)))
		g := newExternalAuthenticator(t, server, time.Now)
		advanceTime(time.Hour)
		server.respondWith(down)
		advanceTime(refresh)
		before := server.fetched.Load()
		advanceTime(23*time.Hour - refresh)
		require.NoError(t, authenticate(t, g, edKey))
		cached := acmeToken(edKey, time.Now()).by(edKey)
		_, err := g.Authenticate(t.Context(), cached)
		require.NoError(t, err)
		require.InDelta(t, 23*120*1.05, float64(server.fetched.Load()-before), 120, "it is asked about every 30 seconds")

		advanceTime(30 * time.Minute)
		_, err = g.Authenticate(t.Context(), cached)
		require.NoError(t, err)
		advanceTime(90 * time.Minute)
		e := modulestest.Refused(t, authenticate(t, g, edKey), status.Unavailable, "no_keys")
		require.Contains(t, e.Message, "acme")
		require.NotEmpty(t, e.Details[status.DetailRetryAfter])
		fresh := acmeToken(edKey, time.Now().Add(-50*time.Minute)).by(edKey)
		_, err = g.Authenticate(t.Context(), fresh)
		modulestest.Refused(t, err, status.Unavailable, "no_keys")

		server.respondWith(returnBody(published(edKey)))
		advanceTime(31 * time.Second)
		require.NoError(t, authenticate(t, g, edKey))
	})
}

// A cached token expires together with the issuer's keys.
func TestCachedTokensExpireWithKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		i := acme()
		i.MaxLifetime = 48 * time.Hour
		server := newIDP(returnBody(published(edKey)))
		g := newExternalAuthenticator(t, server, time.Now, i)
		synctest.Wait()
		server.respondWith(down)
		long := acmeToken(edKey, time.Now()).lastingFrom(time.Now(), 48*time.Hour).by(edKey)
		for range 2 {
			_, err := g.Authenticate(t.Context(), long)
			require.NoError(t, err)
		}
		advanceTime(24*time.Hour + time.Second)
		require.True(t, g.IsCached(long))
		_, err := g.Authenticate(t.Context(), long)
		modulestest.Refused(t, err, status.Unavailable, "no_keys")
	})
}

func (f tokenBuilder) lastingFrom(now time.Time, d time.Duration) tokenBuilder {
	return f.claim("iat", now.Unix()).claim("exp", now.Add(d).Unix())
}

// A token is verified only once, as long as the issuer publishes its key.
func TestRefreshForgetsNoTokens(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server := newIDP(returnBody(published(edKey)))
		g := newExternalAuthenticator(t, server, time.Now)
		token := acmeToken(edKey, time.Now()).by(edKey)
		_, err := g.Authenticate(t.Context(), token)
		require.NoError(t, err)
		server.respondWith(returnBody(published(edSigner("next"), edKey)))
		advanceTime(refresh * 2)
		require.True(t, g.SkipsVerification(token))
		server.respondWith(returnBody(published(edSigner("next"))))
		advanceTime(refresh)
		require.False(t, g.SkipsVerification(token))
	})
}

// If a key is replaced under the same ID, the tokens of the old key are rejected.
func TestKeyExchangedUnderItsID(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server := newIDP(returnBody(published(edKey)))
		g := newExternalAuthenticator(t, server, time.Now)
		token := acmeToken(edKey, time.Now()).by(edKey)
		_, err := g.Authenticate(t.Context(), token)
		require.NoError(t, err)
		server.respondWith(returnBody(published(edSigner("x").named(edKey.id))))
		advanceTime(refresh + time.Second)
		_, err = g.Authenticate(t.Context(), token)
		modulestest.Refused(t, err, status.Unauthenticated, "invalid_token")
	})
}

func TestBadSetsLeaveTheGoodOne(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	for what, raw := range refusedSets() {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				server := newIDP(returnBody(published(edKey)))
				is := startForTest(t, newIssuers(t, server.fetch, t.TempDir(), time.Now, acme()))
				g := authenticatorFor(t, is, time.Now)
				require.NoError(t, authenticate(t, g, edKey))
				server.respondWith(returnBody([]byte(raw)))
				advanceTime(23 * time.Hour)
				require.NoError(t, authenticate(t, g, edKey))
				require.Equal(t, 1, is.IssuerStates()[0].Keys)
				advanceTime(2 * time.Hour)
				modulestest.Refused(t, authenticate(t, g, edKey), status.Unavailable, "no_keys")
			})
		})
	}
}

func TestFetchThatPanics(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server := newIDP(returnBody(published(edKey)))
		g := newExternalAuthenticator(t, server, time.Now)
		require.NoError(t, authenticate(t, g, edKey))
		server.respondWith(func(context.Context, string) ([]byte, error) { panic("boom") })
		advanceTime(time.Hour)
		require.NoError(t, authenticate(t, g, edKey))
		server.respondWith(returnBody(published(edSigner("next"))))
		advanceTime(time.Minute)
		require.NoError(t, authenticate(t, g, edSigner("next")))
	})
}

// Tokens do not cause a flood of fetches while the issuer is down at the start. They pass soon after it is up.
func TestIssuerThatIsNotThereYet(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server := newIDP(down)
		g := newExternalAuthenticator(t, server, time.Now)
		for range 600 {
			e := modulestest.Refused(t, authenticate(t, g, edKey), status.Unavailable, "no_keys")
			require.Contains(t, e.Message, "acme")
			advanceTime(100 * time.Millisecond)
		}
		require.LessOrEqual(t, server.fetched.Load(), int32(10), "1, 2, 4, 8, 16, 30 seconds apart, and for tokens twice a minute")
		server.respondWith(returnBody(published(edKey)))
		advanceTime(30 * time.Second)
		require.NoError(t, authenticate(t, g, edKey))

		_, err := g.Authenticate(t.Context(), validToken().lastingFrom(time.Now(), time.Hour).signed())
		require.NoError(t, err, "holon's own tokens have nothing to do with it")
	})
}

// The first token waits for the first fetch.
func TestFirstTokenWaits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newExternalAuthenticator(t, newIDP(delayedFetch(2*time.Second, returnBody(published(edKey)))), time.Now)
		began := time.Now()
		require.NoError(t, authenticate(t, g, edKey))
		require.Equal(t, 2*time.Second, time.Since(began))
	})
}

func TestIssuerFetchesAreJittered(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var asked []time.Time
		server := newIDP(func(context.Context, string) ([]byte, error) {
			mu.Lock()
			defer mu.Unlock()
			asked = append(asked, time.Now())
			return published(edKey), nil
		})
		startForTest(t, newIssuers(t, server.fetch, t.TempDir(), time.Now, acme()))
		advanceTime(10 * time.Hour)
		mu.Lock()
		defer mu.Unlock()
		pauses := map[time.Duration]bool{}
		for i := range asked[1:] {
			pause := asked[i+1].Sub(asked[i])
			require.LessOrEqual(t, pause, refresh)
			require.GreaterOrEqual(t, pause, refresh*9/10)
			pauses[pause] = true
		}
		require.Greater(t, len(pauses), 100)
	})
}

func TestIssuerStates(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server := newIDP(delayedFetch(2*time.Second, returnBody(jwks(edKey.jwk(), object{"kty": "oct", "k": "AAAA"}, object{}))))
		is := newIssuers(t, server.fetch, t.TempDir(), time.Now, acme())
		require.Equal(t, []gatewaystatus.IssuerState{{Name: "acme"}}, is.IssuerStates())
		startForTest(t, is)
		began := time.Now()
		advanceTime(3 * time.Second)
		require.Equal(t, []gatewaystatus.IssuerState{{Name: "acme", Keys: 1, Skipped: 2, Asked: began}}, is.IssuerStates())
		server.respondWith(down)
		advanceTime(25 * time.Hour)
		require.Zero(t, is.IssuerStates()[0].Keys)
	})
}

func TestStopEndsAFetch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		is := newIssuers(t, delayedFetch(time.Hour, down), t.TempDir(), time.Now, acme())
		require.NoError(t, is.Start(t.Context()))
		synctest.Wait()
		began := time.Now()
		is.Stop()
		require.Zero(t, time.Since(began))
	})
}

// A small issuer has one key of each kind, without IDs, and new keys after each restart.
func TestIssuerThatNamesNoKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		unnamed := func(signers ...signer) auth.FetchFunc {
			var keys []object
			for _, s := range signers {
				keys = append(keys, set(s.jwk(), "kid", nil))
			}
			return returnBody(jwks(keys...))
		}
		server := newIDP(unnamed(edKey, ecKey()))
		g := newExternalAuthenticator(t, server, time.Now)
		try := func(s signer) error {
			_, err := g.Authenticate(t.Context(), acmeToken(s, time.Now()).head("kid", nil).by(s))
			return err
		}
		require.NoError(t, try(edKey))
		require.NoError(t, try(ecKey()))
		next := edSigner("next")
		server.respondWith(unnamed(next, ecKey()))
		advanceTime(30 * time.Second) // the minimum interval between such fetches
		require.NoError(t, try(next), "it is asked at once")
		require.NoError(t, try(ecKey()))
		asked := server.fetched.Load()
		for range 10 {
			modulestest.Refused(t, try(edSigner("stranger")), status.Unauthenticated, "invalid_token")
		}
		require.Equal(t, asked, server.fetched.Load(), "strangers cannot have it asked again and again")
		server.respondWith(down)
		advanceTime(30 * time.Second)
		modulestest.Refused(t, try(edSigner("newer")), status.Unavailable, "no_keys")
	})
}

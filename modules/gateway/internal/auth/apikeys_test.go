package auth_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/auth"
	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

func TestAPIKeyPrincipal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newKeyChecker(1, 2)
		own := startForTest(t, auth.NewKeyring(newKeySource(returnKeys(userKey)), t.TempDir()+"/keys.json", keyRefreshInterval, discard, time.Now))
		g := auth.New(auth.Params{Keys: own, APIKeys: newAPIKeys(t, d, 4), CacheSize: 10, Now: time.Now})
		for range 3 {
			p, err := g.Authenticate(t.Context(), apiKey(1))
			require.NoError(t, err)
			require.Equal(t, keyPrincipal(1), p)
			require.False(t, p.Admin())
		}
		require.Equal(t, 1, d.callCount())
		_, err := g.Authenticate(t.Context(), validToken().lastingFrom(time.Now(), time.Hour).signed())
		require.NoError(t, err, "and tokens are what they were")
		require.Zero(t, g.CacheLen()-1, "keys are not among the tokens")

		for _, bad := range []string{"holon_", "holon_x", apiKey(1) + " ", apiKey(1) + "\n", apiKey(1)[:62], strings.ToUpper(apiKey(1)[6:]),
			"holon_" + strings.Repeat("a", 57), strings.Replace(apiKey(1), "_", "-", 2), "holon_" + validToken().signed()} {
			_, err := g.Authenticate(t.Context(), bad)
			modulestest.Refused(t, err, status.Unauthenticated, "")
		}
		require.Equal(t, 1, d.callCount(), "what is no key is not asked about")
		_, err = g.Authenticate(t.Context(), apiKey(3))
		modulestest.Refused(t, err, status.Unauthenticated, "invalid_api_key")
		_, err = authenticatorFor(t, nil, time.Now).Authenticate(t.Context(), apiKey(1))
		modulestest.Refused(t, err, status.Unauthenticated, "invalid_token")
	})
}

// A key in use waits only for its first check. After that it is renewed in the background, one call at a time.
func TestBusyKeyNeverWaits(t *testing.T) {
	t.Parallel()
	for _, takes := range []time.Duration{0, time.Millisecond, 800 * time.Millisecond, 2400 * time.Millisecond} {
		t.Run(takes.String(), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				d := newKeyChecker(1)
				d.respondWith(takes, nil)
				p := newAPIKeys(t, d, 4)
				took, err := authenticateKey(t.Context(), p, 1)
				require.NoError(t, err)
				require.Equal(t, takes, took)
				for range 6000 {
					took, err := authenticateKey(t.Context(), p, 1)
					require.NoError(t, err)
					require.Zero(t, took)
					advanceTime(10 * time.Millisecond)
				}
				require.InDelta(t, 60/2.5, d.callCount(), 2)
				_, ofOne := d.peakCalls()
				require.Equal(t, 1, ofOne)
			})
		})
	}
}

// A revoked key is rejected within five seconds, however the revocation overlaps with running checks.
func TestRevocationHoldsWithinFiveSeconds(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	for _, pause := range []time.Duration{10 * time.Millisecond, 700 * time.Millisecond, 4990 * time.Millisecond} {
		for _, takes := range []time.Duration{0, 300 * time.Millisecond, 2900 * time.Millisecond} {
			synctest.Test(t, func(t *testing.T) {
				var all sync.WaitGroup
				defer all.Wait()
				for when := 7 * time.Second; when < 13*time.Second; when += 133 * time.Millisecond {
					all.Go(func() {
						d := newKeyChecker(1)
						d.respondWith(takes, nil)
						p := newAPIKeys(t, d, 4)
						began := time.Now()
						time.AfterFunc(when, func() { d.revoke(1) })
						for time.Since(began) < 25*time.Second {
							_, err := authenticateKey(t.Context(), p, 1)
							if since := time.Since(began) - when; err == nil && since >= 5*time.Second {
								t.Errorf("good %s after it was revoked at %s, used every %s, answers take %s", since, when, pause, takes)
							} else if err != nil && (since < 0 || status.CodeOf(err) != status.Unauthenticated) {
								t.Errorf("refused %s before it was revoked: %v", -since, err)
							}
							advanceTime(pause)
						}
					})
				}
			})
		}
	}
}

// The age of a reply counts from the start of the call, and not from its end.
func TestReplyAgeCountsFromRequest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newKeyChecker(1)
		d.respondWith(2*time.Second, nil)
		p := newAPIKeys(t, d, 4)
		_, err := authenticateKey(t.Context(), p, 1)
		require.NoError(t, err)
		advanceTime(3*time.Second - 1)
		d.respondWith(0, errUserUnavailable)
		_, err = authenticateKey(t.Context(), p, 1)
		require.NoError(t, err)
		advanceTime(1)
		_, err = authenticateKey(t.Context(), p, 1)
		modulestest.Refused(t, err, status.Unavailable, "api_keys_unchecked")
	})
}

func TestUserModuleUnavailable(t *testing.T) {
	t.Parallel()
	for what, fails := range map[string]struct {
		takes time.Duration
		err   error
	}{
		"away": {0, errUserUnavailable}, "hanging": {time.Hour, nil}, "faulty": {0, status.New(status.Internal, "", "internal error")},
		"too old for it": {0, status.New(status.Unimplemented, "", "no such method")}, "stopping": {0, context.Canceled},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				d := newKeyChecker(1, 2)
				p := newAPIKeys(t, d, 4)
				_, err := authenticateKey(t.Context(), p, 1)
				require.NoError(t, err)
				began := time.Now()
				d.respondWith(fails.takes, fails.err)
				for time.Since(began) < 5*time.Second {
					took, err := authenticateKey(t.Context(), p, 1)
					require.NoError(t, err)
					require.Zero(t, took)
					advanceTime(10 * time.Millisecond)
				}
				require.LessOrEqual(t, d.callCount(), 1+11, "nor is a module in trouble asked all the time")
				for _, n := range []int{1, 2, 3} {
					took, err := authenticateKey(t.Context(), p, n)
					e := modulestest.Refused(t, err, status.Unavailable, "api_keys_unchecked")
					require.Equal(t, "1", e.Details[status.DetailRetryAfter])
					require.LessOrEqual(t, took, 3*time.Second)
				}
				d.respondWith(0, nil)
				advanceTime(3 * time.Second)
				_, err = authenticateKey(t.Context(), p, 1)
				require.NoError(t, err)
				_, err = authenticateKey(t.Context(), p, 3)
				modulestest.Refused(t, err, status.Unauthenticated, "invalid_api_key")
			})
		})
	}
}

func TestRefusedKeysAreRememberedForAWhile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newKeyChecker()
		p := newAPIKeys(t, d, 4)
		for range 1000 {
			_, err := authenticateKey(t.Context(), p, 1)
			modulestest.Refused(t, err, status.Unauthenticated, "invalid_api_key")
			advanceTime(10 * time.Millisecond)
		}
		require.Equal(t, 2, d.callCount())

		d.issue(2, time.Time{})
		_, err := authenticateKey(t.Context(), p, 2)
		require.NoError(t, err)
		d.revoke(2)
		advanceTime(2500 * time.Millisecond)
		_, err = authenticateKey(t.Context(), p, 2)
		require.NoError(t, err)
		for range 900 {
			synctest.Wait()
			_, err := authenticateKey(t.Context(), p, 2)
			modulestest.Refused(t, err, status.Unauthenticated, "invalid_api_key")
			advanceTime(10 * time.Millisecond)
		}
		require.Equal(t, 3, d.callsFor(2), "once it is known, the good answer is worth nothing any more")
	})
}

func TestExpiryIsExact(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newKeyChecker()
		d.issue(1, time.Now().Add(7*time.Second))
		p := newAPIKeys(t, d, 4)
		for range 7 {
			_, err := authenticateKey(t.Context(), p, 1)
			require.NoError(t, err)
			advanceTime(time.Second - 1)
			_, err = authenticateKey(t.Context(), p, 1)
			require.NoError(t, err)
			advanceTime(1)
		}
		asked := d.callCount()
		_, err := authenticateKey(t.Context(), p, 1)
		e := modulestest.Refused(t, err, status.Unauthenticated, "api_key_expired")
		require.NotEmpty(t, e.Details[status.DetailHint])
		require.Equal(t, asked, d.callCount(), "that needs no asking")

		d.issue(2, time.Now().Add(time.Second))
		d.respondWith(1500*time.Millisecond, nil)
		_, err = authenticateKey(t.Context(), p, 2)
		modulestest.Refused(t, err, status.Unauthenticated, "api_key_expired")
	})
}

// keyCheckerFunc adapts a function to auth.APIKeyChecker.
type keyCheckerFunc func(ctx context.Context, r user.CheckAPIKeyRequest) (user.CheckAPIKeyReply, error)

func (o keyCheckerFunc) CheckAPIKey(ctx context.Context, r user.CheckAPIKeyRequest) (user.CheckAPIKeyReply, error) {
	return o(ctx, r)
}

// An inconsistent or late reply counts as a failed check.
func TestInvalidRepliesAreRejected(t *testing.T) {
	t.Parallel()
	for what, o := range map[string]keyCheckerFunc{
		"about nobody": func(context.Context, user.CheckAPIKeyRequest) (user.CheckAPIKeyReply, error) {
			return user.CheckAPIKeyReply{Key: keyID(1)}, nil
		},
		"about another key": func(context.Context, user.CheckAPIKeyRequest) (user.CheckAPIKeyReply, error) {
			return user.CheckAPIKeyReply{Subject: "user1", Key: keyID(2)}, nil
		},
		"too late": func(_ context.Context, r user.CheckAPIKeyRequest) (user.CheckAPIKeyReply, error) {
			advanceTime(5 * time.Second)
			return user.CheckAPIKeyReply{Subject: "user1", Key: r.ID}, nil
		},
		"a panic": func(context.Context, user.CheckAPIKeyRequest) (user.CheckAPIKeyReply, error) { panic("boom") },
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				p := newAPIKeys(t, o, 2)
				for range 5 { // more than there are slots, in case a slot leaks
					who, err := p.Authenticate(t.Context(), apiKey(1))
					modulestest.Refused(t, err, status.Unavailable, "api_keys_unchecked")
					require.Equal(t, contract.Principal{}, who)
				}
			})
		})
	}
}

package auth_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/auth"
	"holon/modules/user"
	"holon/transport/status"
)

// revocationList is a fake of the user module's list, with pages of 500 entries.
type revocationList struct {
	mu    sync.Mutex
	all   []user.Revocation
	asked int
	// before runs first in each call, and may fail it.
	before func(context.Context) error
}

func (l *revocationList) change(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

// add appends a revocation, by default one of the next Seq that lasts for a day.
func (l *revocationList) add(v user.Revocation) int64 {
	l.change(func() {
		if v.Seq == 0 {
			if v.Seq = time.Now().UnixMicro(); len(l.all) > 0 {
				v.Seq = max(v.Seq, l.all[len(l.all)-1].Seq+1)
			}
		}
		if v.Until.IsZero() {
			v.Until = time.Now().Add(24 * time.Hour)
		}
		l.all = append(l.all, v)
	})
	return v.Seq
}

func (l *revocationList) list(ctx context.Context, r user.ListRevocationsRequest) (page user.RevocationPage, err error) {
	var before func(context.Context) error
	if l.change(func() { l.asked, before = l.asked+1, l.before }); before != nil {
		if err := before(ctx); err != nil {
			return page, err
		}
	}
	l.change(func() {
		at := slices.IndexFunc(l.all, func(v user.Revocation) bool { return v.Seq == r.After })
		remainder := l.all[at+1:]
		page = user.RevocationPage{Items: slices.Clone(remainder[:min(len(remainder), 500)]), More: len(remainder) > 500, Reset: at < 0 && r.After != 0}
	})
	return page, nil
}

// revocationFixture is a gateway that can be restarted, together with its user module.
type revocationFixture struct {
	revocationList
	t    *testing.T
	dir  string
	most int
	keys *fakeKeySource
	gate *auth.Authenticator
	stop func()
}

func withRevocations(t *testing.T, test func(*testing.T, *revocationFixture)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := &revocationFixture{t: t, dir: t.TempDir(), keys: newKeySource(returnKeys(userKey)), stop: func() {}}
		g.restart()
		defer func() { g.stop() }()
		test(t, g)
	})
}

func (g *revocationFixture) file() string { return filepath.Join(g.dir, "revocations.jsonl") }

func (g *revocationFixture) restart() {
	g.stop()
	keys := auth.NewKeyring(g.keys, filepath.Join(g.dir, "keys.json"), keyRefreshInterval, discard, time.Now)
	r := auth.NewRevocations(auth.RevocationsParams{List: g.list, Keys: keys, Path: g.file(), MaxEntries: g.most, Log: discard, Now: time.Now})
	require.NoError(g.t, keys.Start(g.t.Context()))
	require.NoError(g.t, r.Start(g.t.Context()))
	programs := auth.NewAPIKeys(auth.APIKeysParams{Users: newKeyChecker(1, 2), CacheSize: 100, Log: discard, Now: time.Now})
	require.NoError(g.t, programs.Start(g.t.Context()))
	g.gate = auth.New(auth.Params{Keys: keys, Revocations: r, APIKeys: programs, CacheSize: 100, Now: time.Now})
	g.stop = sync.OnceFunc(func() { programs.Stop(); r.Stop(); keys.Stop() })
}

func (g *revocationFixture) userGoesAway() {
	g.keys.respondWith(func(context.Context) (user.KeySet, error) { return user.KeySet{}, errUserUnavailable })
	g.change(func() { g.before = func(context.Context) error { return errUserUnavailable } })
}

// token is one that the user module issues now.
func (g *revocationFixture) token(subject, session string, roles ...string) string {
	var last int64
	g.change(func() {
		if len(g.all) > 0 {
			last = g.all[len(g.all)-1].Seq
		}
	})
	return validToken().claim("sub", subject).claim("sid", session).claim("rev", last).claim("roles", roles).lastingFrom(time.Now(), time.Hour).signed()
}

func (g *revocationFixture) accepts(tokens ...string) {
	g.t.Helper()
	for i, token := range tokens {
		_, err := g.gate.Authenticate(g.t.Context(), token)
		require.NoError(g.t, err, "token %d", i)
	}
}

func (g *revocationFixture) refuses(tokens ...string) {
	g.t.Helper()
	for i, token := range tokens {
		_, err := g.gate.Authenticate(g.t.Context(), token)
		require.Error(g.t, err, "token %d", i)
		require.Equal(g.t, "token_revoked", status.From(err).Name(), "token %d", i)
		require.Equal(g.t, status.Unauthenticated, status.CodeOf(err))
	}
}

// waitForPoll lets one poll happen.
func waitForPoll() {
	advanceTime(time.Second)
	synctest.Wait()
}

func TestWhatARevocationEnds(t *testing.T) {
	withRevocations(t, func(t *testing.T, g *revocationFixture) {
		phone, laptop, tablet, bob := g.token("ada", "phone"), g.token("ada", "laptop"), g.token("ada", "tablet"), g.token("bob", "phone")
		bare := validToken().claim("sub", "ada").lastingFrom(time.Now(), time.Hour).signed() // without the claims rev and sid
		for range 100 {
			g.accepts(phone, laptop, tablet, bob, bare)
		}
		g.change(func() { require.Equal(t, 1, g.asked, "no request costs a call") })

		advanceTime(time.Millisecond)
		g.add(user.Revocation{User: "ada", Session: "phone"})
		waitForPoll()
		g.refuses(phone)
		g.accepts(laptop, tablet, bob, bare)

		g.add(user.Revocation{User: "ada", Except: "laptop"})
		next := g.token("ada", "next") // in the same microsecond
		waitForPoll()
		g.refuses(phone, tablet, bare, validToken().claim("sub", "ada").lastingFrom(time.Now(), time.Hour).signed())
		g.accepts(laptop, bob, next)

		g.add(user.Revocation{User: "ada"})
		waitForPoll()
		g.refuses(laptop, next)
		g.accepts(bob)

		g.add(user.Revocation{})
		waitForPoll()
		g.refuses(bob)
		g.accepts(g.token("bob", "new"))
	})
}

func TestRevokedRole(t *testing.T) {
	withRevocations(t, func(t *testing.T, g *revocationFixture) {
		roles := func(token string) []string {
			p, err := g.gate.Authenticate(t.Context(), token)
			require.NoError(t, err)
			return p.Roles
		}
		ada, bob := g.token("ada", "s", "editor", "clerk"), g.token("bob", "s", "editor")
		before := roles(ada)
		g.add(user.Revocation{User: "ada", Role: "editor"})
		waitForPoll()
		require.Equal(t, []string{"clerk"}, roles(ada))
		require.Equal(t, []string{"editor", "clerk"}, before, "a running request keeps its principal")
		require.Equal(t, []string{"editor"}, roles(bob))
		require.Equal(t, []string{"editor"}, roles(g.token("ada", "s", "editor")), "given again")
	})
}

func TestRevocationsAfterARestart(t *testing.T) {
	withRevocations(t, func(t *testing.T, g *revocationFixture) {
		first, second, third, saved := g.token("ada", "1"), g.token("ada", "2"), g.token("ada", "3"), g.token("ada", "4")
		g.accepts(first)
		for _, session := range []string{"1", "2"} { // the first makes the file, and the second is appended
			g.add(user.Revocation{User: "ada", Session: session})
			waitForPoll()
		}
		g.stop()
		g.add(user.Revocation{User: "ada", Session: "3"})
		g.change(func() { g.before = func(context.Context) error { advanceTime(1500 * time.Millisecond); return nil } })
		g.restart()
		g.refuses(third) // revoked while the gateway was down, and the reply is slow

		g.userGoesAway()
		advanceTime(time.Minute)
		g.refuses(first, second, third)
		g.accepts(saved)
		g.restart()
		g.refuses(first, second, third)
		g.accepts(saved)
	})
}

// TestSavedRevocations reads the file as its first release wrote it, with a last line that a crash has cut.
func TestSavedRevocations(t *testing.T) {
	withRevocations(t, func(t *testing.T, g *revocationFixture) {
		ended, kept := g.token("ada", "1"), g.token("ada", "2")
		g.accepts(ended)
		g.stop()
		const saved = `{"seq":7,"user":"ada","except":"2","until":"2000-01-02T00:00:00Z"}` + "\n" + `{"seq":8,"us`
		require.NoError(t, os.WriteFile(g.file(), []byte(saved), 0o600))
		g.userGoesAway()
		g.restart()
		g.refuses(ended)
		g.accepts(kept)
	})
}

// A new gateway has neither keys nor a list while the user module is down. Once the module is back, it waits for both.
func TestNewGatewayWaitsForRevocations(t *testing.T) {
	withRevocations(t, func(t *testing.T, g *revocationFixture) {
		token := g.token("ada", "1")
		g.add(user.Revocation{User: "ada"})
		g.userGoesAway()
		g.dir = t.TempDir()
		g.restart()
		advanceTime(time.Minute)
		g.change(func() { g.before = func(context.Context) error { advanceTime(time.Second); return nil } })
		g.keys.respondWith(returnKeys(userKey))

		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		_, err := g.gate.Authenticate(ctx, token)
		require.Equal(t, status.Unavailable, status.CodeOf(err))
		g.refuses(token)
	})
}

// The user module is an earlier release or a fake, and has no list. Tokens work without delay, and revocations apply after an upgrade.
func TestUserWithoutRevocations(t *testing.T) {
	withRevocations(t, func(t *testing.T, g *revocationFixture) {
		g.change(func() { g.before = func(context.Context) error { return errUserUnavailable } })
		g.restart()
		token, began := g.token("ada", "1"), time.Now()
		g.accepts(token)
		require.Equal(t, began, time.Now())
		require.NoFileExists(t, g.file())

		g.add(user.Revocation{User: "ada"})
		g.change(func() { g.before = nil })
		waitForPoll()
		g.refuses(token)
	})
}

func TestRevocationBehindAReplicaThatHangs(t *testing.T) {
	withRevocations(t, func(_ *testing.T, g *revocationFixture) {
		token := g.token("ada", "1")
		g.accepts(token)
		g.change(func() {
			g.before = func(ctx context.Context) error {
				g.change(func() { g.before = nil })
				<-ctx.Done()
				return ctx.Err()
			}
		})
		g.add(user.Revocation{User: "ada"})
		advanceTime(4900 * time.Millisecond)
		g.refuses(token)
	})
}

// After a restore, the gateway uses the restored list, although new tokens have a lower rev than entries it has seen.
func TestRevocationsAfterARestore(t *testing.T) {
	withRevocations(t, func(_ *testing.T, g *revocationFixture) {
		bob := g.token("bob", "1")
		for i := range 700 {
			g.add(user.Revocation{User: "eve", Session: strconv.Itoa(i)})
		}
		g.add(user.Revocation{User: "bob"})
		g.add(user.Revocation{User: "ada"})
		waitForPoll()
		g.change(func() { g.all = g.all[:len(g.all)-1] })
		ada := g.token("ada", "2")
		g.refuses(ada)
		g.add(user.Revocation{User: "eve"}) // so the list is not simply shorter
		waitForPoll()
		g.accepts(ada)
		g.refuses(bob)
		g.userGoesAway()
		g.restart()
		g.accepts(ada)
		g.refuses(bob)
	})
}

// newSessionID returns a UUIDv7 of the test's clock, and lets some time pass.
func newSessionID() string {
	ms := time.Now().UnixMilli()
	advanceTime(10 * time.Millisecond)
	return fmt.Sprintf("%08x-%04x-7000-8000-000000000000", ms>>16, ms&0xffff)
}

// restore takes the user module's list back to its first entries, and lets the gateway notice.
func (g *revocationFixture) restore(entries int) {
	g.change(func() { g.all = g.all[:entries] })
	waitForPoll()
}

func TestLostRevocationsHold(t *testing.T) {
	for name, backup := range map[string]int{"the backup has none": 0, "the backup has one": 1} {
		t.Run(name, func(t *testing.T) {
			withRevocations(t, func(t *testing.T, g *revocationFixture) {
				roles := func(token string) []string {
					p, err := g.gate.Authenticate(t.Context(), token)
					require.NoError(t, err)
					return p.Roles
				}
				g.add(user.Revocation{User: "eve"})
				phone, laptop, bob, bobKept, carl := newSessionID(), newSessionID(), newSessionID(), newSessionID(), newSessionID()
				signedOut, demoted := g.token("ada", phone), g.token("carl", carl, "admin")
				g.add(user.Revocation{User: "ada", Session: phone, Until: time.Now().Add(time.Hour)})
				g.add(user.Revocation{User: "carl", Role: "admin"})
				g.add(user.Revocation{User: "user1", Session: user.APIKeyPrefix + keyID(1)})
				g.add(user.Revocation{User: "bob", Except: bobKept})
				bobNext := newSessionID()
				waitForPoll()
				g.restore(backup)
				g.refuses(signedOut)
				require.Empty(t, roles(demoted))

				// Each token here is a new one, from a refresh or a sign-in.
				holds := func() {
					t.Helper()
					g.refuses(g.token("ada", phone), g.token("bob", bob))
					g.accepts(g.token("ada", laptop), g.token("bob", bobKept), g.token("bob", bobNext), g.token("bob", newSessionID()), apiKey(2))
					require.Empty(t, roles(g.token("carl", carl, "admin")))
					require.NotEmpty(t, roles(g.token("carl", newSessionID(), "admin")))
					_, err := g.gate.Authenticate(t.Context(), apiKey(1))
					require.Equal(t, "invalid_api_key", status.From(err).Name())
				}
				holds()
				g.add(user.Revocation{User: "eve"}) // new tokens now have a higher rev than the lost revocations
				waitForPoll()
				holds()
				g.restore(backup)
				holds()
				g.stop()
				advanceTime(29 * 24 * time.Hour)
				g.restart()
				g.add(user.Revocation{User: "eve"}) // the first one after a start compacts the list
				waitForPoll()
				holds()
			})
		})
	}
}

func TestLostRevocationOfAClockThatWasAhead(t *testing.T) {
	withRevocations(t, func(_ *testing.T, g *revocationFixture) {
		old := newSessionID()
		g.add(user.Revocation{Seq: time.Now().AddDate(1, 0, 0).UnixMicro()})
		waitForPoll()
		g.restore(0)
		g.refuses(g.token("ada", old))
		g.accepts(g.token("ada", newSessionID()))
	})
}

// TestExpiredRevocationIsNotLost has the user module remove the gateway's last entry because of its age.
func TestExpiredRevocationIsNotLost(t *testing.T) {
	withRevocations(t, func(t *testing.T, g *revocationFixture) {
		session := newSessionID()
		g.add(user.Revocation{User: "ada", Role: "admin", Until: time.Now()})
		advanceTime(time.Minute)
		g.restore(0)
		p, err := g.gate.Authenticate(t.Context(), g.token("ada", session, "admin"))
		require.NoError(t, err)
		require.True(t, p.Admin(), "the role was given again")
	})
}

func TestLostRevocationsAreBounded(t *testing.T) {
	withRevocations(t, func(t *testing.T, g *revocationFixture) {
		g.most = 20
		g.restart()
		for i := range 600 { // more than one page
			g.add(user.Revocation{User: "eve", Session: strconv.Itoa(i)})
		}
		idle := newSessionID()
		var ended []string
		for range 3 {
			for range 30 {
				session := newSessionID()
				ended = append(ended, g.token("ada", session))
				g.add(user.Revocation{User: "ada", Session: session})
			}
			waitForPoll()
			g.restore(600)
			waitForPoll()
			g.refuses(ended...)
			g.accepts(g.token("bob", idle), g.token("ada", newSessionID()))
			raw, err := os.ReadFile(g.file())
			require.NoError(t, err)
			require.LessOrEqual(t, strings.Count(string(raw), "\n"), g.most)
		}
	})
}

func TestRevocationsAreBounded(t *testing.T) {
	withRevocations(t, func(t *testing.T, g *revocationFixture) {
		g.most = 20
		g.restart()
		saved := func() int {
			raw, err := os.ReadFile(g.file())
			require.NoError(t, err)
			return strings.Count(string(raw), "\n")
		}
		idle := g.token("bob", "1")
		for i := range 50 {
			g.add(user.Revocation{User: "eve", Session: strconv.Itoa(i), Until: time.Now()})
			advanceTime(10 * time.Second)
			require.LessOrEqual(t, saved(), g.most)
		}
		g.accepts(idle) // expired revocations were pruned

		var ended []string
		var recent string
		for i := range 50 {
			ended, recent = append(ended, g.token("ada", strconv.Itoa(i))), g.token("bob", "1")
			g.add(user.Revocation{User: "ada", Session: strconv.Itoa(i)})
			waitForPoll()
			require.LessOrEqual(t, saved(), g.most)
		}
		g.refuses(ended...)
		g.refuses(idle)
		g.accepts(recent)
	})
}

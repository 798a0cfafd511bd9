package core_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/transport/status"
)

const day = 24 * time.Hour

// sessionFixture is a core with the accounts ada and bob. Their password "correct horse" has a cheap hash.
type sessionFixture struct {
	*core.Core
	t     *testing.T
	store core.Stores
	clock *clock
}

var sessionSettings = core.Settings{TokenTTL: time.Hour, Roles: []string{"editor", "clerk"}}

func signUp(t *testing.T, s core.Stores) sessionFixture {
	t.Helper()
	require.NoError(t, s.Accounts.Update(t.Context(), func(ctx context.Context, db core.AccountTables) error {
		for _, id := range []string{"ada", "bob"} {
			a := core.Account{ID: id, Name: id, Email: id + "@example.com", PasswordHash: hashWithCost("correct horse", 64, 1, 1, 32), Version: 1}
			if err := db.Accounts.Insert(ctx, a); err != nil {
				return err
			}
		}
		return nil
	}))
	c := newClock()
	return sessionFixture{Core: start(t, s, c, sessionSettings), t: t, store: s, clock: c}
}

func (u sessionFixture) signIn(id string) user.Session {
	u.t.Helper()
	s, err := u.Login(u.t.Context(), user.LoginRequest{Email: id + "@example.com", Password: "correct horse", Client: "192.0.2.1"})
	require.NoError(u.t, err)
	return s
}

func (u sessionFixture) refresh(s user.Session) user.Session {
	u.t.Helper()
	next, err := u.Refresh(u.t.Context(), user.RefreshRequest{RefreshToken: s.RefreshToken, Client: "192.0.2.2"})
	require.NoError(u.t, err)
	return next
}

func (u sessionFixture) requireRefreshFails(token, reason string) {
	u.t.Helper()
	_, err := u.Refresh(u.t.Context(), user.RefreshRequest{RefreshToken: token})
	modulestest.Refused(u.t, err, status.Unauthenticated, reason)
}

func (u sessionFixture) sessions(id string) []user.SessionInfo {
	u.t.Helper()
	list, err := u.ListSessions(asUser(u.t, id), user.ListSessionsRequest{ID: id})
	require.NoError(u.t, err)
	return list.Items
}

func (u sessionFixture) revocations(after int64) user.RevocationPage {
	u.t.Helper()
	page, err := u.ListRevocations(u.t.Context(), user.ListRevocationsRequest{After: after})
	require.NoError(u.t, err)
	return page
}

// isRevoked reports whether a gateway would reject the access token.
func (u sessionFixture) isRevoked(s user.Session) bool {
	u.t.Helper()
	for _, v := range u.revocations(0).Items {
		if claimsOf(u.t, s).Rev < v.Seq && v.Role == "" && (v.User == "" || v.User == s.UserID) &&
			(v.Session == "" || v.Session == s.SessionID) && (v.Except == "" || v.Except != s.SessionID) {
			require.False(u.t, v.Until.Before(claimsOf(u.t, s).ExpiresAt.Time), "the revocation lasts as long as the token")
			return true
		}
	}
	return false
}

type tokenClaims struct {
	jwt.RegisteredClaims
	Rev        int64           `json:"rev"`
	Roles      []string        `json:"roles"`
	SignedInAt jwt.NumericDate `json:"auth_time"`
	Methods    []string        `json:"amr"`
}

func claimsOf(t *testing.T, s user.Session) (c tokenClaims) {
	t.Helper()
	_, _, err := jwt.NewParser().ParseUnverified(s.AccessToken, &c)
	require.NoError(t, err)
	return c
}

func TestRefreshTokensRotate(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	other, first := u.signIn("ada"), u.signIn("ada")
	u.clock.pass(time.Second)
	second := u.refresh(first)
	require.NotEqual(t, first.RefreshToken, second.RefreshToken)
	require.Equal(t, first.SessionID, user.SessionID(second.AccessToken))
	require.Equal(t, "192.0.2.2", u.sessions("ada")[0].Client)

	u.clock.pass(29 * time.Second)
	for _, overtaking := range []user.Session{second, first, second} {
		require.Equal(t, second.RefreshToken, u.refresh(overtaking).RefreshToken)
	}
	require.False(t, u.isRevoked(second))

	u.clock.pass(time.Second)
	u.requireRefreshFails(first.RefreshToken, "refresh_token_reused")
	u.requireRefreshFails(second.RefreshToken, "invalid_refresh_token")
	require.True(t, u.isRevoked(second))
	require.False(t, u.isRevoked(other))
}

func TestRefreshAfterLostResponses(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	kept := u.signIn("ada")
	for range 3 {
		u.clock.pass(3 * day)
		u.refresh(kept)
	}
	u.clock.pass(time.Hour)
	received := u.refresh(kept)
	for _, overtaking := range []user.Session{kept, kept, received} {
		u.clock.pass(29 * time.Second)
		require.Equal(t, received.RefreshToken, u.refresh(overtaking).RefreshToken)
	}
	u.clock.pass(time.Hour)
	require.NotEqual(t, received.RefreshToken, u.refresh(received).RefreshToken)
}

// TestCopiedRefreshTokenEndsTheSession lets two clients refresh in the given order, an hour apart. Both begin with the same token.
func TestCopiedRefreshTokenEndsTheSession(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	u := signUp(t, openStore(t))
	u.Core = start(t, u.store, u.clock, core.Settings{TokenTTL: time.Hour, Log: slog.New(slog.NewTextHandler(&log, nil))})
	for _, order := range [][]int{{0, 1, 0}, {0, 0, 1}, {0, 1, 1, 0}} {
		original := u.signIn("ada")
		clients := []user.Session{original, original}
		for _, i := range order[:len(order)-1] {
			u.clock.pass(time.Hour)
			clients[i] = u.refresh(clients[i])
		}
		u.clock.pass(time.Second)
		u.requireRefreshFails(clients[order[len(order)-1]].RefreshToken, "refresh_token_reused")
		require.Empty(t, u.sessions("ada"))
	}
	require.Equal(t, 3, strings.Count(log.String(), "its refresh token was used twice"))
	require.NotContains(t, log.String(), "hrt_")
}

// TestMadeUpRefreshTokens checks that a forged token neither works nor ends the session, even with the session's public ID.
func TestMadeUpRefreshTokens(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	s := u.signIn("ada")
	raw, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(s.RefreshToken, "hrt_"))
	require.NoError(t, err)
	require.NoError(t, u.store.Accounts.View(t.Context(), func(ctx context.Context, db core.AccountTables) error {
		row, err := db.Sessions.ByID(ctx, s.SessionID)
		for _, secret := range [][]byte{raw[16:32], raw[32:]} {
			require.NotContains(t, fmt.Sprintf("%x %x %x", row.Family, row.Secret, row.Salt), fmt.Sprintf("%x", secret))
		}
		return err
	}))
	clear(raw[16:])
	for _, token := range []string{"", "hrt_", s.AccessToken, s.RefreshToken[4:], s.RefreshToken + "\n", "hrt_" + base64.RawURLEncoding.EncodeToString(raw)} {
		u.requireRefreshFails(token, "invalid_refresh_token")
	}
	u.refresh(s)
}

func FuzzRefreshToken(f *testing.F) {
	f.Add("hrt_" + strings.Repeat("A", 64))
	f.Add("hrt_" + strings.Repeat("A", 64) + "\r\n")
	f.Add("hrt_hrt_")
	f.Fuzz(func(t *testing.T, text string) {
		if again, ok := core.ReadRefreshToken(text); ok {
			require.Equal(t, text, again)
			require.Len(t, text, 68)
		}
	})
}

func TestSessionLifetimes(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	idle, busy := u.signIn("ada"), u.signIn("ada")
	u.clock.pass(14*day - time.Second)
	busy = u.refresh(busy)
	require.Len(t, u.sessions("ada"), 2)
	u.clock.pass(time.Second)
	u.requireRefreshFails(idle.RefreshToken, "invalid_refresh_token")
	require.Len(t, u.sessions("ada"), 1)

	u.clock.pass(10 * day)
	busy = u.refresh(busy)
	u.clock.pass(6*day - time.Minute)
	busy = u.refresh(busy)
	require.EqualValues(t, 60, busy.ExpiresIn, "no token outlives its session")
	u.clock.pass(time.Minute)
	u.requireRefreshFails(busy.RefreshToken, "invalid_refresh_token")

	u.clock.pass(time.Hour)
	bob := u.signIn("bob")
	require.NoError(t, u.store.Accounts.View(t.Context(), func(ctx context.Context, db core.AccountTables) error {
		for _, s := range []user.Session{idle, busy} {
			_, err := db.Sessions.ByID(ctx, s.SessionID)
			require.ErrorIs(t, err, core.ErrNotFound, "anybody's sign-in removes old rows")
		}
		return nil
	}))

	u.clock.pass(2 * time.Hour)
	u.Core = start(t, u.store, u.clock, core.Settings{TokenTTL: time.Hour, SessionIdle: time.Hour})
	u.requireRefreshFails(bob.RefreshToken, "invalid_refresh_token") // a shorter setting applies at once
}

func TestSessionsOfAnAccountAreBounded(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	var all []user.Session
	for i := range user.MaxSessions + 1 {
		if i == user.MaxSessions {
			all[0] = u.refresh(all[0])
		}
		u.clock.pass(time.Second)
		all = append(all, u.signIn("ada"))
	}
	require.Len(t, u.sessions("ada"), user.MaxSessions)
	u.refresh(all[0])
	u.requireRefreshFails(all[1].RefreshToken, "invalid_refresh_token")
	require.False(t, u.isRevoked(all[1]))
	_, err := u.EndSessions(asUser(t, "ada"), user.EndSessionsRequest{ID: "ada", Session: all[1].SessionID})
	require.NoError(t, err)
	require.True(t, u.isRevoked(all[1]), "it can still sign out")
}

func TestWhatEndsSessions(t *testing.T) {
	t.Parallel()
	for what, end := range map[string]func(u sessionFixture) error{
		"sign-out": func(u sessionFixture) error {
			_, err := u.EndSessions(asUser(u.t, "ada"), user.EndSessionsRequest{ID: "ada"})
			return err
		},
		"operator": func(u sessionFixture) error {
			_, err := u.SignOut(u.t.Context(), user.SignOutRequest{Email: "ADA@example.com"})
			return err
		},
		"deletion": func(u sessionFixture) error {
			_, err := u.Delete(asUser(u.t, "ada"), user.DeleteRequest{ID: "ada"})
			return err
		},
		"everybody": func(u sessionFixture) error {
			_, err := u.SignOut(u.t.Context(), user.SignOutRequest{Everybody: true})
			return err
		},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			u := signUp(t, openStore(t))
			ada, bob := u.signIn("ada"), u.signIn("bob")
			u.clock.pass(-time.Hour) // revocation must not depend on the clock
			require.NoError(t, end(u))
			require.True(t, u.isRevoked(ada))
			u.requireRefreshFails(ada.RefreshToken, "invalid_refresh_token")
			require.Equal(t, what == "everybody", u.isRevoked(bob))
			require.Equal(t, what == "everybody", len(u.sessions("bob")) == 0)
			if what != "deletion" {
				require.False(t, u.isRevoked(u.signIn("ada")))
			}
		})
	}
}

func TestListOfRevocations(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	signOut := func(id, session string) error {
		_, err := u.EndSessions(asUser(t, id), user.EndSessionsRequest{ID: id, Session: session})
		return err
	}
	ada := u.signIn("ada")
	for _, id := range []string{ada.SessionID, "none", "\x00"} {
		modulestest.Refused(t, signOut("bob", id), status.NotFound, "session_not_found")
	}
	for range 3 {
		require.NoError(t, signOut("ada", ""))
	}
	require.Len(t, u.revocations(0).Items, 1, "repeats add nothing")
	again := u.signIn("ada")
	require.NoError(t, signOut("ada", ""))
	require.True(t, u.isRevoked(again), "but a new session in the same instant does")

	all := u.revocations(0).Items
	require.Equal(t, user.RevocationPage{Items: all[1:]}, u.revocations(all[0].Seq))
	require.Empty(t, u.revocations(all[1].Seq).Items)
	require.Equal(t, user.RevocationPage{Items: all, Reset: true}, u.revocations(all[1].Seq+1), "as after a restore")

	u.clock.pass(day + time.Hour)
	require.NoError(t, signOut("bob", ""))
	require.Len(t, u.revocations(0).Items, 1, "old ones are removed")

	last := u.revocations(0).Items[0]
	require.NoError(t, u.store.Accounts.Update(t.Context(), func(ctx context.Context, db core.AccountTables) (err error) {
		for i := int64(1); i <= 2000 && err == nil; i++ {
			err = db.Revocations.Insert(ctx, user.Revocation{Seq: last.Seq + i, Until: last.Until})
		}
		return err
	}))
	page := u.revocations(0)
	require.True(t, page.More)
	rest := u.revocations(page.Items[len(page.Items)-1].Seq)
	require.False(t, rest.More)
	require.Len(t, append(page.Items, rest.Items...), 2001)
}

// TestSignOutAfterARestore ends tokens that another store has issued. This store lacks their session, their account or their last
// refresh.
func TestSignOutAfterARestore(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	lost := signUp(t, openStore(t)).signIn("ada")
	end := func(req user.EndSessionsRequest) {
		t.Helper()
		_, err := u.EndSessions(asUser(t, req.ID), req)
		require.NoError(t, err)
	}
	for range 2 {
		end(user.EndSessionsRequest{ID: "ada", Session: lost.SessionID, Current: true})
	}
	require.True(t, u.isRevoked(lost))
	require.Len(t, u.revocations(0).Items, 1, "a repeat adds nothing")

	for _, session := range []string{lost.SessionID, ""} {
		lost.UserID = "unknown" + session
		end(user.EndSessionsRequest{ID: lost.UserID, Session: session, Current: session != ""})
		require.True(t, u.isRevoked(lost))
	}

	known := u.signIn("bob")
	u.clock.pass(2 * time.Hour)
	end(user.EndSessionsRequest{ID: "bob", Session: known.SessionID})
	list := u.revocations(0).Items
	require.WithinDuration(t, u.clock.now().Add(time.Hour), list[len(list)-1].Until, time.Second, "a token from a lost refresh lasts so long")
}

// hookedStore calls a function before its next write.
type hookedStore struct {
	core.Store[core.AccountTables]
	before func()
}

func (s *hookedStore) Update(ctx context.Context, fn func(context.Context, core.AccountTables) error) error {
	if before := s.before; before != nil {
		s.before = nil
		before()
	}
	return s.Store.Update(ctx, fn)
}

// TestPasswordChangesWhileItIsChecked gives no session for the old password, and does not let it overwrite the new one.
func TestPasswordChangesWhileItIsChecked(t *testing.T) {
	t.Parallel()
	stores := openStore(t)
	s := &hookedStore{Store: stores.Accounts}
	stores.Accounts = s
	u := signUp(t, stores)
	reset := func(id string) func() {
		return func() {
			_, err := u.SetPassword(asUser(t, id), user.SetPasswordRequest{ID: id, Password: "battery staple"})
			require.NoError(t, err)
		}
	}
	s.before = reset("ada")
	_, err := u.Login(t.Context(), user.LoginRequest{Email: "ada@example.com", Password: "correct horse"})
	modulestest.Refused(t, err, status.Unauthenticated, "wrong_credentials")
	s.before = reset("bob")
	_, err = u.ChangePassword(asUser(t, "bob"), user.ChangePasswordRequest{ID: "bob", Current: "correct horse", Password: "the thief's own"})
	modulestest.Refused(t, err, status.PermissionDenied, "wrong_password")
}

func TestWrongCurrentPasswordCountsAsAttempt(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	u.Core = start(t, u.store, u.clock, core.Settings{MaxWrongAttempts: 1})
	change := user.ChangePasswordRequest{ID: "ada", Current: "guess", Password: "battery staple"}
	_, err := u.ChangePassword(asUser(t, "ada"), change)
	modulestest.Refused(t, err, status.PermissionDenied, "wrong_password")
	change.Current = "correct horse"
	_, err = u.ChangePassword(asUser(t, "ada"), change)
	modulestest.Refused(t, err, status.Exhausted, "too_many_attempts")
	_, err = u.Login(t.Context(), user.LoginRequest{Email: "ada@example.com", Password: "correct horse"})
	modulestest.Refused(t, err, status.Exhausted, "too_many_attempts")
}

// TestNewAddressGivesNoNewAttempts simulates a thief with a stolen token, who keeps changing the account's address.
func TestNewAddressGivesNoNewAttempts(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	u.Core = start(t, u.store, u.clock, core.Settings{MaxWrongAttempts: 1})
	move := func(email, client string) error {
		_, err := u.Update(asUser(t, "ada"), user.UpdateRequest{ID: "ada", Email: &email, Client: client})
		return err
	}
	guess := func(email, password string) error {
		require.NoError(t, move(email, ""))
		_, err := u.Login(t.Context(), user.LoginRequest{Email: email, Password: password})
		return err
	}
	modulestest.Refused(t, guess("1@example.com", "guess"), status.Unauthenticated, "wrong_credentials")
	modulestest.Refused(t, guess("2@example.com", "correct horse"), status.Exhausted, "too_many_attempts")
	u.clock.pass(time.Minute)
	require.NoError(t, guess("3@example.com", "correct horse"))

	for range 20 { // probing for addresses that have an account is limited too
		modulestest.Refused(t, move("bob@example.com", "198.51.100.1"), status.Conflict, "email_taken")
	}
	for _, email := range []string{"bob@example.com", "free@example.com"} {
		modulestest.Refused(t, move(email, "198.51.100.1"), status.Exhausted, "too_many_attempts")
	}
}

// TestEndOfAnIdleSession checks that gateways keep their position in the list of revocations, so that they need not reload it.
func TestEndOfAnIdleSession(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	idle := []user.Session{u.signIn("ada"), u.signIn("ada")}
	u.clock.pass(day)
	var place int64
	for _, s := range idle {
		_, err := u.EndSessions(asUser(t, "ada"), user.EndSessionsRequest{ID: "ada", Session: s.SessionID})
		require.NoError(t, err)
		page := u.revocations(place)
		require.False(t, page.Reset)
		place = page.Items[0].Seq
	}
}

func TestSignInOnAFullDisk(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	full, err := newCore(onFullDisk(u.store), funcPublisher{}, core.Settings{TokenTTL: time.Hour, MaxConcurrentHashes: 1}, u.clock.now)
	require.NoError(t, err)
	u.Core = full
	s := u.signIn("ada")
	require.Empty(t, s.RefreshToken+s.SessionID+user.SessionID(s.AccessToken))
	require.False(t, u.isRevoked(s))
	_, err = u.EndSessions(asUser(t, "ada"), user.EndSessionsRequest{ID: "ada"})
	require.NoError(t, err)
	require.True(t, u.isRevoked(s))
}

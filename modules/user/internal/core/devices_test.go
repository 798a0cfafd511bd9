package core_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/transport/status"
)

const (
	rightPassword = "correct horse"
	// sharedAddress is public, so that its limit across all accounts applies too.
	sharedAddress = "192.0.2.1"
	maxGuesses    = 3
)

// siege has the accounts ada and bob, whose owners share an IP address with strangers.
type siege struct {
	*core.Core
	t     *testing.T
	clock *clock
	ids   map[string]string
}

func newSiege(t *testing.T) *siege {
	s := &siege{t: t, clock: newClock(), ids: map[string]string{}}
	s.Core = start(t, openStore(t), s.clock, core.Settings{MaxWrongAttempts: maxGuesses, MaxWrongAttemptsPerIP: maxGuesses})
	for _, name := range []string{"ada", "bob"} {
		u, err := s.Register(t.Context(), user.RegisterRequest{Name: name, Email: name + "@example.com", Password: rightPassword})
		require.NoError(t, err)
		s.ids[name] = u.ID
	}
	return s
}

func (s *siege) login(name, password, token string) (user.Session, error) {
	return s.Login(s.t.Context(), user.LoginRequest{Email: name + "@example.com", Password: password, Client: sharedAddress, DeviceToken: token})
}

// signIn returns the next device token.
func (s *siege) signIn(name, password, token string) string {
	s.t.Helper()
	session, err := s.login(name, password, token)
	require.NoError(s.t, err)
	return session.DeviceToken
}

// guess sends wrong passwords until one is refused for the limit, and returns how many were checked.
func (s *siege) guess(name, token string) (checked int) {
	s.t.Helper()
	for ; checked < 100; checked++ {
		_, err := s.login(name, "a guess", token)
		if status.CodeOf(err) == status.Exhausted {
			break
		}
		require.Equal(s.t, status.Unauthenticated, status.CodeOf(err))
	}
	return checked
}

func TestDeviceTokenHasItsOwnGuesses(t *testing.T) {
	t.Parallel()
	s := newSiege(t)
	phone := s.signIn("ada", rightPassword, "")
	stolen := s.signIn("ada", rightPassword, "")
	ofBob := s.signIn("bob", rightPassword, "")
	require.Equal(t, maxGuesses, s.guess("ada", ""))

	renewed := s.signIn("ada", rightPassword, stolen)
	require.Equal(t, maxGuesses, s.guess("ada", stolen))
	require.Zero(t, s.guess("ada", renewed), "a renewed token is the same device")
	s.signIn("ADA", rightPassword, ofBob+" "+phone)

	accountOfAda, claimsOfAda, _ := strings.Cut(phone, ".")
	_, claimsOfBob, _ := strings.Cut(ofBob, ".")
	ofAnotherProgram := newSiege(t).signIn("ada", rightPassword, "")
	for _, forged := range []string{ofBob, accountOfAda + "." + claimsOfBob, claimsOfAda, phone[:len(phone)-4], phone + "AAAA", ofAnotherProgram, ".", "é"} {
		require.Zero(t, s.guess("ada", forged), forged)
	}
	require.Zero(t, s.guess("nobody", ofBob))

	s.clock.pass(365 * 24 * time.Hour)
	s.guess("ada", "")
	require.Zero(t, s.guess("ada", phone), "the token has expired")
}

func TestUsedUpDeviceTokenIsNoWorseThanNone(t *testing.T) {
	t.Parallel()
	s := newSiege(t)
	token := s.signIn("ada", rightPassword, "")
	for range maxGuesses {
		_, err := s.login("ada", "a guess", token)
		require.Equal(t, status.Unauthenticated, status.CodeOf(err))
	}
	s.signIn("ada", rightPassword, token)
	require.Equal(t, maxGuesses, s.guess("ada", ""), "the token's guesses have not counted for others")
}

func TestDeviceTokensAfterChangesOfTheAccount(t *testing.T) {
	t.Parallel()
	s := newSiege(t)
	laptop := s.signIn("ada", rightPassword, "")
	phone := s.signIn("ada", rightPassword, "")
	collected := []string{s.signIn("ada", rightPassword, ""), s.signIn("ada", rightPassword, "")}
	s.guess("ada", "")

	owner := asUser(t, s.ids["ada"])
	_, err := s.Update(owner, user.UpdateRequest{ID: s.ids["ada"], Name: new("Ada"), CurrentPassword: rightPassword, Client: sharedAddress, DeviceToken: laptop})
	require.NoError(t, err)
	_, err = s.Update(owner, user.UpdateRequest{ID: s.ids["ada"], Email: new("lovelace@example.com")})
	require.NoError(t, err)
	const newPassword = "battery staple"
	session, err := s.ChangePassword(owner, user.ChangePasswordRequest{
		ID: s.ids["ada"], Current: rightPassword, Password: newPassword, Client: sharedAddress, DeviceToken: laptop,
	})
	require.NoError(t, err)

	phone = s.signIn("lovelace", newPassword, phone)
	require.Equal(t, maxGuesses, s.guess("lovelace", collected[0])+s.guess("lovelace", collected[1]), "tokens of an earlier password share one limit")
	s.signIn("lovelace", newPassword, phone)
	s.signIn("lovelace", newPassword, session.DeviceToken)
}

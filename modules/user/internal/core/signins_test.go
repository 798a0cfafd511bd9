package core_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/transport/contract"
	"holon/transport/status"
)

// holding returns the context that a gateway makes from the session's access token.
func (u sessionFixture) holding(s user.Session) context.Context {
	claims := claimsOf(u.t, s)
	return contract.WithPrincipal(u.t.Context(), contract.Principal{
		Subject: claims.Subject, Roles: claims.Roles, SignedInAt: claims.SignedInAt.Time,
		HasSecondFactor: slices.Contains(claims.Methods, "mfa"),
	})
}

// leaving returns a change after which the account has these kinds of factors.
func leaving(kinds ...string) core.FactorChange {
	return core.FactorChange{Apply: func(context.Context, core.Account) ([]string, error) { return kinds, nil }}
}

// addFirstFactor gives an account a factor, and returns the new session.
func (u sessionFixture) addFirstFactor(id string) user.Session {
	u.t.Helper()
	session, err := u.SignIns.ChangeFactors(u.holding(u.signIn(id)), leaving("totp"))
	require.NoError(u.t, err)
	return *session
}

// firstStep enters the password, and returns the sign-in token of the error with this reason.
func (u sessionFixture) firstStep(id, reason string) string {
	u.t.Helper()
	session, err := u.Login(u.t.Context(), user.LoginRequest{Email: id + "@example.com", Password: "correct horse"})
	require.Zero(u.t, session)
	return modulestest.Refused(u.t, err, status.Unauthenticated, reason).Details["sign_in_token"]
}

func (u sessionFixture) secondStep(id, token string) (user.Session, error) {
	return u.SignIns.Open(u.t.Context(), core.SignIn{AccountID: id, Token: token, HasSecondFactor: true})
}

func TestFirstFactorEndsTheSessionsWithoutOne(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	earlier, bob := u.signIn("ada"), u.signIn("bob")
	withFactor := u.addFirstFactor("ada")
	require.True(t, u.isRevoked(earlier))
	u.requireRefreshFails(earlier.RefreshToken, "invalid_refresh_token")
	require.Equal(t, []string{"mfa"}, claimsOf(t, u.refresh(withFactor)).Methods)
	require.Empty(t, claimsOf(t, u.refresh(bob)).Methods)

	_, err := u.SignIns.ChangeFactors(u.holding(earlier), leaving("passkey", "totp"))
	modulestest.Refused(t, err, status.PermissionDenied, "recent_sign_in_required")
	further, err := u.SignIns.ChangeFactors(u.holding(withFactor), leaving("passkey", "totp"))
	require.NoError(t, err)
	require.Nil(t, further)
	require.False(t, u.isRevoked(withFactor))

	removal := leaving()
	removal.IsRemoval = true
	without, err := u.SignIns.ChangeFactors(u.holding(withFactor), removal)
	require.NoError(t, err)
	require.True(t, u.isRevoked(withFactor))
	require.Empty(t, claimsOf(t, *without).Methods)
}

func TestSignInTokenWorksOnce(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	u.addFirstFactor("ada")
	u.addFirstFactor("bob")
	token := u.firstStep("ada", "second_factor_required")

	_, err := u.secondStep("bob", token)
	require.ErrorIs(t, err, core.ErrInvalidTicket, "the token is Ada's")
	_, err = u.SignIns.Owner(t.Context(), token)
	require.ErrorIs(t, err, core.ErrInvalidTicket, "a password does not add a further factor")
	wrongCode := errors.New("wrong code")
	_, err = u.SignIns.Open(t.Context(), core.SignIn{AccountID: "ada", Token: token, HasSecondFactor: true,
		Check: func(context.Context, core.Account) error { return wrongCode }})
	require.ErrorIs(t, err, wrongCode)

	holder, err := u.IdentifyDevice(t.Context(), user.IdentifyDeviceRequest{SignInToken: token})
	require.NoError(t, err)
	require.NotEmpty(t, holder.Name, "a rate limit counts the second step apart from strangers")
	stranger, err := u.IdentifyDevice(t.Context(), user.IdentifyDeviceRequest{SignInToken: "forged"})
	require.ErrorIs(t, err, core.ErrInvalidTicket)
	require.Empty(t, stranger.Name)

	session, err := u.secondStep("ada", token)
	require.NoError(t, err, "a failed step leaves the token usable")
	device, err := u.IdentifyDevice(t.Context(), user.IdentifyDeviceRequest{Email: "ada@example.com", DeviceToken: session.DeviceToken})
	require.NoError(t, err)
	require.NotEmpty(t, device.Name, "the password has earned a device token")
	for _, spelling := range []string{token, token + "\n", token[:9] + "\r" + token[9:]} {
		_, err = u.secondStep("ada", spelling)
		require.ErrorIs(t, err, core.ErrInvalidTicket)
	}
}

func TestSignInTokenEndsEarly(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(sessionFixture) error{
		"ten minutes": func(u sessionFixture) error {
			u.clock.pass(10 * time.Minute)
			return nil
		},
		"a new password": func(u sessionFixture) error {
			_, err := u.AssignPassword(t.Context(), user.AssignPasswordRequest{Email: "ada@example.com", Password: "battery staple"})
			return err
		},
		"signing everybody out": func(u sessionFixture) error {
			_, err := u.SignOut(t.Context(), user.SignOutRequest{Everybody: true})
			return err
		},
		"a reset of the factors": func(u sessionFixture) error {
			_, err := u.SignIns.ResetFactors(t.Context(), "ada@example.com", func(context.Context, core.Account) error { return nil })
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u := signUp(t, openStore(t))
			u.addFirstFactor("ada")
			token := u.firstStep("ada", "second_factor_required")
			require.NoError(t, end(u))
			_, err := u.secondStep("ada", token)
			require.ErrorIs(t, err, core.ErrInvalidTicket)
		})
	}
}

func TestTicketServesOnePurpose(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	ticket, err := u.Tickets.Seal(t.Context(), "passkey", "challenge", time.Minute)
	require.NoError(t, err)
	var value string
	replica := start(t, u.store, u.clock, sessionSettings)
	require.NoError(t, replica.Tickets.Open(t.Context(), "passkey", ticket, &value))
	require.Equal(t, "challenge", value)

	require.ErrorIs(t, u.Tickets.Open(t.Context(), "provider", ticket, &value), core.ErrInvalidTicket)
	require.ErrorIs(t, signUp(t, openStore(t)).Tickets.Open(t.Context(), "passkey", ticket, &value), core.ErrInvalidTicket)
	for _, damaged := range []string{"", "%", "AAAA", ticket[4:], ticket + "AAAA"} {
		require.ErrorIs(t, u.Tickets.Open(t.Context(), "passkey", damaged, &value), core.ErrInvalidTicket)
	}
}

func TestRotationReplacesTheKeyOfTickets(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	u.clock.pass(2 * time.Hour)
	forged, err := u.Tickets.Seal(t.Context(), "passkey", "challenge", time.Minute)
	require.NoError(t, err)
	u.clock.pass(-2 * time.Hour)
	begun, err := u.Tickets.Seal(t.Context(), "passkey", "challenge", time.Minute)
	require.NoError(t, err)

	_, err = u.RotateKeys(t.Context(), user.RotateKeysRequest{})
	require.NoError(t, err)
	require.NoError(t, u.Tickets.Open(t.Context(), "passkey", begun, new(string)))
	u.clock.pass(2 * time.Hour)
	require.ErrorIs(t, u.Tickets.Open(t.Context(), "passkey", forged, new(string)), core.ErrInvalidTicket)
}

func TestProgramRequiresAFactor(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	earlier := u.signIn("ada")
	_, err := u.SignIns.Owner(t.Context(), "x")
	require.ErrorIs(t, err, core.ErrInvalidTicket)

	settings := sessionSettings
	settings.RequireSecondFactor = true
	u.Core = start(t, u.store, u.clock, settings)
	u.requireRefreshFails(earlier.RefreshToken, "invalid_refresh_token")
	_, err = u.ChangePassword(u.holding(earlier), user.ChangePasswordRequest{ID: "ada", Current: "correct horse", Password: "battery staple"})
	modulestest.Refused(t, err, status.Unauthenticated, "second_factor_setup_required")

	setup := leaving("totp")
	setup.Token = u.firstStep("ada", "second_factor_setup_required")
	_, err = u.secondStep("ada", setup.Token)
	modulestest.Refused(t, err, status.Unauthenticated, "second_factor_setup_required")
	session, err := u.SignIns.ChangeFactors(t.Context(), setup)
	require.NoError(t, err)
	_, err = u.SignIns.ChangeFactors(t.Context(), setup)
	require.ErrorIs(t, err, core.ErrInvalidTicket)

	removal := leaving()
	removal.IsRemoval = true
	_, err = u.SignIns.ChangeFactors(u.holding(u.refresh(*session)), removal)
	modulestest.Refused(t, err, status.Conflict, "last_factor")
}

// sensitiveChanges are the changes of Ada's account with which a thief could take or destroy it.
var sensitiveChanges = map[string]func(context.Context, sessionFixture) error{
	"address": func(ctx context.Context, u sessionFixture) error {
		_, err := u.Update(ctx, user.UpdateRequest{ID: "ada", Email: new("eve@example.com")})
		return err
	},
	"deletion": func(ctx context.Context, u sessionFixture) error {
		_, err := u.Delete(ctx, user.DeleteRequest{ID: "ada"})
		return err
	},
	"password": func(ctx context.Context, u sessionFixture) error {
		_, err := u.SetPassword(ctx, user.SetPasswordRequest{ID: "ada", Password: "battery staple"})
		return err
	},
	"factor": func(ctx context.Context, u sessionFixture) error {
		_, err := u.SignIns.ChangeFactors(ctx, leaving("totp"))
		return err
	},
}

func TestSensitiveChangeNeedsARecentSignIn(t *testing.T) {
	t.Parallel()
	for name, change := range sensitiveChanges {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u := signUp(t, openStore(t))
			stolen := u.signIn("ada")
			u.clock.pass(core.DefaultRecentSignIn + time.Second)
			modulestest.Refused(t, change(u.holding(u.refresh(stolen)), u), status.PermissionDenied, "recent_sign_in_required")
			for _, caller := range []contract.Principal{
				{Subject: "ada"}, {Subject: "ada", Key: "k", SignedInAt: u.clock.now()}, {Subject: "bob", Roles: []string{contract.RoleAdmin}},
			} {
				require.Equal(t, status.PermissionDenied, status.CodeOf(change(contract.WithPrincipal(t.Context(), caller), u)), "%+v", caller)
			}
			require.NoError(t, change(u.holding(u.signIn("ada")), u))
		})
	}
}

func TestPasswordIsNoRecentSignInBesideAFactor(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	ada, bob := u.holding(u.addFirstFactor("ada")), u.holding(u.signIn("bob"))
	u.clock.pass(time.Hour)
	_, err := u.Update(bob, user.UpdateRequest{ID: "bob", Email: new("robert@example.com"), CurrentPassword: "correct horse"})
	require.NoError(t, err)
	_, err = u.Update(ada, user.UpdateRequest{ID: "ada", Name: new("Ada L."), Email: new("ada@example.com")})
	require.NoError(t, err, "a form may send the unchanged address")

	_, err = u.Update(ada, user.UpdateRequest{ID: "ada", Email: new("eve@example.com"), CurrentPassword: "correct horse"})
	modulestest.Refused(t, err, status.PermissionDenied, "recent_sign_in_required")
	_, err = u.ChangePassword(ada, user.ChangePasswordRequest{ID: "ada", Current: "correct horse", Password: "battery staple"})
	modulestest.Refused(t, err, status.PermissionDenied, "recent_sign_in_required")
}

func TestSignedOutThiefChangesNothing(t *testing.T) {
	t.Parallel()
	for name, change := range sensitiveChanges {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u := signUp(t, openStore(t))
			owner, thief := u.signIn("ada"), u.signIn("ada")
			u.clock.pass(time.Second)
			_, err := u.EndSessions(u.holding(owner), user.EndSessionsRequest{ID: "ada", Session: thief.SessionID})
			require.NoError(t, err)
			u.clock.pass(5 * time.Second) // gateways may still accept the token
			modulestest.Refused(t, change(u.holding(thief), u), status.PermissionDenied, "recent_sign_in_required")
			u.clock.pass(5 * time.Second)
			require.NoError(t, change(u.holding(owner), u))
		})
	}
}

func TestSecondStepOnAFullDisk(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	u.addFirstFactor("ada")
	u.Core = start(t, onFullDisk(u.store), u.clock, sessionSettings)
	token := u.firstStep("ada", "second_factor_required")
	require.NoError(t, u.SignIns.Record(t.Context(), func(context.Context) error { return nil }))
	session, err := u.secondStep("ada", token)
	require.NoError(t, err)
	require.Equal(t, []string{"mfa"}, claimsOf(t, session).Methods)
	_, err = u.secondStep("ada", token)
	require.ErrorIs(t, err, core.ErrInvalidTicket)
}

func TestAccountWithoutAPassword(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	account, err := u.SignIns.Register(t.Context(), core.NewAccount{Name: "Cy", Email: "cy@example.com", IsEmailVerified: true,
		Link: func(context.Context, core.Account) error { return nil }})
	require.NoError(t, err)
	_, err = u.Login(t.Context(), user.LoginRequest{Email: "cy@example.com"})
	modulestest.Refused(t, err, status.Unauthenticated, "wrong_credentials")

	stolen, err := u.SignIns.Open(t.Context(), core.SignIn{AccountID: account.ID})
	require.NoError(t, err)
	u.clock.pass(time.Hour)
	first := user.ChangePasswordRequest{ID: account.ID, Password: "correct horse"}
	_, err = u.ChangePassword(u.holding(stolen), first)
	modulestest.Refused(t, err, status.PermissionDenied, "recent_sign_in_required")

	recent, err := u.SignIns.Open(t.Context(), core.SignIn{AccountID: account.ID})
	require.NoError(t, err)
	_, err = u.ChangePassword(u.holding(recent), first)
	require.NoError(t, err)
	require.Equal(t, account.ID, u.signIn("cy").UserID)
}

func TestSignInEndsTheSessionThatItReplaces(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	ada, bob := u.signIn("ada"), u.signIn("bob")
	for _, replaced := range []string{bob.RefreshToken, "no token", ada.RefreshToken} {
		require.False(t, u.isRevoked(ada))
		_, err := u.Login(t.Context(), user.LoginRequest{Email: "ada@example.com", Password: "correct horse", Replaces: replaced})
		require.NoError(t, err)
	}
	require.True(t, u.isRevoked(ada))
	require.False(t, u.isRevoked(bob))
}

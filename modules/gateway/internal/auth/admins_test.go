package auth_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/auth"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// accounts is a fake user module that lets an account read only itself.
type accounts struct {
	respond func() (user.User, error)
	calls   int
}

func (a *accounts) Get(ctx context.Context, r user.GetRequest) (user.User, error) {
	a.calls++
	if contract.PrincipalOf(ctx).Subject != r.ID || contract.PrincipalOf(ctx).Admin() {
		return user.User{}, status.New(status.PermissionDenied, "", "not the account itself")
	}
	return a.respond()
}

// A demoted or deleted admin loses the role within five seconds, although the token still has it.
func TestDemotedAdminLosesRole(t *testing.T) {
	t.Parallel()
	is := func() (user.User, error) { return user.User{Roles: []string{contract.RoleAdmin}}, nil }
	for what, then := range map[string]func() (user.User, error){
		"demoted": func() (user.User, error) { return user.User{}, nil },
		"deleted": func() (user.User, error) { return user.User{}, status.New(status.NotFound, "user_not_found", "") },
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				a := &accounts{respond: is}
				own := startForTest(t, auth.NewKeyring(newKeySource(returnKeys(userKey)), t.TempDir()+"/keys.json", keyRefreshInterval, discard, time.Now))
				g := auth.New(auth.Params{Keys: own, Admins: auth.NewAdminChecker(a, time.Now), CacheSize: 10, Now: time.Now})
				token := validToken().claim("roles", []string{"admin"}).lastingFrom(time.Now(), time.Hour).signed()
				admin := func() bool {
					p, err := g.Authenticate(t.Context(), token)
					require.NoError(t, err)
					return p.Admin()
				}
				for range 100 {
					require.True(t, admin())
				}
				require.Equal(t, 1, a.calls)
				a.respond = func() (user.User, error) { return user.User{}, status.New(status.Unavailable, "", "away") }
				advanceTime(time.Minute)
				require.True(t, admin(), "nobody can be demoted meanwhile")
				a.respond = then
				advanceTime(5 * time.Second)
				require.False(t, admin())
				a.respond = is
				advanceTime(5 * time.Second)
				require.True(t, admin(), "again")
			})
		})
	}
}

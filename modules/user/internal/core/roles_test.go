package core_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/user"
	"holon/modules/user/internal/core"
	"holon/transport/status"
)

func TestRoles(t *testing.T) {
	t.Parallel()
	u := signUp(t, openStore(t))
	set := func(roles ...string) ([]string, error) {
		a, err := u.SetRoles(modulestest.As(t, "root", "admin"), user.SetRolesRequest{ID: "ada", Roles: roles})
		return a.Roles, err
	}
	assign := func(add, remove string) ([]string, error) {
		a, err := u.AssignRoles(t.Context(), user.AssignRolesRequest{Email: "ada@example.com", Add: strings.Fields(add), Remove: strings.Fields(remove)})
		return a.Roles, err
	}
	are := func(want ...string) func([]string, error) {
		return func(got []string, err error) {
			t.Helper()
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
	}
	unknown := func(_ []string, err error) {
		t.Helper()
		modulestest.Refused(t, err, status.Invalid, "unknown_role")
	}
	s := u.signIn("ada")
	are("clerk", "editor")(set("editor", "clerk", "editor"))
	require.Equal(t, []string{"clerk", "editor"}, claimsOf(t, u.refresh(s)).Roles)
	require.Empty(t, u.revocations(0).Items)
	unknown(set("Editor"))
	unknown(set("admin"))
	unknown(assign("admin", ""))
	unknown(assign("", "edtor"))

	_, err := u.Promote(t.Context(), user.PromoteRequest{Email: "ada@example.com"})
	require.NoError(t, err)
	are("admin", "editor")(set("admin", "editor"))
	are("admin", "clerk")(assign("clerk", "editor"))
	are("admin", "clerk")(set("clerk"))
	unknown(assign("", "admin"))
	_, err = u.Demote(t.Context(), user.DemoteRequest{Email: "ada@example.com"})
	require.NoError(t, err)
	var lost []string
	for _, v := range u.revocations(0).Items {
		lost = append(lost, v.User+" "+v.Role)
	}
	require.Equal(t, []string{"ada clerk", "ada editor", "ada admin"}, lost)

	u.Core = start(t, u.store, u.clock, core.Settings{}) // the program no longer declares any role
	are("clerk")(assign("", ""))
	are()(assign("", "clerk"))
	unknown(assign("clerk", ""))
}

func TestBadDeclaredRoles(t *testing.T) {
	t.Parallel()
	for _, roles := range [][]string{{"admin"}, {""}, {"chief editor"}, {"a,b"}, slices.Repeat([]string{"a"}, 65)} {
		_, err := newCore(core.Stores{}, funcPublisher{}, core.Settings{MaxConcurrentHashes: 1, Roles: roles}, time.Now)
		require.ErrorContains(t, err, "userfx.Options.Roles")
	}
}

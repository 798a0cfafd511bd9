package contract_test

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/calls/tenantroles"
)

func TestRolesCountOnlyInTheirTenant(t *testing.T) {
	t.Parallel()
	org, project := contract.ContextValue[string]{Name: "org"}, contract.ContextValue[string]{Name: "project"}
	with := func(ctx context.Context, v contract.ContextValue[string], value string) context.Context {
		ctx, err := v.With(ctx, value)
		require.NoError(t, err)
		return ctx
	}
	tenants := []string{"acme", "acme/admin", `"acme"`, "a,admin", "*", "é <b>"}
	for _, own := range tenants {
		ctx := with(t.Context(), org, own)
		entries := tenantroles.Add(ctx, org.Name, nil, []string{"admin", "x,admin"})
		afterHeader := strings.Split(strings.Join(entries, ","), ",")
		ctx = contract.WithPrincipal(ctx, contract.Principal{Subject: "ada", Roles: afterHeader})
		require.False(t, contract.PrincipalOf(ctx).Admin())
		require.False(t, org.HasRole(ctx, "nurse", "x"))
		require.False(t, org.HasRole(ctx))
		for _, other := range tenants {
			require.Equal(t, other == own, org.IsMember(with(ctx, org, other)), "%s in %s", own, other)
			require.Equal(t, other == own, org.HasRole(with(ctx, org, other), "nurse", "admin"), "%s in %s", own, other)
		}
		require.False(t, org.IsMember(org.All(ctx)))
		require.False(t, org.IsMember(org.None(ctx)))
		require.False(t, project.IsMember(with(ctx, project, own)))
		require.Empty(t, tenantroles.Remove(entries))
	}
}

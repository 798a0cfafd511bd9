package cli

import (
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
)

func TestTenantFlagHasTheTypeOfTheValue(t *testing.T) {
	t.Parallel()
	requireTenantFlag(t, "acme", "acme", "", "two\nlines")
	requireTenantFlag(t, "42", "42")
	requireTenantFlag(t, "42", int64(42), "acme", "4.5", "null", "")
	requireTenantFlag(t, "01A206C4-8C9C-70B2-9F2F-0D8A3D8F6B7E", uuid.MustParse("01a206c4-8c9c-70b2-9f2f-0d8a3d8f6b7e"), "acme", "42", "null")
}

// requireTenantFlag requires that the flags have the effects of ContextValue.With, All and None, and that the invalid IDs are refused.
func requireTenantFlag[T any](t *testing.T, id string, value T, invalid ...string) {
	t.Helper()
	org := contract.ContextValue[T]{Name: "org"}
	want, err := org.With(t.Context(), value)
	require.NoError(t, err)
	got, err := (&tenantFlags{value: org.Info(), id: &id}).apply(t.Context())
	require.NoError(t, err)
	require.Equal(t, callctx.EncodedValuesOf(want), callctx.EncodedValuesOf(got))
	got, err = (&tenantFlags{value: org.Info(), isAll: true}).apply(t.Context())
	require.NoError(t, err)
	require.Equal(t, callctx.EncodedValuesOf(org.All(t.Context())), callctx.EncodedValuesOf(got))
	got, err = (&tenantFlags{value: org.Info(), isNone: true}).apply(t.Context())
	require.NoError(t, err)
	require.Equal(t, callctx.EncodedValuesOf(org.None(t.Context())), callctx.EncodedValuesOf(got))
	for _, id := range invalid {
		_, err := (&tenantFlags{value: org.Info(), id: &id}).apply(t.Context())
		require.ErrorContains(t, err, "--tenant takes the ID of a tenant", id)
	}
}

package tenancy_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/tenancy"
)

// TestFormsOfTheTenant has the forms that other releases read. Never change them.
func TestFormsOfTheTenant(t *testing.T) {
	t.Parallel()
	const (
		others  = "locale=%22statements%22&locale=maydiffer"
		all     = others + "&tenant=%2A&tenant=statements"
		allOf06 = others + "&tenant=%2A"
		none    = others + "&tenant="
	)
	v := contract.ContextValue[json.RawMessage]{Name: string(name)}
	ctx, err := contract.ContextValue[string]{Name: "locale", MayDiffer: true}.With(t.Context(), "statements")
	require.NoError(t, err)
	require.Equal(t, all, callctx.EncodedValuesOf(v.All(v.None(ctx))))
	require.Equal(t, none, callctx.EncodedValuesOf(v.None(v.All(ctx))))
	require.Equal(t, all, name.All().AddTo(others))
	require.Equal(t, none, name.None().AddTo(all))

	for _, tc := range []struct {
		values, toStore, fromStore string
		isAll, hasPlainKeys        bool
	}{
		{all, others, allOf06, true, false},
		{allOf06, allOf06, allOf06, true, true},
		{none, none, none, false, true},
	} {
		tenant := name.In(tc.values)
		require.Empty(t, tenant.ID)
		require.Equal(t, tc.isAll, tenant.IsAll, tc.values)
		require.Equal(t, !tc.isAll, tenant.IsMissing(), tc.values)
		require.Equal(t, tc.hasPlainKeys, tenant.HasPlainKeys(), tc.values)
		require.Equal(t, tc.values, tenant.AddTo(others))
		require.Equal(t, tc.toStore, tenancy.ToStore(tc.values))
		require.Equal(t, tc.fromStore, tenancy.FromStore(tc.values))
		require.Equal(t, allOf06, tenancy.ToCompare(tc.values))
		_, err := v.Of(callctx.WithEncodedValues(ctx, tc.values))
		require.ErrorContains(t, err, "name one with ContextValue.With")
	}

	for _, forged := range []string{"", "*", "statements"} {
		_, err := v.With(ctx, json.RawMessage(forged))
		require.Error(t, err, forged)
	}
}

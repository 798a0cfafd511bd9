package contract_test

import (
	"context"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
)

func TestContextValues(t *testing.T) {
	t.Parallel()
	type shop struct{ ID int }
	tenant, locale := contract.ContextValue[shop]{Name: "tenant"}, contract.ContextValue[string]{Name: "locale", MayDiffer: true}
	first, err := tenant.With(t.Context(), shop{1})
	require.NoError(t, err)
	second, err := locale.With(first, "de")
	require.NoError(t, err)
	second, err = tenant.With(contract.WithPrincipal(second, contract.Principal{}), shop{2})
	require.NoError(t, err)
	require.Equal(t, "locale=%22de%22&locale=maydiffer&tenant=%7B%22ID%22%3A2%7D", callctx.EncodedValuesOf(second), "events store this format")
	got, err := tenant.Of(first)
	require.NoError(t, err)
	require.Equal(t, shop{1}, got)

	_, err = locale.Of(first)
	require.ErrorContains(t, err, "the context has no value locale")
	_, err = contract.ContextValue[struct{ Number int }]{Name: "tenant"}.Of(first)
	require.ErrorContains(t, err, `unknown field "ID"`)
}

func TestContextValuesThatCannotTravelAreRefused(t *testing.T) {
	t.Parallel()
	errorOf := func(ctx context.Context, err error) error {
		require.Empty(t, callctx.EncodedValuesOf(ctx))
		return err
	}
	text := contract.ContextValue[string]{Name: "v"}
	require.ErrorContains(t, errorOf(text.With(t.Context(), strings.Repeat("x", 1<<10))), "the limit is 1024")
	require.ErrorContains(t, errorOf(text.With(t.Context(), "\xff")), "JSON changes the context value v")
	require.ErrorContains(t, errorOf(contract.ContextValue[struct{ id int }]{Name: "v"}.With(t.Context(), struct{ id int }{1})), "JSON changes")
	require.ErrorContains(t, errorOf(contract.ContextValue[float64]{Name: "v"}.With(t.Context(), math.NaN())), "unsupported value")
	require.ErrorContains(t, errorOf(contract.ContextValue[int]{}.With(t.Context(), 1)), "needs a Name")
	require.ErrorContains(t, errorOf(contract.ContextValue[int]{Name: "~actor"}.With(t.Context(), 1)), "reserves the name")
}

package settings_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
)

func TestVariableOfAFormerModuleIsRefused(t *testing.T) {
	t.Parallel()
	billing := moduleWithSettings("billing").With(modules.RenamedFrom("late-fee"))
	_, err := load(billing, "HOLON_LATE_FEE_ADDR=old")
	require.ErrorContains(t, err, "module late-fee is now called billing")
	require.ErrorContains(t, err, "HOLON_BILLING_ADDR")

	s, err := load(billing, "HOLON_LATE_FEE_ADDR=old", "HOLON_BILLING_ADDR=new")
	require.NoError(t, err)
	require.Equal(t, &ownSettings{"new"}, s.Sections["billing"])
}

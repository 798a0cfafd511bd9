package wiring

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"
)

func TestOwnFxVersionIsReadable(t *testing.T) {
	t.Parallel()
	require.NoError(t, CheckFxVersion())
	require.Equal(t, fx.Version, testedFxVersion, "the error for another version recommends this one")
}

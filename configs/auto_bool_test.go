package configs_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/configs"
)

func TestAutoBool(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{"auto": "auto", "Auto": "auto", "true": "true", "1": "true", "FALSE": "false"} {
		var b configs.AutoBool
		require.NoError(t, b.UnmarshalText([]byte(text)))
		written, err := b.MarshalText()
		require.NoError(t, err)
		require.Equal(t, want, string(written))
	}
	require.EqualError(t, new(configs.AutoBool).UnmarshalText([]byte("yes")), "want true, false or auto")
}

package configs_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/configs"
)

func TestBytes(t *testing.T) {
	for text, want := range map[string]configs.Bytes{
		"0": 0, "1": 1, "1024": configs.KiB, "1KiB": configs.KiB, "1024KiB": configs.MiB, "3MiB": 3 * configs.MiB,
		"2GiB": 2 * configs.GiB, "1TiB": configs.TiB, "5B": 5, "8388607TiB": 8388607 * configs.TiB,
		"1G": configs.GiB, "128M": 128 * configs.MiB, "1MB": configs.MiB, "1mib": configs.MiB, "1 MiB": configs.MiB, "64k": 64 * configs.KiB,
	} {
		t.Run(text, func(t *testing.T) {
			var b configs.Bytes
			require.NoError(t, b.UnmarshalText([]byte(text)))
			require.Equal(t, want, b)
			var again configs.Bytes
			require.NoError(t, again.UnmarshalText([]byte(b.String())))
			require.Equal(t, b, again)
		})
	}
	for _, text := range []string{
		"", "KiB", "-1", "+1", "1.5MiB", "1MBit", "1iB", "1 2", "1  MiB", "8388608TiB", "9223372036854775808",
	} {
		t.Run("not "+text, func(t *testing.T) {
			b := configs.Bytes(7)
			require.EqualError(t, b.UnmarshalText([]byte(text)), "want a size such as 512, 64KiB or 1MiB")
			require.Equal(t, configs.Bytes(7), b)
		})
	}
	require.Equal(t, "1500B", configs.Bytes(1500).String())
	require.Equal(t, "-1KiB", (-configs.KiB).String())
}

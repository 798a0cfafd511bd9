package loader_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/configs"
	"holon/configs/runtime/loader"
	"holon/configs/runtime/settingtext"
)

func TestDurations(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{"7d": 7 * day, "0d": 0, "1d12h": day + 12*time.Hour, "90s": 90 * time.Second, "1h30m": 90 * time.Minute, "-1s": -time.Second} {
		got, err := settingtext.ParseDuration(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got, text)
	}
	for _, text := range []string{"", "d", "7", "-7d", "1.5d", "7dd", "12h1d", "1d-1h", "1d+1h", "99999999d"} {
		_, err := settingtext.ParseDuration(text)
		require.Error(t, err, text)
	}
}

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

func TestPauses(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]loader.Pauses{
		"":              nil,
		"  ":            nil,
		"1s":            {time.Second},
		"1s,5s , 2m":    {time.Second, 5 * time.Second, 2 * time.Minute},
		"90s, 500ms,1h": {90 * time.Second, 500 * time.Millisecond, time.Hour},
	} {
		var p loader.Pauses
		require.NoError(t, p.UnmarshalText([]byte(text)), "%q", text)
		require.Equal(t, want, p, "%q", text)
		again, err := p.MarshalText()
		require.NoError(t, err)
		var q loader.Pauses
		require.NoError(t, q.UnmarshalText(again))
		require.Equal(t, p, q)
	}
	for _, text := range []string{"1", "1s,", ",", "1s;2s", "often"} {
		p := loader.Pauses{time.Minute}
		require.ErrorContains(t, p.UnmarshalText([]byte(text)), "a list of durations", "%q", text)
		require.Equal(t, loader.Pauses{time.Minute}, p, "a refused text leaves the value")
	}
	text, err := loader.Pauses{90 * time.Second, 2 * time.Minute, time.Hour}.MarshalText()
	require.NoError(t, err)
	require.Equal(t, "1m30s, 2m, 1h", string(text))
}

package loader_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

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

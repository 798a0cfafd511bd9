package grpcwire

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func FuzzTimeout(f *testing.F) {
	for text, want := range map[string]time.Duration{"1n": 1, "20u": 20_000, "00000100m": 100 * time.Millisecond, "2S": 2 * time.Second, "3M": 3 * time.Minute,
		"99999999H": 2562047 * time.Hour, "": 0, "S": 0, "-1S": 0, "+1S": 0, "1s": 0, "1.5S": 0, "123456789n": 0} {
		got, ok := ParseTimeout(text)
		require.Equal(f, want, got, text)
		require.Equal(f, want > 0, ok, text)
		f.Add(text, int64(want/3))
	}
	f.Fuzz(func(t *testing.T, text string, spent int64) {
		given, ok := ParseTimeout(text)
		if !ok || spent < 0 {
			return
		}
		left := max(given-time.Duration(spent), 1)
		passed, ok := ParseTimeout(FormatTimeout(left))
		require.True(t, ok)
		require.True(t, passed <= left && left-passed <= left/100_000, "%s became %s", left, passed)
	})
}

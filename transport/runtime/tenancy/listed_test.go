package tenancy_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/tenancy"
)

func TestKeysThatPostgresTakesStayAsTheyAre(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"1001", "two\nlines", "50% café", "a~sha256:b", strings.Repeat("k", 2048)} {
		require.Equal(t, key, tenancy.ListedKey(key))
	}
}

// Stored data has these forms, so they must never change.
func TestListedForms(t *testing.T) {
	t.Parallel()
	require.Equal(t, "caf%C3~percent-encoded", tenancy.ListedKey("café"[:4]))
	require.Equal(t, "a?b~sha256:59b271ae1bbcb1d31d41929817f4b16fb439eb4f31520b5ad1d5ce98920a7138", tenancy.ForeignKey("a\x00b"))
	long := strings.Repeat("k", 3000)
	require.Equal(t, tenancy.ForeignKey(long), tenancy.ListedKey(long))
}

func FuzzListedKey(f *testing.F) {
	for _, key := range []string{"a", "café"[:4], "a\x00b", "a\uFDD0b\uFDD0tenant", strings.Repeat("\xff", 1000), strings.Repeat("\uFDD0", 1000)} {
		f.Add(key)
	}
	f.Fuzz(func(t *testing.T, key string) {
		listed := tenancy.ListedKey(key)
		require.True(t, tenancy.IsText(listed))
		require.LessOrEqual(t, len(listed), 2048)
		require.NotContains(t, listed, tenancy.Separator)
		require.Equal(t, listed, tenancy.AsListed(listed))
		if original, isKnown := tenancy.OriginalKey(listed); isKnown {
			require.Equal(t, key, original)
		}
		if listed != key {
			require.NotEqual(t, listed, tenancy.ListedKey(listed), "another key that reads like the listed form")
		}
	})
}

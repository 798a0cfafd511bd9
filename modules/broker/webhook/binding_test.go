package webhook

import (
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http/httpguts"
)

// FuzzEscape checks that any attribute fits into a header, and is read back.
func FuzzEscape(f *testing.F) {
	f.Add(" \"ü\" %41 +\r\n\x00")
	f.Fuzz(func(t *testing.T, value string) {
		require.True(t, httpguts.ValidHeaderFieldValue(percentEncode(value)))
		if utf8.ValidString(value) {
			require.Equal(t, value, percentDecode(percentEncode(value)))
		}
	})
}

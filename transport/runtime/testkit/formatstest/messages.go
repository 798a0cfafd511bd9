// Package formatstest loads messages that were recorded from the nodes of earlier releases, for holon's own compatibility tests.
package formatstest

import (
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// LoadMessagesOfRelease loads the encoded messages that an earlier release has produced, by name, for compatibility tests. It reads
// testdata/releases/<commit>.txt. Each line of that file has a name, a space, and the message in hexadecimal.
func LoadMessagesOfRelease(t *testing.T, commit string) map[string][]byte {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", "releases", commit+".txt"))
	require.NoError(t, err)
	messages := map[string][]byte{}
	for line := range strings.Lines(string(text)) {
		name, digits, _ := strings.Cut(strings.TrimSpace(line), " ")
		messages[name], err = hex.DecodeString(digits)
		require.NoError(t, err, name)
	}
	return messages
}

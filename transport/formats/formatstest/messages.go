// Package formatstest reads what tests keep of earlier releases: messages as their nodes have sent them.
package formatstest

import (
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// ReleaseMessages returns the messages of testdata/releases/<commit>.txt by name. A line has a name and the message in hexadecimal.
func ReleaseMessages(t *testing.T, commit string) map[string][]byte {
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

package adminapi

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/console"
)

// The page takes the program's name for its commands from its title.
func TestConsoleNamesItsProgram(t *testing.T) {
	t.Parallel()
	w := httptest.NewRecorder()
	consoleFileServer(console.Files(), "shop", func() string { return "" }).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, admin.ConsolePath, nil))
	require.Contains(t, w.Body.String(), "<title>shop</title>")
	require.NotContains(t, w.Body.String(), "holon")
}

func TestCommandsBeginWithTheNameOnlyIfItLeadsToThisBinary(t *testing.T) {
	running, err := os.Executable()
	require.NoError(t, err)
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	require.NoError(t, os.Symlink(running, filepath.Join(dir, "shop")))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "other"), nil, 0o700))
	require.Equal(t, "shop", executableForShell("shop"))
	require.Equal(t, running, executableForShell("other"))
	require.Equal(t, running, executableForShell("missing"))
}

func issueTestCode(t *testing.T, k *consoleKeys, user string) string {
	t.Helper()
	made, err := k.issueCode(t.Context(), admin.ConsoleSignInCodeRequest{User: user})
	require.NoError(t, err)
	return made.(admin.ConsoleSignInCode).Code
}

func TestConsoleCodeIsValidOnceForOneMinute(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k := newConsoleKeys()
		late, code := issueTestCode(t, k, "ada"), issueTestCode(t, k, "ada")
		_, ok := k.exchangeCode("")
		require.False(t, ok)
		<-time.After(59 * time.Second)
		key, ok := k.exchangeCode(code)
		require.True(t, ok)
		require.Equal(t, "ada", key.User)
		_, ok = k.exchangeCode(code)
		require.False(t, ok, "it was used")
		<-time.After(time.Second)
		_, ok = k.exchangeCode(late)
		require.False(t, ok, "it is a minute old")

		user, ok := k.keyOwner(key.Key)
		require.True(t, ok)
		require.Equal(t, "ada", user)
		_, ok = k.keyOwner(code)
		require.False(t, ok, "a code is no key")
		<-time.After(12 * time.Hour)
		_, ok = k.keyOwner(key.Key)
		require.False(t, ok, "12 hours are over")
	})
}

func TestConsoleKeepsAHundredCodes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k := newConsoleKeys()
		var codes []string
		for i := range maxConsoleSecrets + 2 {
			codes = append(codes, issueTestCode(t, k, strconv.Itoa(i)))
			<-time.After(time.Millisecond)
		}
		require.Len(t, k.codes, maxConsoleSecrets)
		_, ok := k.exchangeCode(codes[1])
		require.False(t, ok, "the oldest give way")
		key, ok := k.exchangeCode(codes[2])
		require.True(t, ok)
		require.Equal(t, "2", key.User)
		<-time.After(time.Minute)
		issueTestCode(t, k, "later")
		require.Len(t, k.codes, 1, "those that have ended are forgotten")
	})
}

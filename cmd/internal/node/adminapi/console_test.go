package adminapi

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/console"
)

// The page takes the first word of its commands from its title.
func TestConsoleNamesItsProgram(t *testing.T) {
	t.Parallel()
	w := httptest.NewRecorder()
	consoleFiles(console.Files(), "shop").ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, admin.ConsolePath, nil))
	require.Contains(t, w.Body.String(), "<title>shop</title>")
	require.NotContains(t, w.Body.String(), "holon")
}

func codeFor(t *testing.T, k *consoleKeys, user string) string {
	t.Helper()
	made, err := k.code(t.Context(), admin.ConsoleCodeRequest{User: user})
	require.NoError(t, err)
	return made.(admin.ConsoleCode).Code
}

func TestConsoleCodeIsGoodOnceForOneMinute(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k := newConsoleKeys()
		late, code := codeFor(t, k, "ada"), codeFor(t, k, "ada")
		_, ok := k.key("")
		require.False(t, ok)
		<-time.After(59 * time.Second)
		key, ok := k.key(code)
		require.True(t, ok)
		require.Equal(t, "ada", key.User)
		_, ok = k.key(code)
		require.False(t, ok, "it was used")
		<-time.After(time.Second)
		_, ok = k.key(late)
		require.False(t, ok, "it is a minute old")

		user, ok := k.holder(key.Key)
		require.True(t, ok)
		require.Equal(t, "ada", user)
		_, ok = k.holder(code)
		require.False(t, ok, "a code is no key")
		<-time.After(12 * time.Hour)
		_, ok = k.holder(key.Key)
		require.False(t, ok, "12 hours are over")
	})
}

func TestConsoleKeepsAHundredCodes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k := newConsoleKeys()
		var codes []string
		for i := range maxPasses + 2 {
			codes = append(codes, codeFor(t, k, strconv.Itoa(i)))
			<-time.After(time.Millisecond)
		}
		require.Len(t, k.codes, maxPasses)
		_, ok := k.key(codes[1])
		require.False(t, ok, "the oldest give way")
		key, ok := k.key(codes[2])
		require.True(t, ok)
		require.Equal(t, "2", key.User)
		<-time.After(time.Minute)
		codeFor(t, k, "later")
		require.Len(t, k.codes, 1, "those that have ended are forgotten")
	})
}

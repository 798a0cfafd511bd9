package systemtest

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// mailedToken waits for the first mail of a kind in a data dir, and returns the token of its link.
func mailedToken(t *testing.T, dir, kind string) string {
	t.Helper()
	var files []string
	require.Eventually(t, func() bool {
		files, _ = filepath.Glob(filepath.Join(dir, "mail", "*-"+kind+".eml"))
		return len(files) > 0
	}, time.Minute, 5*time.Millisecond)
	text, err := os.ReadFile(files[0])
	require.NoError(t, err)
	return string(regexp.MustCompile(`#token=(\w+)`).FindSubmatch(text)[1])
}

// links asks for a link of each kind, opens it and uses it, and then asks too often. It ends the sessions of bob.
func (c *census) links(dir string) {
	c.t.Helper()
	for _, l := range []struct{ kind, page, more string }{
		{"verification", "/users/verify-email", ""}, {"reset", "/users/reset-password", `,"password":"another horse"`},
	} {
		ask := func(code int) {
			c.expect(code, request{method: "POST", path: "/users/" + l.kind + "-link", body: strings.NewReader(`{"email":"bob@example.com"}`)})
		}
		ask(202)
		c.expect(200, request{method: "GET", path: l.page})
		c.expect(204, request{method: "POST", path: l.page, body: strings.NewReader(`{"token":"` + mailedToken(c.t, dir, l.kind) + `"` + l.more + `}`)})
		ask(202)
		ask(202)
		ask(429)
	}
}

//go:build linux

package systemtest

import (
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// TestKeyIsRevoked checks that a gateway on another node refuses a revoked API key within 5 s.
func TestKeyIsRevoked(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := startSplit(t, t.TempDir())
	ada := &apiClient{t: t, url: s.gateway.URL}
	ada.register("ada@example.com")
	out := runHolon(t, "apikey", "create", "--owner", "ada@example.com", "--name", "ci", "--scope", "route:list-orders", "--data-dir", s.dir)
	key := regexp.MustCompile(`holon_[a-z0-9]+_[a-z0-9]+`).FindString(out)
	robot := &apiClient{t: t, url: s.gateway.URL, token: key}
	robot.expect(200, "GET", "/orders", "")
	robot.expect(403, "POST", "/orders", oneBookOrder)
	runHolon(t, "apikey", "revoke", key, "--data-dir", s.dir)
	revoked := time.Now()
	for tick := time.Tick(10 * time.Millisecond); ; <-tick {
		sentAfter := time.Since(revoked) // a busy machine may delay the response
		a, err := robot.send("GET", "/orders", "")
		if err == nil && a.code == 401 {
			break
		}
		require.Less(t, sentAfter, 5*time.Second, "the key is not refused: status %d, error %v", a.code, err)
	}
	t.Logf("refused %s after it was revoked", time.Since(revoked).Round(time.Millisecond))
}

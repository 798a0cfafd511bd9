package systemtest

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// TestMiddleware checks that middleware gives the same responses and log lines in one process and in two.
func TestMiddleware(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	path, err := exec.LookPath("holon-calc")
	require.NoError(t, err)
	for _, placement := range []string{"together", "split"} {
		t.Run(placement, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			var gateway, owner *process
			if placement == "together" {
				gateway = startBinary(t, path, dir)
				owner = gateway
			} else {
				gateway = startBinary(t, path, dir, "-m", "gateway,user")
				owner = startBinary(t, path, dir, "--name", "n2", "-m", "calc,pages", "--join", gateway.GossipAddr())
			}
			ada := &apiClient{t: t, url: gateway.URL}
			require.Eventually(t, func() bool {
				got, err := ada.send("POST", "/pages/", "", "Origin", gateway.URL)
				return err == nil && string(got.body) == "page"
			}, time.Minute, 20*time.Millisecond)

			ada.expect(403, "POST", "/pages/", "", "Origin", "http://other.example")
			ada.expect(403, "POST", "/sums", `{"a":1,"b":2}`, "Origin", "http://other.example")
			ada.expect(413, "POST", "/sums", `{"a":1,"b":2}`+strings.Repeat(" ", 100))
			require.Equal(t, "two_zeroes", ada.expect(422, "POST", "/sums", `{"a":0,"b":0}`).field(t, "code"))
			for range 2 {
				require.JSONEq(t, `{"sum":3}`, string(ada.expect(200, "POST", "/sums", `{"a":1,"b":2}`).body))
			}
			limited := ada.expect(429, "POST", "/sums", `{"a":1,"b":2}`)
			require.Equal(t, "rate_limited", limited.field(t, "code"))
			require.Equal(t, "1", limited.header.Get("Retry-After"))

			ada.expect(201, "POST", "/users", `{"name":"Ada","email":"ada@example.com","password":"correct horse"}`)
			require.NotContains(t, owner.AwaitOutput("welcomed"), "not yet", "Retry has kept the failure from the relay")
			require.Equal(t, 4, owner.AwaitOutputCount("method=calc.add caller=gateway", 4), "%s", owner)
			owner.RequireOutputLacks("ERR")
			gateway.RequireOutputLacks("ERR")
		})
	}
}

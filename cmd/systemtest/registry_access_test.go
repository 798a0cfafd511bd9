//go:build linux

package systemtest

import (
	"encoding/json"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// TestClosedRegistry checks that every read route of the registry stays closed if only the gateway's node or the registry's opens it.
func TestClosedRegistry(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	opened := filepath.Join(t.TempDir(), "holon.yaml")
	require.NoError(t, os.WriteFile(opened, []byte("registry: {anonymous_read: true}"), 0o600))
	for name, c := range map[string]struct {
		gateway, registry string
		anonymous         int
	}{"registry": {"none", opened, 401}, "neither": {"none", "none", 401}, "gateway": {opened, "none", 403}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			gateway := start(t, dir, "-m", "gateway,user", "--config", c.gateway)
			start(t, dir, "--name", "n2", "-m", "registry", "--config", c.registry, "--join", gateway.GossipAddr())
			gateway.AwaitReady()
			url := gateway.URL
			user, admin := &apiClient{t: t, url: url}, &apiClient{t: t, url: url}
			user.register("eve@example.com")
			admin.register("ada@example.com")
			runHolon(t, "user", "promote", "ada@example.com", "--data-dir", dir)
			admin.token = admin.expect(201, "POST", "/sessions", `{"email":"ada@example.com","password":"correct horse"}`).field(t, "access_token")
			key := func(scope string) string {
				return apiKeyPattern.FindString(runHolon(t, "apikey", "create", "--owner", "eve@example.com", "--name", scope, "--scope", scope, "--data-dir", dir))
			}
			refused := map[string]int{"": c.anonymous, user.token: 403, key("*"): 403, key("module:order"): 403}
			chosen := []string{admin.token, key("module:registry"), key("registry:shop")}
			one := key("route:list-nodes")

			var document struct {
				Paths map[string]struct {
					Get *struct{ Security []map[string]any }
				}
			}
			require.NoError(t, json.Unmarshal(user.expect(200, "GET", "/openapi.json", "").body, &document))
			routes := 0
			for path, item := range document.Paths {
				if !strings.HasPrefix(path, "/registry/") || item.Get == nil {
					continue
				}
				routes++
				path = strings.Replace(path, "{name}", "user", 1)
				for token, code := range refused {
					require.Equal(t, code, statusOfGet(t, url+path, token), path)
				}
				if c.gateway == opened {
					continue
				}
				require.Len(t, item.Get.Security, 1, path)
				require.NotEmpty(t, item.Get.Security[0], path)
				for _, token := range chosen {
					if code := statusOfGet(t, url+path, token); path != "/registry/prometheus" || code != 503 { // 503 while the registry warms up
						require.Equal(t, 200, code, path)
					}
				}
				require.Equal(t, path == "/registry/nodes", statusOfGet(t, url+path, one) != 403, path)
			}
			require.Equal(t, 6, routes)
			require.Contains(t, runHolon(t, "services", "--data-dir", dir), "registry", "operators still see it")
			runHolon(t, "registry", "ls", "--data-dir", dir)
		})
	}
}

// statusOfGet returns the status of a GET. It does not read the body, which may be a stream.
func statusOfGet(t *testing.T, url, token string) int {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	require.NoError(t, err)
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	return resp.StatusCode
}

// TestRegistryRevoked checks that the leases of a revoked key or a deleted account soon disappear from all registry nodes. The user
// module runs on a third node.
func TestRegistryRevoked(t *testing.T) {
	testenv.Deep(t) // not parallel: it checks a promised duration
	r := startRegistries(t, 2)
	good := r.key
	eve := &apiClient{t: t, url: r.url(1)}
	id := eve.register("eve@example.com")
	revoked, hers := createLeaseKeyFor(t, r.dir, "ada@example.com", "another"), createLeaseKeyFor(t, r.dir, "eve@example.com", "hers")
	for id, key := range map[string]string{"good": good, "revoked": revoked, "hers": hers} {
		r.key = key
		r.lease(0, "shop", id, 3600)
	}
	r.key = good
	only := func(began time.Time, ids ...string) {
		t.Helper()
		for i := range r.nodes {
			require.Eventually(t, func() bool {
				there, err := r.leases(r.url(i))
				return err == nil && slices.Equal(ids, slices.Sorted(maps.Keys(there)))
			}, 15*time.Second, 20*time.Millisecond, "r%d: %v", i+1, ids)
			t.Logf("r%d has only %v after %s", i+1, ids, time.Since(began).Round(10*time.Millisecond))
		}
	}
	only(time.Now(), "shop/good", "shop/hers", "shop/revoked")
	r.key = hers
	require.Equal(t, 403, r.send(http.MethodPut, r.url(1)+instancePath("shop", "good"), leaseBody("good", 3600), nil))
	r.key = good
	runHolon(t, "apikey", "revoke", revoked, "--data-dir", r.dir)
	only(time.Now(), "shop/good", "shop/hers")
	eve.expect(204, "DELETE", "/users/"+id, "")
	only(time.Now(), "shop/good")
}

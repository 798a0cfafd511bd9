//go:build linux

package systemtest

import (
	"maps"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
)

// TestRegistryRevoked ends a key and an account, whose leases of an hour are gone from all registry nodes soon, while the user module
// runs on a third.
func TestRegistryRevoked(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	r := startRegistries(t, 2)
	good := r.key
	eve := &person{t: t, url: r.url(1)}
	id := eve.register("eve@example.com")
	revoked, hers := leaseKeyOf(t, r.dir, "ada@example.com", "another"), leaseKeyOf(t, r.dir, "eve@example.com", "hers")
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
	require.Equal(t, 403, r.send(http.MethodPut, r.url(1)+instancePath("shop", "good"), leaseOf("good", 3600), nil))
	r.key = good
	holon(t, "apikey", "revoke", revoked, "--data-dir", r.dir)
	only(time.Now(), "shop/good", "shop/hers")
	eve.ask(204, "DELETE", "/users/"+id, "")
	only(time.Now(), "shop/good")
}

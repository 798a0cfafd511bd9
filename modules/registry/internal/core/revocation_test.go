package core_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/registry"
	"holon/modules/registry/internal/core"
	"holon/transport/contract"
)

// TestLeasesEndWithTheirKey checks that a lease is removed everywhere when the API key that last renewed it is revoked, or when the
// account that registered it without a key is deleted. Other leases stay.
func TestLeasesEndWithTheirKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		defer f.stopAll()
		a, b := f.start("a", "1"), f.start("b", "1")
		say := func(at *core.Core, id, owner, key string, roles ...string) {
			who := contract.Principal{Subject: owner, Key: key, Roles: roles, Scopes: []string{"registry:*"}}
			_, err := at.Put(contract.WithPrincipal(t.Context(), who), registry.PutRequest{Service: "shop", ID: id,
				Registration: registry.Registration{Address: "10.0.0.1:80", TTL: 3600}})
			require.NoError(t, err)
		}
		holds := func(why string, want ...string) {
			t.Helper()
			for _, at := range []*core.Core{a, b} {
				ids := make(map[string]bool)
				if l, err := at.Get(t.Context(), registry.GetRequest{Name: "shop"}); err == nil {
					for _, i := range l.Instances {
						ids[i.ID] = true
					}
				}
				require.Equal(t, want, slices.Sorted(maps.Keys(ids)), why)
			}
		}
		say(a, "1", "ada", "old")
		say(a, "2", "ada", "old")
		say(a, "3", "ada", "good")
		say(b, "4", "root", "", contract.RoleAdmin)
		say(b, "5", "acme|root", "", contract.RoleAdmin)
		advanceTime(time.Second)
		say(b, "2", "ada", "good") // The instance has switched to a new key.
		advanceTime(time.Minute)
		holds("nobody can tell", "1", "2", "3", "4", "5")
		f.revoke("old", "acme|root")
		advanceTime(3 * time.Second)
		holds("who is of another issuer has no account", "2", "3", "4", "5")
		require.Contains(t, f.logged(), `API key has ended, or its owner is deleted or suspended" instances=[shop/1] all=1`)

		say(a, "1", "ada", "old") // A gateway may accept the revoked key for a few more seconds.
		advanceTime(3 * time.Second)
		holds("", "2", "3", "4", "5")
		f.revoke("old", "good", "root")
		advanceTime(3 * time.Second)
		holds("", "5")
		for i := range 1500 { // More keys than fit into one request.
			say(a, fmt.Sprint("many", i), "eve", fmt.Sprint("key", i))
		}
		f.revoke("key0", "key1499")
		advanceTime(3 * time.Second)
		require.Equal(t, 1499, b.State().Leases)
	})
}

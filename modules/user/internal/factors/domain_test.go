package factors_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/user/internal/sites"
)

func TestChangeOfAddress(t *testing.T) {
	onBothEngines(t, func(t *testing.T, r, _ *replica) {
		key := r.addPasskey("ada", "north.example.com")
		r.addPasskey("bob", foreignHost)
		restartAt := func(settings sites.Settings) error {
			r.sites = &settings
			r = r.restart(oldKey)
			return r.CheckPasskeyDomain(t.Context())
		}
		require.NoError(t, restartAt(defaultSites), "an organisation's own domain does not depend on user.url")

		for _, address := range []string{"https://www.example.com", "https://example.org"} {
			require.ErrorContains(t, restartAt(sites.Settings{URL: address}), "passkeys for example.com (1) would stop working")
		}
		require.NoError(t, restartAt(sites.Settings{URL: "https://www.example.com", PasskeyDomain: "example.com"}))
		require.NoError(t, r.signInWithPasskey(key, "www.example.com", ""))
		require.NoError(t, restartAt(sites.Settings{URL: "https://example.org", Origins: []string{"https://example.com"}}))
		require.NoError(t, r.signInWithPasskey(key, "example.com", ""))

		require.NoError(t, restartAt(sites.Settings{URL: "https://example.org", PasskeyDomain: "example.org"}))
		require.NoError(t, restartAt(sites.Settings{}), "a restored copy may run without an address")
	})
}

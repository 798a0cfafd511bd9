package gatewayfx_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/gatewayfx"
	"holon/modules/runtime/kernel"
	"holon/modules/user/userfx"
)

// A key rotation signs no user out, because every gateway has the next key before it is used. No combination of valid settings may
// break that, because each of the two modules validates only its own section.
func TestKeyRefreshIsShorterThanKeyLead(t *testing.T) {
	t.Parallel()
	for d := time.Second; d <= 2*time.Minute; d += time.Second {
		refresh := kernel.Open(gatewayfx.Module()).Settings().(*gatewayfx.Settings)
		refresh.KeyRefresh = d
		lead := kernel.Open(userfx.Module()).Settings().(*userfx.Settings)
		lead.KeyLead = d
		require.False(t, refresh.Validate() == nil && lead.Validate() == nil, "both may be %s", d)
	}
}

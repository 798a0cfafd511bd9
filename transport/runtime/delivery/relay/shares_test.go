package relay

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
)

func TestQueueHasRoomBesideHundredsOfBacklogs(t *testing.T) {
	t.Parallel()
	q := newKeyQueues(maxQueued)
	q.hasTenants = true
	for i := range 250 {
		tenant := tenancy.Tenant{ID: fmt.Sprint(i)}
		require.True(t, q.needsRefill())
		require.Positive(t, q.roomFor(tenant.ID))
		for q.roomFor(tenant.ID) > 0 {
			q.add(model.Delivery{Key: tenant.Key("key")})
		}
		require.False(t, q.needsRefillOf(tenant.ID))
	}
	require.Equal(t, maxQueued/2, q.sizeOf("0"))
	require.Greater(t, q.sizeOf("1"), 4000, "the waiting deliveries of one key must not soon stop a tenant's other keys")
	q.removeAllNotInFlight()
	require.Empty(t, q.defaultGroup.subqueues)
}

package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/registry"
	"holon/modules/registry/internal/lease"
)

// TestGRPCCheckBesideAnEarlierRelease simulates a registry that drops the fields of a gRPC check. That registry must keep the lease
// with a TCP check and the same revision, and its copy must not replace the complete record.
func TestGRPCCheckBesideAnEarlierRelease(t *testing.T) {
	t.Parallel()
	r := registry.Registration{Address: checkedRegistration.Address, Check: registry.Check{GRPC: true, GRPCService: "a.B"}}
	table, _ := newTable("new", newClock())
	earlier := put(t, table, firstKey, checkedRegistration)
	require.Equal(t, earlier.Revision, put(t, table, firstKey, r).Revision)
	whole := table.All()[0]
	require.Equal(t, registry.Check{TCP: true, GRPC: true, GRPCService: "a.B", Every: 10, Rise: 2, Fall: 3}, whole.Registration.Check)

	record := func(r registry.Registration) []registry.Record {
		return []registry.Record{{Service: firstKey.Service, ID: firstKey.ID, Stamp: whole.Stamp, Left: time.Second, Registration: r}}
	}
	newcomer, _ := newTable("newcomer", newClock())
	for _, sent := range []registry.Registration{checkedRegistration, r, checkedRegistration} {
		newcomer.Merge(record(sent))
	}
	require.Equal(t, whole.Registration, newcomer.All()[0].Registration)

	found := record(checkedRegistration)
	found[0].Health, found[0].Checked = registry.Health{Status: "passing"}, registry.Stamp{Count: 1, Node: "earlier"}
	table.Merge(found)
	require.Equal(t, "passing", table.All()[0].Health.Status, "what the earlier registry finds counts")
	require.Equal(t, whole.Registration, table.All()[0].Registration)

	for want, check := range map[string]registry.Check{
		"http or grpc, not both":   {GRPC: true, HTTP: "/"},
		"needs check.grpc":         {TCP: true, GRPCService: "a.B"},
		"grpc_service must be 256": {GRPC: true, GRPCService: "a\n"},
	} {
		_, err := lease.Validate(firstKey.Service, firstKey.ID, registry.Registration{Address: r.Address, Check: check})
		require.ErrorContains(t, err, want)
	}
}

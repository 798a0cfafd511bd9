package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/registry"
	"holon/modules/registry/internal/lease"
)

// A gRPC check has the revision of a TCP check. Nodes must still agree on one of the two.
func TestGRPCCheck(t *testing.T) {
	t.Parallel()
	r := registry.Registration{Address: checkedRegistration.Address, Check: registry.Check{GRPC: true, GRPCService: "a.B"}}
	table, _ := newTable("new", newClock())
	withTCP := put(t, table, firstKey, checkedRegistration)
	require.Equal(t, withTCP.Revision, put(t, table, firstKey, r).Revision)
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

	for want, check := range map[string]registry.Check{
		"http or grpc, not both":   {GRPC: true, HTTP: "/"},
		"needs check.grpc":         {TCP: true, GRPCService: "a.B"},
		"grpc_service must be 256": {GRPC: true, GRPCService: "a\n"},
	} {
		_, err := lease.Validate(firstKey.Service, firstKey.ID, registry.Registration{Address: r.Address, Check: check})
		require.ErrorContains(t, err, want)
	}
}

package systemtest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
	"holon/modules/storage/postgres/postgrestest"
)

// TestFailoverKeepsAnsweredOrders repeats orders while the synchronous standby is down, also on another node after a restart of the
// primary. Every order that was answered 201 is there after the failover.
func TestFailoverKeepsAnsweredOrders(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	pair, dir := postgrestest.StartPair(t), t.TempDir()
	runBinary(t, binary, "db", "init", pair.Database)
	node := start(t, dir, "--database", pair.Database)
	ada := &person{t: t, url: node.URL}
	id := ada.register("ada@example.com")
	answered := make(map[string]string)
	order := func(key string) answer {
		t.Helper()
		a, err := ada.try("POST", "/orders", oneBook, "Idempotency-Key", key)
		require.NoError(t, err)
		if require.Contains(t, []int{201, 503, 504}, a.code, "%s", a.raw); a.code == 201 {
			answered[key] = a.field(t, "id")
		}
		return a
	}
	require.Equal(t, 201, order("before").code)

	require.NoError(t, pair.Standby.Kill())
	stop := pair.CancelWaits(t)
	order("late")
	stop()
	require.NoError(t, pair.Standby.Run())
	require.Equal(t, "true", order("late").header.Get("Idempotent-Replayed"), "the standby has it now")

	// A starting node writes, so the one that takes over from this one must be there before the standby goes.
	other := start(t, t.TempDir(), "--database", pair.Database, "--name", "n2")
	require.NoError(t, pair.Standby.Kill())
	pair.CancelWaits(t)
	order("lost")
	order("lost")
	node.Kill()
	require.NoError(t, pair.Primary.Kill())
	require.NoError(t, pair.Primary.Run())
	ada.url = other.URL
	order("lost")

	pair.FailOver(t)
	for key, order := range answered {
		a, err := ada.try("GET", "/orders/"+order, "")
		require.NoError(t, err)
		require.Equal(t, 200, a.code, "order %q was answered 201", key)
	}
	require.Equal(t, 201, order("lost").code)
	other.AwaitDelivered()
	require.Len(t, ada.exact(id), 3)
}

package data

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/backup"
)

// TestRestoreOfSomeModules restores one of two modules, from backups of several ages.
func TestRestoreOfSomeModules(t *testing.T) {
	t.Parallel()
	const keep = 7 * 24 * time.Hour
	now := time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)
	taken := func(age time.Duration, open int64, oldest time.Duration) backup.Manifest {
		at := now.Add(-age)
		return backup.Manifest{TakenAt: at, Stores: []backup.Store{
			{Module: "order", Summary: map[string]int64{"open": open, "oldest_open_us": at.Add(-oldest).UnixMicro()}}, {Module: "user"},
		}}
	}
	advice := func(m backup.Manifest, restored ...string) string {
		t.Helper()
		var out strings.Builder
		newUnrestoredModules(testProgram, restored, keep).writeEventReplayAdvice(&out, m, restored, now)
		return out.String()
	}
	require.Equal(t, "\nThe data of order is from another time than the backup.\n"+
		"When the nodes run, they compare what these subscribers have handled with the other modules, and correct it: order.customers, user.orders. The log shows the result.\n",
		advice(taken(time.Hour, 1, 10*time.Minute), "user"))
	require.NotContains(t, advice(taken(time.Hour, 1, 0), "user"), "are gone")
	require.Contains(t, advice(taken(keep+time.Hour, 1, 0), "user"), "those from 2026-11-16T10:59:00Z to 2026-11-16T12:00:00Z are gone")

	tested := testProgram
	tested.Modules = slices.Clone(tested.Modules)
	for i, m := range tested.Modules {
		tested.Modules[i].Subscribers = slices.Clone(m.Subscribers)
		for j := range m.Subscribers {
			tested.Modules[i].Subscribers[j].Forgets = false
		}
	}
	advice = func(m backup.Manifest, restored ...string) string {
		t.Helper()
		var out strings.Builder
		newUnrestoredModules(tested, restored, keep).writeEventReplayAdvice(&out, m, restored, now)
		return out.String()
	}
	require.Contains(t, advice(taken(time.Hour, 1, 10*time.Minute), "user"),
		"holon events replay --subscriber user.orders --since 2026-11-23T10:49:00Z\n", "from the oldest that was open, and a minute")
	require.Contains(t, advice(taken(time.Hour, 0, 0), "order"), "--subscriber order.customers --since 2026-11-23T10:59:00Z\n")
	require.Empty(t, advice(taken(time.Hour, 1, 0), "order", "user"))

	check := func(m backup.Manifest, restored ...string) error {
		err := newUnrestoredModules(tested, restored, keep).checkNoDuplicateDeliveries(m, restored, now)
		if err != nil {
			text, _ := exit.MessageAndCode(err)
			return errors.New(text)
		}
		return nil
	}
	old := keep + 25*time.Hour
	require.ErrorContains(t, check(taken(old, 3, 0), "order"), "3 deliveries of order that had not reached user")
	require.ErrorContains(t, check(taken(old, 3, 0), "order"), "leave out --only")
	alone := taken(old, 3, 0)
	alone.Stores = alone.Stores[:1]
	require.ErrorContains(t, check(alone, "order"), "with --redeliver", "user is on another node, and in no backup of this one")
	require.NoError(t, check(taken(old, 0, 0), "order"), "nothing is handed over again")
	require.NoError(t, check(taken(keep, 3, 0), "order"), "receipts are still there")
	require.NoError(t, check(taken(old, 3, 0), "order", "user"), "receipts came along")
}

func TestRestoreWarnsOfBrokers(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	writeBrokerWarnings(&out, admin.Brokers{
		Outlets: []admin.OutletStatus{{Name: "warehouse", Module: "order"}}, Inlets: []admin.InletStatus{{Name: "bank", Module: "order"}},
	}, time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC))
	require.Regexp(t, `(?s)Outlet warehouse .* after 2026-12-01T00:00:00Z.*Inlet bank .*deliver them again`, out.String())
}

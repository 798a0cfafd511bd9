package eventlog_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
)

// TestPatternsSelectTheSameKeysInGoAndSQL uses keys and IDs that are prefixes of each other, or equal the name of the context value.
func TestPatternsSelectTheSameKeysInGoAndSQL(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		words := []string{"", "1", "10", "org", "%", "_", "a'b", "ü", "Ü", "😀"}
		type row struct{ key, tenant, stored string }
		var rows []row
		require.NoError(t, m.write(t.Context(), func(ctx context.Context) error {
			rows = nil
			for _, id := range words {
				asTenant, err := contract.ContextValue[string]{Name: "org"}.With(t.Context(), id)
				require.NoError(t, err)
				for _, key := range words[1:] {
					e := order(created, 1)
					e.Key = tenancy.Name("org").Of(asTenant).Key(key)
					rows = append(rows, row{key, id, e.Key})
					require.NoError(t, m.Append(ctx, e, []string{"billing.bills"}, ignoreDeliveries))
					require.NoError(t, m.SetTimer(ctx, model.Timer{Topic: created, Key: e.Key, Due: later, Data: e.Data}, func() {}))
				}
			}
			return nil
		}))
		for _, key := range words {
			for _, tenant := range words {
				pattern := tenancy.PatternOf(key, tenant)
				var want []string
				for _, r := range rows {
					isWanted := (key == "" || key == r.key) && (tenant == "" || tenant == r.tenant)
					require.Equal(t, isWanted, pattern.Matches(r.stored), "%q and %q", pattern, r.stored)
					if isWanted {
						want = append(want, r.stored)
					}
				}
				for _, state := range []model.State{"", model.Waiting} { // a state makes List read the table of deliveries
					var listed []string
					for _, e := range m.list(t, t.Context(), model.Filter{Key: key, Tenant: tenant, State: state}) {
						listed = append(listed, e.Event.Key)
					}
					require.ElementsMatch(t, want, listed, "%q", pattern)
				}
				timers, err := m.Ports().Timers.Timers(t.Context(), "", string(pattern), len(rows))
				require.NoError(t, err)
				var due []string
				for _, timer := range timers {
					due = append(due, timer.Key)
				}
				require.ElementsMatch(t, want, due, "%q", pattern)
			}
		}
	})
}

package eventlog_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/model"
)

// TestIDsAscendAsCommits checks the order of ids when the write that publishes first commits last, because its statements were
// deferred.
func TestIDsAscendAsCommits(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		var ids []string
		announce := func(ctx context.Context) error {
			return m.AppendLast(ctx, order(created, 1), []string{mailer}, func(ds []model.Delivery) { ids = append(ids, ds[0].EventID) })
		}
		require.NoError(t, m.write(t.Context(), func(ctx context.Context) error {
			if err := announce(ctx); err != nil || !m.db.Shared() {
				return err
			}
			return m.write(t.Context(), announce)
		}))
		require.NoError(t, m.write(t.Context(), announce))
		require.IsIncreasing(t, ids)
		for i, d := range m.open(t, t.Context()) {
			require.Equal(t, ids[i], d.EventID)
		}
	})
}

// TestEventTwiceInABatch checks that an event which a batch contains twice has one effect. The same holds for two events of one timer.
func TestEventTwiceInABatch(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		var effects []*model.Effect
		var ran []int
		for i, r := range []model.Receipt{{Event: "a"}, {Event: "b", Timer: "t"}, {Event: "a"}, {Event: "c", Timer: "t"}, {Event: "a", Replay: "r"}} {
			r.Subscriber = mailer
			effects = append(effects, &model.Effect{Receipt: r, Context: t.Context(), Run: func(context.Context) error { ran = append(ran, i); return nil }})
		}
		require.NoError(t, m.HandleBatch(t.Context(), effects))
		require.Equal(t, []int{0, 1, 4}, ran)
	})
}

package eventlog_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
)

// retry retries deliveries whether or not they are overtaken.
func (m module) retry(t *testing.T, f model.Filter) ([]model.Delivery, error) {
	retried, _, err := m.Retry(t.Context(), f, model.RetryRules{})
	return retried, err
}

func (m module) publishWithKey(t *testing.T, key, subscriber string, state model.State) model.Delivery {
	e := order(created, 1)
	e.Key = key
	d := m.publish(t, t.Context(), e, subscriber)[0]
	switch state {
	case model.Waiting:
	case model.Dropped:
		_, err := m.Drop(t.Context(), model.Filter{ID: d.EventID})
		require.NoError(t, err)
	default:
		m.saveOutcomes(t, t.Context(), state, d.ID)
	}
	return d
}

func TestOnlyAHandledEventOfTheSameKeyAndSubscriberOvertakes(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		keyOf := func(tenant string) string { return "7" + tenancy.Separator + tenant + tenancy.Separator + "tenant" }
		key := keyOf("a")
		m.publishWithKey(t, key, mailer, model.Delivered)
		parked := []model.Delivery{m.publishWithKey(t, key, mailer, model.Parked)}
		m.publishWithKey(t, keyOf("b"), mailer, model.Delivered)
		m.publishWithKey(t, key, counter, model.Delivered)
		m.publishWithKey(t, key, mailer, model.Parked)
		m.publishWithKey(t, key, mailer, model.Dropped)
		next := m.publishWithKey(t, key, mailer, model.Retrying)
		last := m.publishWithKey(t, key, mailer, model.Waiting)
		found, err := m.LaterEvents(t.Context(), mailer, parked)
		require.NoError(t, err)
		require.Equal(t, []model.LaterEvents{{FirstOpen: next.EventID}}, found)

		m.saveOutcomes(t, t.Context(), model.Delivered, next.ID)
		found, err = m.LaterEvents(t.Context(), mailer, parked)
		require.NoError(t, err)
		require.Equal(t, []model.LaterEvents{{Handled: next.EventID, FirstOpen: last.EventID}}, found)
	})
}

func TestAnExpiredEventStillOvertakes(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		m.publishWithKey(t, "safe", mailer, model.Parked)
		parked := m.publishWithKey(t, "7", mailer, model.Parked)
		handled := m.publishWithKey(t, "7", mailer, model.Delivered)
		deleted, err := m.Forget(t.Context(), time.Now().Add(time.Minute), 100)
		require.NoError(t, err)
		require.Equal(t, 1, deleted)

		entries := m.list(t, t.Context(), model.Filter{State: model.Parked})
		require.Equal(t, []any{true, "no", false}, []any{entries[0].WasOvertaken, entries[0].Reason, entries[1].WasOvertaken})
		parked.Reason = "overtaken by event " + handled.EventID + ": no"
		require.Equal(t, 1, m.count(t, t.Context(), `SELECT count(*) FROM deliveries WHERE reason = $1`, parked.Reason))
		found, err := m.LaterEvents(t.Context(), mailer, []model.Delivery{parked})
		require.NoError(t, err)
		require.Equal(t, []model.LaterEvents{{Handled: handled.EventID}}, found)
		arrival, err := m.LaterArrival(t.Context(), parked.EventID, "unknown")
		require.NoError(t, err)
		require.Equal(t, model.ExpiredEvent, arrival)
	})
}

package eventlog_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/delivery/model"
)

// logWithFailures returns a log with the deliveries 1 to 8, alternating between two subscribers. 3 and 4 are retrying, and 5 and 6 are
// parked.
func logWithFailures(t *testing.T) module {
	t.Helper()
	m := openModule(t, t.TempDir())
	m.fill(t, t.Context(), 4, mailer, counter)
	m.saveOutcomes(t, t.Context(), model.Retrying, 3, 4)
	m.saveOutcomes(t, t.Context(), model.Parked, 5, 6)
	return m
}

func TestRetry(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		filter model.Filter
		want   []int64
	}{
		"all but the waiting": {want: []int64{3, 4, 5, 6}},
		"parked":              {filter: model.Filter{State: model.Parked}, want: []int64{5, 6}},
		"retrying":            {filter: model.Filter{State: model.Retrying}, want: []int64{3, 4}},
		"waiting are left":    {filter: model.Filter{State: model.Waiting}},
		"delivered are gone":  {filter: model.Filter{State: model.Delivered}},
		"of a subscriber":     {filter: model.Filter{Subscriber: counter}, want: []int64{4, 6}},
		"of a key":            {filter: model.Filter{Key: "order-2", Topic: created}, want: []int64{5, 6}},
		"of another topic":    {filter: model.Filter{Topic: paid}},
		"pages are ignored":   {filter: model.Filter{Before: "0", Limit: 1}, want: []int64{3, 4, 5, 6}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := logWithFailures(t)
			revived, err := m.retry(t, row.filter)
			require.NoError(t, err)
			require.Equal(t, row.want, ids(revived))
			fresh := map[int64]model.Delivery{}
			for _, d := range m.open(t, t.Context()) {
				fresh[d.ID] = d
			}
			for _, d := range revived {
				require.Equal(t, fresh[d.ID], d)
				require.Zero(t, d.Attempts)
				require.Zero(t, d.Due)
			}
			waiting := m.list(t, t.Context(), model.Filter{State: model.Waiting})
			require.Len(t, waiting, 4+len(revived))
			for _, e := range waiting {
				require.Empty(t, e.Reason)
			}
		})
	}
}

func TestDrop(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		filter model.Filter
		want   []int64
	}{
		"all":                {want: []int64{1, 2, 3, 4, 5, 6, 7, 8}},
		"waiting":            {filter: model.Filter{State: model.Waiting}, want: []int64{1, 2, 7, 8}},
		"parked":             {filter: model.Filter{State: model.Parked}, want: []int64{5, 6}},
		"delivered are gone": {filter: model.Filter{State: model.Delivered}},
		"of a subscriber":    {filter: model.Filter{Subscriber: mailer, State: model.Retrying}, want: []int64{3}},
		"since":              {filter: model.Filter{Since: time.Now().Add(time.Hour)}},
		"pages are ignored":  {filter: model.Filter{Before: "0", Limit: 1, Key: "order-0"}, want: []int64{1, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := logWithFailures(t)
			dropped, err := m.Drop(t.Context(), row.filter)
			require.NoError(t, err)
			require.Equal(t, row.want, dropped)
			require.Equal(t, 8-len(row.want), m.count(t, t.Context(), `SELECT count(*) FROM deliveries`))
			require.Len(t, m.list(t, t.Context(), model.Filter{State: model.Delivered}), len(row.want),
				"what is dropped counts as delivered")
		})
	}
}

func TestChangesAreBatched(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		const many = 2*eventlog.ChangeBatchSize + 7
		committed := m.fill(t, t.Context(), many, mailer)
		m.saveOutcomes(t, t.Context(), model.Parked, ids(committed)...)
		revived, err := m.retry(t, model.Filter{})
		require.NoError(t, err)
		require.Equal(t, ids(committed), ids(revived))
		dropped, err := m.Drop(t.Context(), model.Filter{})
		require.NoError(t, err)
		require.Equal(t, ids(committed), dropped)
	})
}

func TestChangeThatFailsHalfway(t *testing.T) {
	t.Parallel()
	m := openModule(t, t.TempDir())
	committed := m.fill(t, t.Context(), eventlog.ChangeBatchSize+1, mailer)
	m.saveOutcomes(t, t.Context(), model.Parked, ids(committed)...)
	for _, event := range []string{"DELETE", "UPDATE"} {
		require.NoError(t, m.exec(t.Context(), `CREATE TRIGGER no`+event+` BEFORE `+event+` ON deliveries WHEN old.id = 501
			BEGIN SELECT raise(ABORT, 'no'); END`))
	}
	revived, err := m.retry(t, model.Filter{})
	require.ErrorContains(t, err, "retry deliveries: ")
	require.Len(t, revived, eventlog.ChangeBatchSize, "the relay must know of those")
	require.Len(t, m.open(t, t.Context()), eventlog.ChangeBatchSize)
	dropped, err := m.Drop(t.Context(), model.Filter{})
	require.ErrorContains(t, err, "drop deliveries: ")
	require.Len(t, dropped, eventlog.ChangeBatchSize)
	require.Equal(t, 1, m.count(t, t.Context(), `SELECT count(*) FROM deliveries`))
}

// TestDropEndsWhileEventsArrive checks that Drop ignores the deliveries that are added while it runs.
func TestDropEndsWhileEventsArrive(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		m.fill(t, t.Context(), eventlog.ChangeBatchSize, mailer)
		stop, done := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() {
			var err error
			for err == nil && stop.Err() == nil {
				err = m.write(t.Context(), func(ctx context.Context) error {
					return m.Append(ctx, order(created, 1), []string{mailer}, ignoreDeliveries)
				})
			}
			ended <- err
		}()
		dropped, err := m.Drop(t.Context(), model.Filter{})
		done()
		require.NoError(t, <-ended)
		require.NoError(t, err)
		require.GreaterOrEqual(t, len(dropped), eventlog.ChangeBatchSize)
	})
}

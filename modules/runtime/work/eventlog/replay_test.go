package eventlog_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

func TestReplay(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		var all []*model.Event
		for n, topic := range []string{created, paid, created, "order.cancelled", paid} {
			e := order(topic, n)
			m.publish(t, t.Context(), e, mailer)
			all = append(all, e)
		}
		for name, row := range map[string]struct {
			topics []string
			filter model.Filter
			want   []int
		}{
			"topics":              {topics: []string{created, paid}, want: []int{0, 1, 2, 4}},
			"one topic":           {topics: []string{paid}, want: []int{1, 4}},
			"no topics":           {},
			"a part of a topic":   {topics: []string{"order"}},
			"a topic and another": {topics: []string{created, paid}, filter: model.Filter{Topic: paid}, want: []int{1, 4}},
			"an id":               {topics: []string{created, paid}, filter: model.Filter{ID: all[2].ID}, want: []int{2}},
			"a key":               {topics: []string{created, paid}, filter: model.Filter{Key: "order-4"}, want: []int{4}},
			"before":              {topics: []string{created, paid}, filter: model.Filter{Before: all[2].ID}, want: []int{0, 1}},
			"since":               {topics: []string{created, paid}, filter: model.Filter{Since: all[2].Time.Truncate(time.Microsecond)}, want: []int{2, 4}},
			"subscriber and state do not matter": {
				topics: []string{paid}, filter: model.Filter{Subscriber: "nobody", State: model.Parked, Limit: 1}, want: []int{1, 4},
			},
		} {
			t.Run(name, func(t *testing.T) {
				var committed []model.Delivery
				n, err := m.Replay(t.Context(), counter, name, row.topics, row.filter, func(ds []model.Delivery) { committed = append(committed, ds...) })
				require.NoError(t, err)
				require.Equal(t, len(row.want), n)
				require.Len(t, committed, n)
				open := m.open(t, t.Context())
				require.Equal(t, committed, append([]model.Delivery(nil), open[len(open)-n:]...))
				for i, d := range committed {
					require.Equal(t, model.Delivery{
						ID: d.ID, EventID: all[row.want[i]].ID, Key: all[row.want[i]].Key, Subscriber: counter, Replay: name, Topic: all[row.want[i]].Topic,
					}, d)
				}
			})
		}
	})
}

func TestReplayIsBatched(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, many := range []int{eventlog.ChangeBatchSize - 1, eventlog.ChangeBatchSize, 2*eventlog.ChangeBatchSize + 1} {
		m := openModule(t, t.TempDir())
		m.saveOutcomes(t, t.Context(), model.Delivered, ids(m.fill(t, t.Context(), many, mailer))...)
		var committed []model.Delivery
		calls := 0
		n, err := m.Replay(t.Context(), counter, "r", []string{created}, model.Filter{}, func(ds []model.Delivery) {
			committed = append(committed, ds...)
			calls++
		})
		require.NoError(t, err)
		require.Equal(t, many, n)
		require.Equal(t, (many+eventlog.ChangeBatchSize-1)/eventlog.ChangeBatchSize, calls)
		require.Equal(t, committed, m.open(t, t.Context()))
	}
}

func TestReplayThatFailsHalfway(t *testing.T) {
	t.Parallel()
	m := openModule(t, t.TempDir())
	m.saveOutcomes(t, t.Context(), model.Delivered, ids(m.fill(t, t.Context(), eventlog.ChangeBatchSize+1, mailer))...)
	require.NoError(t, m.exec(t.Context(), `CREATE TRIGGER no BEFORE INSERT ON deliveries WHEN new.key = 'order-500'
		BEGIN SELECT raise(ABORT, 'no'); END`))
	committed := 0
	n, err := m.Replay(t.Context(), counter, "r", []string{created}, model.Filter{}, func(ds []model.Delivery) { committed += len(ds) })
	require.ErrorContains(t, err, "replay events: ")
	require.Equal(t, eventlog.ChangeBatchSize, n)
	require.Equal(t, n, committed)
	require.Len(t, m.open(t, t.Context()), n)
}

func TestReplayIsTheFirstToWrite(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := newModule(t, "order", dir)
	require.NoError(t, m.db.Open(t.Context()))
	m.fill(t, t.Context(), 3, mailer)
	require.NoError(t, m.db.Close(t.Context()))
	m = openModule(t, dir)
	n, err := m.Replay(t.Context(), mailer, "r", []string{created}, model.Filter{}, ignoreDeliveries)
	require.NoError(t, err)
	require.Equal(t, 3, n)
	require.Equal(t, []int64{1, 2, 3, 4, 5, 6}, ids(m.open(t, t.Context())))
}

func TestReplayAndOnce(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		e := order(created, 1)
		m.publish(t, t.Context(), e, mailer)
		_, err := m.Replay(t.Context(), mailer, "r", []string{created}, model.Filter{}, ignoreDeliveries)
		require.NoError(t, err)
		ran := 0
		for range 2 { // everything is delivered twice
			for _, d := range m.open(t, t.Context()) {
				r := model.Receipt{Subscriber: d.Subscriber, Event: d.EventID, Replay: d.Replay}
				_, err := m.HandleOne(t.Context(), r, func(context.Context) error { ran++; return nil })
				require.NoError(t, err)
			}
		}
		require.Equal(t, 2, ran, "once for the event and once for its replay")
	})
}

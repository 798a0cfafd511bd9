package eventlog_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/model"
)

// summarizeEntries formats each entry as "<key> <subscriber> <state>", with the replay id if there is one.
func summarizeEntries(entries []model.Entry) (out []string) {
	for _, e := range entries {
		line := fmt.Sprintf("%s %s %s", e.Event.Key, e.Subscriber, e.State)
		if e.Replay != "" {
			line += " " + e.Replay
		}
		out = append(out, line)
	}
	return out
}

// logWithAllStates returns a log with deliveries in every state, and the ids of its events.
func logWithAllStates(t *testing.T) (module, []string) {
	m := openModule(t, t.TempDir())
	var all []string
	for n, subscribers := range [][]string{{mailer, counter}, {counter}, nil, {mailer, counter}} {
		e := order(created, n)
		if n == 1 {
			e.Topic = paid
		}
		e.Time = timeAfterStart(t, n)
		m.publish(t, t.Context(), e, subscribers...)
		all = append(all, e.ID)
	}
	m.saveOutcomes(t, t.Context(), model.Delivered, 1, 3)
	m.saveOutcomes(t, t.Context(), model.Parked, 2)
	m.saveOutcomes(t, t.Context(), model.Retrying, 4)
	_, err := m.Replay(t.Context(), "stats.days", "r1", []string{created}, model.Filter{ID: all[0]}, ignoreDeliveries)
	require.NoError(t, err)
	return m, all
}

// timeAfterStart returns a time slightly more than n seconds after the start of the tests. It must be close to now, because ids
// contain the real time.
func timeAfterStart(t *testing.T, n int) time.Time {
	t.Helper()
	return start.Add(time.Duration(n)*time.Second + 500*time.Nanosecond)
}

var start = time.Now().UTC().Truncate(time.Second)

func TestListFilters(t *testing.T) {
	t.Parallel()
	m, all := logWithAllStates(t)
	at := func(n int) time.Time { return start.Add(time.Duration(n) * time.Second) }
	everything := []string{
		"order-3 mail.confirmations retrying", "order-3 stats.orders waiting",
		"order-2  delivered",
		"order-1 stats.orders delivered",
		"order-0 mail.confirmations delivered", "order-0 stats.orders parked", "order-0 stats.days waiting r1",
	}
	for name, row := range map[string]struct {
		filter model.Filter
		want   []string
	}{
		"everything": {want: everything},
		"id":         {filter: model.Filter{ID: all[3]}, want: everything[:2]},
		"no such id": {filter: model.Filter{ID: "0"}},
		"topic":      {filter: model.Filter{Topic: paid}, want: everything[3:4]},
		"key":        {filter: model.Filter{Key: "order-2"}, want: everything[2:3]},
		"subscriber": {filter: model.Filter{Subscriber: counter}, want: []string{everything[1], everything[3], everything[5]}},
		"subscriber that came later": {
			filter: model.Filter{Subscriber: "stats.days"}, want: everything[6:],
		},
		"part of a name is no name": {filter: model.Filter{Subscriber: "orders"}},
		"waiting":                   {filter: model.Filter{State: model.Waiting}, want: []string{everything[1], everything[6]}},
		"retrying":                  {filter: model.Filter{State: model.Retrying}, want: everything[:1]},
		"parked":                    {filter: model.Filter{State: model.Parked}, want: everything[5:6]},
		"delivered":                 {filter: model.Filter{State: model.Delivered}, want: everything[2:5]},
		"delivered to one": {
			filter: model.Filter{State: model.Delivered, Subscriber: counter}, want: everything[3:4],
		},
		"no such state":      {filter: model.Filter{State: "lost"}},
		"since":              {filter: model.Filter{Since: at(2)}, want: everything[:3]},
		"since is in":        {filter: model.Filter{Since: at(3)}, want: everything[:2]},
		"since, a bit later": {filter: model.Filter{Since: at(3).Add(time.Nanosecond)}},
		"until is out":       {filter: model.Filter{Until: at(1)}, want: everything[4:]},
		"until, a bit later": {filter: model.Filter{Until: at(1).Add(time.Nanosecond)}, want: everything[3:]},
		"between":            {filter: model.Filter{Since: at(1), Until: at(3)}, want: everything[2:4]},
		"parked and since":   {filter: model.Filter{State: model.Parked, Since: at(1)}},
		"parked and until":   {filter: model.Filter{State: model.Parked, Until: at(1)}, want: everything[5:6]},
		"waiting of a topic": {filter: model.Filter{State: model.Waiting, Topic: paid}},
		"parked of a key":    {filter: model.Filter{State: model.Parked, Key: "order-0"}, want: everything[5:6]},
		"before":             {filter: model.Filter{Before: all[1]}, want: everything[4:]},
		"before, by state":   {filter: model.Filter{Before: all[3], State: model.Waiting}, want: everything[6:]},
		"before the id":      {filter: model.Filter{Before: all[1], ID: all[1]}},
		"limit":              {filter: model.Filter{Limit: 1}, want: everything[:2]},
		"limit, exactly":     {filter: model.Filter{Limit: 2}, want: everything[:2]},
		"limit and more":     {filter: model.Filter{Limit: 5}, want: everything},
		"limit, by state":    {filter: model.Filter{Limit: 1, State: model.Waiting}, want: everything[1:2]},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, row.want, summarizeEntries(m.list(t, t.Context(), row.filter)))
		})
	}
}

func TestEntries(t *testing.T) {
	t.Parallel()
	m, all := logWithAllStates(t)
	for _, state := range []model.State{"", model.Retrying} { // List uses a different query for each
		entries := m.list(t, t.Context(), model.Filter{ID: all[3], Subscriber: mailer, State: state})
		require.Len(t, entries, 1)
		whole, err := m.Event(t.Context(), all[3])
		require.NoError(t, err)
		whole.Data = nil
		require.Equal(t, model.Entry{
			Event: *whole, Subscriber: mailer, State: model.Retrying, Attempts: 3, Due: later, Reason: "no",
		}, entries[0])
	}
}

func TestListOfManyPages(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		committed := m.fill(t, t.Context(), 2000, mailer)
		m.saveOutcomes(t, t.Context(), model.Delivered, committed[3].ID, committed[1700].ID)
		for _, f := range []model.Filter{{State: model.Delivered}, {State: model.Delivered, Subscriber: mailer}} {
			require.Equal(t, []string{
				"order-1700 mail.confirmations delivered", "order-3 mail.confirmations delivered",
			}, summarizeEntries(m.list(t, t.Context(), f)))
		}
		require.Len(t, m.list(t, t.Context(), model.Filter{}), 2000)
		require.Len(t, m.list(t, t.Context(), model.Filter{Limit: 700}), 700)
		require.Len(t, m.list(t, t.Context(), model.Filter{Limit: 700, State: model.Waiting}), 700)
	})
}

// TestOrphans checks that deliveries whose event is gone are listed, and can be dropped.
func TestOrphans(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		committed := m.fill(t, t.Context(), 1, mailer)
		require.NoError(t, m.exec(t.Context(), `DELETE FROM events`))
		entries := m.list(t, t.Context(), model.Filter{State: model.Waiting})
		require.Equal(t, []string{"order-0 mail.confirmations waiting"}, summarizeEntries(entries))
		require.Equal(t, committed[0].EventID, entries[0].Event.ID)
		require.Empty(t, m.list(t, t.Context(), model.Filter{State: model.Waiting, Topic: created}))
		dropped, err := m.Drop(t.Context(), model.Filter{Subscriber: mailer})
		require.NoError(t, err)
		require.Equal(t, []int64{1}, dropped)
	})
}

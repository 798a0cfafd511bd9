package outlets_test

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

func TestADeadOutletStopsNoWrite(t *testing.T) {
	t.Parallel()
	s := onSQLite(t)
	s.broker.failWith(errBrokerDown)
	small := func(p *kernel.Placement) {
		if p.Delivery.MaxBacklog = 3; len(p.Outlets) > 0 {
			p.Outlets[0].Topics = []string{returned.Name}
		}
	}
	n := s.start(t, small)
	for i := range int64(10) {
		require.NoError(t, n.publish(returned.Fact(sale{"a", i})))
	}
	n.stop()

	n = s.start(t, withoutOutlet, small)
	await(t, func() bool {
		return strings.Contains(n.log.String(), "gone for good: holon events drop --subscriber outlet.far")
	})
	require.NoError(t, n.publish(audited.Fact(sale{"a", 10})), "a removed outlet stops no write either")
	n.stop()

	n = s.start(t, small)
	n.PauseRelays()
	n.sell("b", 1, 3)
	_, err := n.Events().Retry(t.Context(), model.Filter{}) // makes the outbox count its backlog
	require.NoError(t, err)
	require.ErrorContains(t, n.publish(sold.Fact(sale{"b", 4})), "3 of its deliveries are waiting", "the limit holds for other subscribers")
	replayed, _, err := n.Events().Replay(t.Context(), model.Filter{Subscriber: farOutlet})
	require.NoError(t, err)
	require.Equal(t, 10, replayed)
}

// replayHint returns the filter of the first replay that the log suggests.
func (n *node) replayHint() model.Filter {
	hint := regexp.MustCompile(`holon events replay --subscriber (\S+) --since ([^"]+)`)
	await(n.t, func() bool { return hint.MatchString(n.log.String()) })
	found := hint.FindStringSubmatch(n.log.String())
	since, err := time.Parse(time.RFC3339, found[2])
	require.NoError(n.t, err)
	return model.Filter{Subscriber: found[1], Since: since}
}

func TestTheOldestAreDroppedAndAReplayBringsThemBack(t *testing.T) {
	testenv.Slow(t)
	onBothEngines(t, func(t *testing.T, s *shopFixture) {
		const total, limit = 700, 100 // dropping takes more than one transaction
		s.broker.failKeys(map[string]error{"parked": events.Permanent(errors.New("no"))})
		n := s.start(t)
		n.sell("parked", 1, 1)
		n.awaitDelivered(farOutlet)
		s.broker.failWith(errBrokerDown)
		for first := int64(1); first <= total; first += 100 {
			require.NoError(t, n.publish(sales(first, first+99)...))
		}
		n.stop()

		limited := func(p *kernel.Placement) { p.Outlets[0].MaxBacklog = limit }
		n = s.start(t, limited)
		hint := n.replayHint()
		require.NotContains(t, n.log.String(), "are lost")
		require.Equal(t, []int{limit, 0}, []int{n.backlog(farOutlet).Open, n.backlog(farOutlet).Parked})
		require.EqualValues(t, total+1-limit, n.relayState().Dropped)
		require.Equal(t, hint.Since, n.relayState().DroppedSince.Truncate(time.Second))
		require.InDelta(t, total+1-limit, n.counterValue("holon_outlet_dropped_total"), 0)
		require.Equal(t, map[model.State]int{model.Dropped: total + 1 - limit, model.Waiting: limit}, n.countByState())
		require.Empty(t, n.entries(model.Delivered))
		if s.database != "" {
			require.Equal(t, 1, n.queryInt(`SELECT n FROM desk_changes`), "other relays read the log again only for the parked delivery")
		}

		s.broker.respondWith(nil)
		n.ResumeRelays() // ends the relay's backoff
		n.awaitDelivered(farOutlet)
		require.Equal(t, numbersBetween(total-limit+1, total), slices.Sorted(slices.Values(s.broker.versions(""))), "the newest were kept")

		replayed, _, err := n.Events().Replay(t.Context(), hint)
		require.NoError(t, err)
		require.Equal(t, total+1, replayed)
		n.awaitDelivered(farOutlet)
		require.Len(t, s.broker.events(), limit+total+1)
		require.Zero(t, n.relayState().Dropped)
		require.Equal(t, map[model.State]int{model.Delivered: total + 1}, n.countByState())
	})
}

// countByState counts the outlet's entries by state.
func (n *node) countByState() map[model.State]int {
	list, err := n.Events().List(n.t.Context(), model.Filter{Subscriber: farOutlet})
	require.NoError(n.t, err)
	states := make(map[model.State]int)
	for _, e := range list {
		states[e.State]++
	}
	return states
}

func TestDroppedEventsThatAreTooOldAreReportedAsLost(t *testing.T) {
	t.Parallel()
	s := onSQLite(t)
	s.broker.failWith(errBrokerDown)
	n := s.start(t)
	n.sell("a", 1, 3)
	n.stop()

	n = s.start(t, func(p *kernel.Placement) { p.Outlets[0].MaxBacklog, p.Delivery.Keep = 1, time.Nanosecond })
	n.replayHint()
	require.Contains(t, n.log.String(), "older than delivery.keep are lost")
}

func TestAReplayIsNotDropped(t *testing.T) {
	t.Parallel()
	s := onSQLite(t)
	n := s.start(t)
	n.sell("a", 1, 10)
	n.awaitDelivered(farOutlet)
	s.broker.failWith(errBrokerDown)
	_, _, err := n.Events().Replay(t.Context(), model.Filter{Subscriber: farOutlet})
	require.NoError(t, err)
	n.sell("a", 11, 15)
	n.stop()

	n = s.start(t, func(p *kernel.Placement) { p.Outlets[0].MaxBacklog = 3 })
	n.replayHint()
	s.broker.respondWith(nil)
	n.awaitDelivered(farOutlet)
	require.Equal(t, slices.Concat(numbersBetween(1, 10), numbersBetween(1, 10), numbersBetween(13, 15)), s.broker.versions("a"))
}

func (n *node) counterValue(name string) float64 {
	families, err := n.metrics.Gather()
	require.NoError(n.t, err)
	for _, f := range families {
		if f.GetName() == name {
			return f.GetMetric()[0].GetCounter().GetValue()
		}
	}
	return -1
}

func TestASubscriberFindsItsEventsAmongThoseOfADeadOutlet(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := onSQLite(t)
	s.broker.failWith(errBrokerDown)
	returns := func(p *kernel.Placement) { p.Outlets[0].Topics = []string{returned.Name} }
	n := s.start(t, returns)
	n.PauseRelays()
	for i := range int64(2) {
		require.NoError(t, n.publish(slices.Repeat([]contract.Fact{returned.Fact(sale{"b", 1})}, 2100)...)) // two pages
		n.sell("a", i, i)
	}
	n.stop()
	s.start(t, returns).awaitDelivered(books.Name)
	require.EqualValues(t, 2, s.booked.Load())
}

package outlets_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/kernel"
	"holon/transport/contract"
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

func TestAnOutletLosesNothingBeyondItsMaxBacklog(t *testing.T) {
	onBothEngines(t, func(t *testing.T, s *shopFixture) {
		const total = 1500
		limited := func(p *kernel.Placement) {
			p.Outlets[0].MaxBacklog = 1000
			p.Delivery.Keep = time.Nanosecond
		}
		s.broker.failWith(errBrokerDown)
		n := s.start(t, limited)
		require.NoError(t, n.publish(sales(1, total-1)...))
		n.stop()

		n = s.start(t, limited)
		await(t, func() bool { return len(n.Events().LastBacklog()) > 0 && n.relayState().IsPaused })
		require.NoError(t, n.publish(sales(total, total)...))
		s.broker.respondWith(nil)
		n.ResumeRelays() // ends the relay's backoff
		n.awaitDelivered(farOutlet)
		require.Len(t, s.broker.events(), total)
		require.Equal(t, []int64{100, 300, 500, 700, 900, 1100, 1300, 1500}, s.broker.versions("100"))
	})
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

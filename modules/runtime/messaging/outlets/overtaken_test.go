package outlets_test

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/events"
	"holon/transport/runtime/delivery/model"
)

// park publishes the first event of a key, which the broker rejects. It returns the event's id.
func (s *shopFixture) park(n *node, key string) string {
	s.broker.failKeys(map[string]error{key: events.Permanent(errors.New("too large"))})
	n.sell(key, 1, 1)
	n.awaitDelivered(farOutlet)
	s.broker.respondWith(nil)
	return n.entries(model.Parked)[key].Event.ID
}

func TestAnOvertakenEventIsNotSent(t *testing.T) {
	onBothEngines(t, func(t *testing.T, s *shopFixture) {
		n := s.start(t)
		s.park(n, "a")
		n.sell("a", 2, 2)
		n.awaitDelivered(farOutlet)
		_, err := n.Events().Retry(t.Context(), model.Filter{})
		n.awaitDelivered(farOutlet)
		require.Equal(t, []int64{2}, s.broker.versions("a"))
		require.ErrorContains(t, err, "overtaken")
	})
}

func TestARetriedEventGoesBeforeThoseThatWait(t *testing.T) {
	onBothEngines(t, func(t *testing.T, s *shopFixture) {
		n := s.start(t)
		s.park(n, "a")
		s.broker.failWith(errBrokerDown)
		n.sell("a", 2, 3)
		await(t, func() bool { return n.relayState().IsPaused })
		n.PauseRelays()
		_, err := n.Events().Retry(t.Context(), model.Filter{})
		require.NoError(t, err)
		s.broker.respondWith(nil)
		n.ResumeRelays()
		n.awaitDelivered(farOutlet)
		require.Equal(t, []int64{1, 2, 3}, s.broker.versions("a"))
	})
}

func TestAReplayRefusesADroppedEventThatIsOvertaken(t *testing.T) {
	onBothEngines(t, func(t *testing.T, s *shopFixture) {
		n := s.start(t)
		s.park(n, "safe")
		dropped := s.park(n, "a")
		_, err := n.Events().Drop(t.Context(), model.Filter{Subscriber: farOutlet})
		require.NoError(t, err)
		n.sell("a", 2, 2)
		n.awaitDelivered(farOutlet)

		_, _, err = n.Events().Replay(t.Context(), model.Filter{Subscriber: farOutlet})
		require.ErrorContains(t, err, "event "+dropped+` (key "a", for outlet.far) is overtaken`)
		require.NotContains(t, err.Error(), "safe")
		_, _, err = n.Events().Replay(t.Context(), model.Filter{Subscriber: farOutlet}, dropped)
		require.NoError(t, err)
		n.awaitDelivered(farOutlet)
		require.Equal(t, []int64{2, 1, 2}, s.broker.versions("a"))
		require.Equal(t, []int64{1}, s.broker.versions("safe"))
	})
}

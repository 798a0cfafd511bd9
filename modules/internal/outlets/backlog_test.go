package outlets_test

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/modulestest/testenv"
	"holon/transport/contract"
	"holon/transport/events"
)

func TestADeadOutletStopsNoWrite(t *testing.T) {
	t.Parallel()
	s := onFiles(t)
	s.broker.fails(errAway)
	small := func(p *modules.Placement) {
		if p.Delivery.MaxBacklog = 3; len(p.Outlets) > 0 {
			p.Outlets[0].Topics = []string{returned.Name}
		}
	}
	n := s.start(t, small)
	for i := range int64(10) {
		require.NoError(t, n.announce(returned.Fact(sale{"a", i})))
	}
	n.stop()

	n = s.start(t, withoutOutlet, small)
	await(t, func() bool {
		return strings.Contains(n.log.String(), "gone for good: holon events drop --subscriber outlet.far")
	})
	require.NoError(t, n.announce(audited.Fact(sale{"a", 10})), "nor does one that was removed")
	n.stop()

	n = s.start(t, small)
	n.PauseRelays()
	n.sell("b", 1, 3)
	_, err := n.Events().Retry(t.Context(), events.Filter{}) // which counts
	require.NoError(t, err)
	require.ErrorContains(t, n.announce(sold.Fact(sale{"b", 4})), "3 of its deliveries are waiting", "the limit holds for other subscribers")
	replayed, _, err := n.Events().Replay(t.Context(), events.Filter{Subscriber: far})
	require.NoError(t, err)
	require.Equal(t, 10, replayed)
}

// replayHint returns the filter of the first replay that the log suggests.
func (n *node) replayHint() events.Filter {
	hint := regexp.MustCompile(`holon events replay --subscriber (\S+) --since ([^"]+)`)
	await(n.t, func() bool { return hint.MatchString(n.log.String()) })
	found := hint.FindStringSubmatch(n.log.String())
	since, err := time.Parse(time.RFC3339, found[2])
	require.NoError(n.t, err)
	return events.Filter{Subscriber: found[1], Since: since}
}

func TestTheOldestAreDroppedAndAReplayBringsThemBack(t *testing.T) {
	testenv.SkipIfShort(t)
	onBoth(t, func(t *testing.T, s *site) {
		const total, limit = 700, 100 // more than one piece is dropped
		s.broker.failsFor(map[string]error{"parked": events.Permanent(errors.New("no"))})
		n := s.start(t)
		n.sell("parked", 1, 1)
		n.settled(far)
		s.broker.fails(errAway)
		for first := int64(1); first <= total; first += 100 {
			require.NoError(t, n.announce(sales(first, first+99)...))
		}
		n.stop()

		limited := func(p *modules.Placement) { p.Outlets[0].MaxBacklog = limit }
		n = s.start(t, limited)
		hint := n.replayHint()
		require.NotContains(t, n.log.String(), "are lost")
		require.Equal(t, []int{limit, 0}, []int{n.backlog(far).Open, n.backlog(far).Parked})
		require.EqualValues(t, total+1-limit, n.line().Dropped)
		require.Equal(t, hint.Since, n.line().DroppedSince.Truncate(time.Second))
		require.InDelta(t, total+1-limit, n.counter("holon_outlet_dropped_total"), 0)
		require.Equal(t, map[events.State]int{events.Dropped: total + 1 - limit, events.Waiting: limit}, n.states())
		require.Empty(t, n.entries(events.Delivered))
		if s.database != "" {
			require.Zero(t, n.number(`SELECT n FROM desk_changes`), "no other line has read anew")
		}

		s.broker.answers(nil)
		n.ResumeRelays() // which ends the rest
		n.settled(far)
		require.Equal(t, span(total-limit+1, total), slices.Sorted(slices.Values(s.broker.versions(""))), "the newest were kept")

		replayed, _, err := n.Events().Replay(t.Context(), hint)
		require.NoError(t, err)
		require.Equal(t, total+1, replayed)
		n.settled(far)
		require.Len(t, s.broker.events(), limit+total+1)
		require.Zero(t, n.line().Dropped)
		require.Equal(t, map[events.State]int{events.Delivered: total + 1}, n.states())
	})
}

// states counts the outlet's entries by state.
func (n *node) states() map[events.State]int {
	list, err := n.Events().List(n.t.Context(), events.Filter{Subscriber: far})
	require.NoError(n.t, err)
	states := make(map[events.State]int)
	for _, e := range list {
		states[e.State]++
	}
	return states
}

func TestDroppedEventsThatAreTooOldAreReportedAsLost(t *testing.T) {
	t.Parallel()
	s := onFiles(t)
	s.broker.fails(errAway)
	n := s.start(t)
	n.sell("a", 1, 3)
	n.stop()

	n = s.start(t, func(p *modules.Placement) { p.Outlets[0].MaxBacklog, p.Delivery.Keep = 1, time.Nanosecond })
	n.replayHint()
	require.Contains(t, n.log.String(), "older than delivery.keep are lost")
}

func TestAReplayIsNotDropped(t *testing.T) {
	t.Parallel()
	s := onFiles(t)
	n := s.start(t)
	n.sell("a", 1, 10)
	n.settled(far)
	s.broker.fails(errAway)
	_, _, err := n.Events().Replay(t.Context(), events.Filter{Subscriber: far})
	require.NoError(t, err)
	n.sell("a", 11, 15)
	n.stop()

	n = s.start(t, func(p *modules.Placement) { p.Outlets[0].MaxBacklog = 3 })
	n.replayHint()
	s.broker.answers(nil)
	n.settled(far)
	require.Equal(t, slices.Concat(span(1, 10), span(1, 10), span(13, 15)), s.broker.versions("a"))
}

func (n *node) counter(name string) float64 {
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
	testenv.SkipIfShort(t)
	t.Parallel()
	s := onFiles(t)
	s.broker.fails(errAway)
	returns := func(p *modules.Placement) { p.Outlets[0].Topics = []string{returned.Name} }
	n := s.start(t, returns)
	n.PauseRelays()
	for i := range int64(2) {
		require.NoError(t, n.announce(slices.Repeat([]contract.Fact{returned.Fact(sale{"b", 1})}, 2100)...)) // two pages
		n.sell("a", i, i)
	}
	n.stop()
	s.start(t, returns).settled(books.Name)
	require.EqualValues(t, 2, s.booked.Load())
}

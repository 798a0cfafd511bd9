package outlets_test

import (
	"context"
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/broker"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/messaging/outlets"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

var errBrokerDown = errors.New("dial amqp://holon:hunter2@127.0.0.1: connection refused")

func TestEventsLeaveAsCloudEvents(t *testing.T) {
	onBothEngines(t, func(t *testing.T, s *shopFixture) {
		n := s.start(t, func(p *kernel.Placement) { p.Outlets[0].Source = "berlin" })
		require.NoError(t, n.publish(returned.Fact(sale{"b", 1}), audited.Fact(sale{"b", 2})))
		n.sell("a", 1, 20)
		n.awaitDelivered(farOutlet)
		n.awaitDelivered(books.Name)
		require.Equal(t, numbersBetween(1, 20), s.broker.versions("a"))
		require.Empty(t, s.broker.versions("b"), "only the outlet's topics leave")
		require.EqualValues(t, 20, s.booked.Load())

		first := s.broker.events()[0]
		stored, _, err := n.Events().Event(t.Context(), first.ID())
		require.NoError(t, err)
		require.JSONEq(t, `{"key":"a","n":1}`, string(first.Data))
		require.Equal(t, map[string]string{
			"specversion": "1.0", "id": stored.ID, "source": "berlin/shop", "type": "shop.sold", "subject": "a", "partitionkey": "a",
			"time": stored.Time.Format(time.RFC3339Nano), "datacontenttype": "application/json", "keyversion": "1", "schemaversion": "1",
		}, first.Attributes)

		_, replay, err := n.Events().Replay(t.Context(), model.Filter{Subscriber: farOutlet, ID: first.ID()})
		require.NoError(t, err)
		n.awaitDelivered(farOutlet)
		want := maps.Clone(first.Attributes)
		want["replayid"] = replay
		require.Equal(t, want, s.broker.events()[20].Attributes)
	})
}

func TestSendersLiveAsLongAsTheModule(t *testing.T) {
	t.Parallel()
	s := onSQLite(t)
	n, err := s.wire(t)
	require.NoError(t, err)
	require.Zero(t, s.broker.opened.Load(), "wiring reads no secret")
	for run := range int64(2) {
		require.NoError(t, n.StartModules(t.Context(), "shop"))
		n.sell("a", run, run)
		n.awaitDelivered(farOutlet)
		require.Equal(t, []int64{run + 1, run}, []int64{s.broker.opened.Load(), s.broker.closed.Load()})
		require.NoError(t, n.StopModules(t.Context(), "shop"))
		require.Equal(t, run+1, s.broker.closed.Load())
	}
	require.Equal(t, numbersBetween(0, 1), s.broker.versions("a"))

	n, err = s.wire(t, func(p *kernel.Placement) {
		p.Outlets = append(p.Outlets, outlets.Destination{Name: "later", Topics: []string{sold.Name}, Target: &fakeBroker{openErr: errBrokerDown}})
	})
	require.NoError(t, err)
	err = n.StartModules(t.Context(), "shop")
	require.ErrorContains(t, err, "start module shop: outlet later: dial")
	require.NotContains(t, err.Error(), "hunter2")
	require.Equal(t, s.broker.opened.Load(), s.broker.closed.Load(), "a start that fails closes what it has opened")
}

func TestWiringRejectsInvalidOutletsAndTopics(t *testing.T) {
	t.Parallel()
	foreign := []contract.AnyTopic{topic("bank.paid")}
	for want, change := range map[string]func(*kernel.Placement){
		`topic "bank.paid" in Public, and not in`:  func(p *kernel.Placement) { p.All[0].Public = foreign },
		`topic "bank.paid" in Inbound, and not in`: func(p *kernel.Placement) { p.All[0].Inbound = foreign },
		`"shop.sold" in both Public and Inbound`:   func(p *kernel.Placement) { p.All[0].Inbound = []contract.AnyTopic{sold} },
		`"shop.audited", which is not public`:      func(p *kernel.Placement) { p.Outlets[0].Topics = []string{sold.Name, audited.Name} },
		`two outlets are named "far"`:              func(p *kernel.Placement) { p.Outlets = append(p.Outlets, p.Outlets[0]) },
		`invalid outlet name "a,b"`:                func(p *kernel.Placement) { p.Outlets[0].Name = "a,b" },
		`subscriber of module "outlet"`: func(p *kernel.Placement) {
			p.All = append(p.All, kernel.Open(modules.New(contract.Contract{Module: "outlet"})))
		},
	} {
		_, err := onSQLite(t).wire(t, change)
		require.ErrorContains(t, err, want)
	}
}

func TestRefusedEventsAreParked(t *testing.T) {
	t.Parallel()
	s := onSQLite(t)
	n := s.start(t)
	s.broker.failKeys(map[string]error{"refused": events.Refused(errBrokerDown), "hopeless": events.Permanent(errors.New("too large"))})
	require.NoError(t, n.publish(sold.Fact(sale{"refused", 1}), sold.Fact(sale{"hopeless", 1}), sold.Fact(sale{"fine", 1})))
	n.awaitDelivered(farOutlet)
	s.broker.failWith(events.Permanent(errors.New("without Results")))
	n.sell("whole", 1, 1)
	n.awaitDelivered(farOutlet)

	parked := n.entries(model.Parked)
	require.Len(t, parked, 3)
	require.Equal(t, []int{2, 1, 1}, []int{parked["refused"].Attempts, parked["hopeless"].Attempts, parked["whole"].Attempts})
	require.Contains(t, parked["refused"].Reason, "connection refused")
	require.NotContains(t, parked["refused"].Reason+n.log.String(), "hunter2")

	s.broker.respondWith(nil)
	_, err := n.Events().Retry(t.Context(), model.Filter{Subscriber: farOutlet})
	require.NoError(t, err)
	n.awaitDelivered(farOutlet)
	require.Len(t, s.broker.events(), 4)
}

func TestUnreachableBrokerPausesTheRelay(t *testing.T) {
	t.Parallel()
	for how, fail := range map[string]func(*fakeBroker){
		"for the batch":  func(b *fakeBroker) { b.failWith(errBrokerDown) },
		"for each event": func(b *fakeBroker) { b.failKeys(map[string]error{"a": errBrokerDown, "b": errBrokerDown}) },
	} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			s := onSQLite(t)
			n := s.start(t)
			fail(&s.broker)
			n.sell("a", 1, 3)
			n.sell("b", 1, 3)
			await(t, func() bool { return n.relayState().IsPaused })
			require.Contains(t, n.relayState().Reason, "connection refused")
			require.NotContains(t, n.relayState().Reason, "hunter2")
			require.Empty(t, n.entries(model.Retrying))
			s.broker.respondWith(nil)
			n.awaitDelivered(farOutlet)
			require.Equal(t, numbersBetween(1, 3), s.broker.versions("a"))
			require.False(t, n.relayState().IsPaused)
		})
	}
}

func TestAPostponedEventShowsItsReason(t *testing.T) {
	testenv.Slow(t)
	onBothEngines(t, func(t *testing.T, s *shopFixture) {
		n := s.start(t)
		s.broker.failKeys(map[string]error{"stuck": errors.New("500 Internal Server Error")})
		n.sell("stuck", 1, 1)
		others := int64(0)
		await(t, func() bool {
			others++
			n.sell("other", others, others)
			return n.entries(model.Waiting)["stuck"].Reason == "500 Internal Server Error"
		})
		require.Zero(t, n.entries(model.Waiting)["stuck"].Attempts)
		await(t, func() bool { return len(s.broker.versions("other")) == int(others) })
	})
}

func TestRetryEndsThePauseThatABrokerRequested(t *testing.T) {
	testenv.Slow(t)
	onBothEngines(t, func(t *testing.T, s *shopFixture) {
		nodes := []*node{s.start(t)}
		if s.database != "" { // the command reaches the node that does not deliver
			nodes = append(nodes, s.start(t))
			nodes[1].PauseRelays()
		}
		n := nodes[0]
		s.broker.failKeys(map[string]error{"a": events.RetryAfter(errors.New("429 Too Many Requests"), 24*time.Hour)})
		require.NoError(t, n.publish(sold.Fact(sale{"a", 1}), sold.Fact(sale{"b", 1})))
		await(t, func() bool { return n.relayState().IsPaused })
		s.broker.respondWith(nil)
		n.sell("c", 1, 1)
		n.awaitDelivered(books.Name)
		require.Equal(t, "429 Too Many Requests", n.relayState().Reason, "the event that was confirmed does not end the pause")
		require.WithinDuration(t, time.Now().Add(time.Hour), n.relayState().Until, 5*time.Minute)
		require.Never(t, func() bool { return len(s.broker.versions("a"))+len(s.broker.versions("c")) > 0 }, 600*time.Millisecond, 50*time.Millisecond)
		require.Contains(t, n.log.String(), "holon events retry --subscriber outlet.far")

		_, err := nodes[len(nodes)-1].Events().Retry(t.Context(), model.Filter{Subscriber: farOutlet})
		require.NoError(t, err)
		n.awaitDelivered(farOutlet)
		require.Len(t, s.broker.versions("a"), 1)
	})
}

func TestAStopEndsASendThatHangs(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := onSQLite(t)
	n := s.start(t)
	s.broker.respondWith(func(ctx context.Context, _ []broker.Event) error {
		<-ctx.Done()
		require.ErrorIs(t, ctx.Err(), context.Canceled)
		require.Zero(t, s.broker.closed.Load(), "the sender is closed after the relay has stopped")
		return broker.Results([]error{events.Permanent(ctx.Err())})
	})
	n.sell("a", 1, 1)
	await(t, func() bool { return s.broker.sends.Load() > 0 })
	n.stop()
	require.NotContains(t, n.log.String(), "still in flight")

	s.broker.respondWith(nil)
	s.start(t).awaitDelivered(farOutlet)
	require.Len(t, s.broker.events(), 1, "the end of the context has not parked it")
}

func TestEventsOfATopicThatIsNoLongerPublicAreNotSent(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := onSQLite(t)
	s.broker.failWith(errBrokerDown)
	n := s.start(t, func(p *kernel.Placement) { p.Outlets[0].Topics = []string{returned.Name, sold.Name} })
	require.NoError(t, n.publish(sold.Fact(sale{"a", 1}), returned.Fact(sale{"b", 1}), sold.Fact(sale{"c", 1})))
	n.stop()

	s.broker.respondWith(nil)
	n = s.start(t, func(p *kernel.Placement) { p.All[0].Public = []contract.AnyTopic{sold} })
	await(t, func() bool {
		return strings.Contains(n.entries(model.Waiting)["b"].Reason, "shop.returned is not public")
	})
	require.Len(t, s.broker.events(), 2)
	require.Empty(t, s.broker.versions("b"))
}

package broker_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/cloudevents/sdk-go/v2/event"
	"github.com/stretchr/testify/require"

	"holon/modules/broker"
	"holon/transport/runtime/testkit/testenv"
)

// maxAttempts is how often an event is tried before it is parked.
const maxAttempts = 11

// TestDeliveryGuarantees checks the delivery guarantees of every outlet and inlet. For outlets, these are the guarantees that
// eventstest.Path checks for subscribers. The test uses only what a user can: the configuration file, HTTP, the commands and the
// brokers.
func TestDeliveryGuarantees(t *testing.T) {
	testenv.Deep(t)
	s := startBrokerFixture(t, "delivery: {retry: '"+strings.Repeat("150ms, ", maxAttempts-2)+"150ms'}\n", true)
	// RabbitMQ refuses a single message only for its size, so lower the limit. It applies until the server restarts.
	require.Equal(t, "ok", s.servers["rabbitmq"].(*rabbitServer).eval(t, fmt.Sprintf("application:set_env(rabbit, max_message_size, %d)", largePaddingSize)))

	t.Run("running", func(t *testing.T) {
		s.eachLink(t, func(t *testing.T, l *brokerLink) {
			checks := map[string]func(*testing.T){"out": func(t *testing.T) {
				t.Run("arrives as a CloudEvent", l.checkArrivesAsCloudEvent)
				t.Run("only committed events of the configured topic are sent", l.checkOnlyConfiguredTopicIsSent)
				t.Run("order of a key under refusals", l.checkOrderUnderRefusals)
				t.Run("replay", l.checkReplay)
				t.Run("drop", l.checkDrop)
				t.Run("a poison event is parked, and its key goes on", l.checkPoisonEventIsParked)
			}}
			if l.source != nil {
				checks["in"] = func(t *testing.T) {
					t.Run("one effect for repeats, in the order of the key", l.checkDeduplication)
					t.Run("bad messages are parked", l.checkBadMessagesAreParked)
				}
			}
			runConcurrently(t, checks, func(t *testing.T, check func(*testing.T)) { check(t) })
		})
	})
	t.Run("acknowledged only when stored", func(t *testing.T) { s.eachCluster(t, s.checkAckAfterStore) })
	t.Run("the wildcard outlet sends public topics only", func(t *testing.T) { s.eachCluster(t, s.checkWildcardSendsOnlyPublic) })
	t.Run("broker outage", func(t *testing.T) { runConcurrently(t, s.servers, s.checkBrokerOutage) })
	t.Run("a parked event can be retried", func(t *testing.T) { s.eachLink(t, func(t *testing.T, l *brokerLink) { l.checkRetry(t) }) })
}

func (l *brokerLink) checkArrivesAsCloudEvent(t *testing.T) {
	const key = "first/é 1"
	sent := history{}
	l.publish(t, l.topic, sent.nextN(2, key)...)
	l.awaitArrival(t, key, sent)
	listed := l.runEventsCommand(t, "ls", "--subscriber", l.outlet, "--key", key).Items
	require.Len(t, listed, 2)
	for _, e := range l.receivedForKey(t, key) {
		var read event.Event
		require.NoError(t, json.Unmarshal(e.Structured(), &read))
		require.NoError(t, read.Validate())
		require.Equal(t, []string{"1.0", "shop/till", l.topic, key, "application/json"},
			[]string{read.SpecVersion(), read.Source(), read.Type(), read.Subject(), read.DataContentType()})
		require.False(t, read.Time().IsZero())
		var c change
		require.NoError(t, read.DataAs(&c))
		require.Equal(t, fmt.Sprint(c.Version), e.Attributes["keyversion"])
		require.Equal(t, listed[2-c.Version].ID, read.ID(), "events ls has another id")
	}
}

func (l *brokerLink) checkOnlyConfiguredTopicIsSent(t *testing.T) {
	const key = "inside"
	undone := publishRequest{ID: uuid.New().String(), Topic: l.topic, Changes: []change{newChange(key, 101)}, RollBack: true}
	require.ErrorContains(t, l.postPublishRequest(t.Context(), undone), errRolledBack.Error())
	l.publish(t, privateTopic, newChange(key, 102))
	l.publish(t, unnamedTopic, newChange(key, 103))
	sent := history{}
	l.publish(t, l.topic, sent.next(key)...) // the other events, if sent, would arrive before this one
	l.awaitArrival(t, key, sent)
	for _, e := range l.target.received(t) {
		require.Equal(t, l.topic, e.Type())
	}
}

// checkOrderUnderRefusals checks that later events of a key do not overtake a refused one. The broker accepts the key again while the
// first event still waits for its retry.
func (l *brokerLink) checkOrderUnderRefusals(t *testing.T) {
	keys, sent := numberedKeys("order/", 12), history{}
	accept := l.target.refuse(t, keys[0])
	l.publish(t, l.topic, sent.nextN(3, keys...)...)
	if l.kind == "rabbitmq" {
		l.awaitOutletBackoff(t)
	} else {
		l.awaitRefusal(t, keys[0])
	}
	accept()
	l.publish(t, l.topic, sent.nextN(3, keys...)...)
	l.awaitNoOpenDeliveries(t)
	// On a stalled machine, an event can use up its attempts before accept is called. The event is then parked, and its key continues
	// without it.
	for _, d := range l.deliveries(t, url.Values{"subscriber": {l.outlet}, "state": {"parked"}}) {
		require.Equal(t, maxAttempts, d.Attempts)
		sent[d.Key] = slices.DeleteFunc(sent[d.Key], func(v int64) bool { return v == d.Version })
		l.runEventsCommand(t, "drop", d.ID)
	}
	l.awaitArrival(t, "order/", sent)
}

const poisonKey, droppedKey = "large/poison", "large/dropped"

// refuseLargeEvent makes the broker refuse the first event of a key that begins with "large/". It returns the number of attempts after
// which that event is parked.
func (l *brokerLink) refuseLargeEvent(t *testing.T, key string) (accept func(), attempts int) {
	if l.kind == "rabbitmq" {
		return func() {}, 1
	}
	return l.target.refuse(t, key), maxAttempts
}

func (l *brokerLink) checkPoisonEventIsParked(t *testing.T) {
	accept, attempts := l.refuseLargeEvent(t, poisonKey)
	keys, others := numberedKeys("beside/", 20), history{}
	l.publish(t, l.topic, slices.Concat(others.next(keys[:10]...), []change{newChange(poisonKey, 1)}, others.nextN(2, keys...))...)
	await(t, "the event to be parked", func() error {
		d := l.deliveriesForKey(t, poisonKey)[0]
		return errorUnless(d.State == "parked", "it is %+v", d)
	})
	accept()
	l.awaitArrival(t, "beside/", others)
	parked := l.runEventsCommand(t, "ls", "--subscriber", l.outlet, "--state", "parked").Items
	require.Len(t, parked, 1, "only the poison event is to blame")
	require.Equal(t, attempts, parked[0].Attempts)
	require.NotEmpty(t, parked[0].Reason)

	l.publish(t, l.topic, newChange(poisonKey, 2))
	l.awaitArrival(t, poisonKey, history{poisonKey: {2}})
	l.awaitNoOpenDeliveries(t)
}

func (l *brokerLink) checkRetry(t *testing.T) {
	require.Equal(t, 1, l.runEventsCommand(t, "retry", "--subscriber", l.outlet, "--state", "parked", "--accept", l.outlet).Count)
	l.awaitArrival(t, "large/", history{poisonKey: {2, 1}, droppedKey: {2}})
	l.awaitNoOpenDeliveries(t)
	require.Zero(t, l.runEventsCommand(t, "retry", "--subscriber", l.outlet).Count)
}

func (l *brokerLink) checkReplay(t *testing.T) {
	sent := history{}
	l.publish(t, l.topic, sent.nextN(2, "replay/a", "replay/b")...)
	l.awaitArrival(t, "replay/", sent)
	for range 2 {
		l.awaitNoOpenDeliveries(t)
		a, b := len(l.receivedForKey(t, "replay/a")), len(l.receivedForKey(t, "replay/b"))
		require.Equal(t, 2, l.runEventsCommand(t, "replay", "--subscriber", l.outlet, "--key", "replay/a").Count)
		await(t, "the replay", func() error {
			return errorUnless(len(l.receivedForKey(t, "replay/a")) >= a+2, "its two events have not arrived")
		})
		again, _, err := firstArrivals(l.receivedForKey(t, "replay/a")[a:], "")
		require.NoError(t, err)
		require.Equal(t, history{"replay/a": {1, 2}}, again)
		require.Len(t, l.receivedForKey(t, "replay/b"), b)
	}
	l.awaitArrival(t, "replay/", sent) // the replayed events must keep their original IDs
}

func (l *brokerLink) checkDrop(t *testing.T) {
	accept, _ := l.refuseLargeEvent(t, droppedKey)
	l.publish(t, l.topic, newChange(droppedKey, 1), newChange(droppedKey, 2))
	first := l.awaitRefusal(t, droppedKey)
	require.Equal(t, 1, l.runEventsCommand(t, "drop", first.ID, "--subscriber", l.outlet).Count)
	await(t, "the key to go on", func() error {
		second := l.deliveriesForKey(t, droppedKey)[0]
		return errorUnless(second.State != "waiting", "its second event is %+v", second)
	})
	accept()
	l.runEventsCommand(t, "retry", "--subscriber", l.outlet, "--key", droppedKey)
	l.awaitNoOpenDeliveries(t)
	l.awaitArrival(t, droppedKey, history{droppedKey: {2}})
}

// checkBrokerOutage kills a broker that both clusters use. Events must wait without using up attempts, and arrive after the restart.
func (s *brokerFixture) checkBrokerOutage(t *testing.T, b brokerServer) {
	links, sent := s.linksTo(b), history{}
	changes := sent.nextN(3, numberedKeys("away/", 10)...)
	b.kill(t)
	for _, l := range links {
		l.publish(t, l.topic, changes[:20]...)
	}
	for _, l := range links {
		l.awaitOutletBackoff(t)
		l.publish(t, l.topic, changes[20:]...)
		require.Contains(t, l.runEventsCommand(t, "ls").Backlog, backlogRow{Subscriber: l.outlet, Open: len(changes), Parked: 1})
		waiting := l.runEventsCommand(t, "ls", "--subscriber", l.outlet, "--state", "waiting").Items
		require.Len(t, waiting, len(changes))
		for _, d := range waiting {
			require.Zero(t, d.Attempts, d.Reason)
		}
	}
	b.restart(t)
	for _, l := range links {
		l.awaitNoOpenDeliveries(t)
		l.awaitArrival(t, "away/", sent)
	}
}

func (s *brokerFixture) checkWildcardSendsOnlyPublic(t *testing.T, c *cluster) {
	sent := history{}
	for _, topic := range []string{privateTopic, inboundTopic, transferTopic} {
		c.publish(t, topic, newChange("star", 100))
	}
	c.publish(t, unnamedTopic, sent.next("star")...)
	s.wildcardOutlets[c].awaitArrival(t, "star", sent)
	for _, e := range s.wildcardOutlets[c].target.received(t) {
		require.True(t, strings.HasPrefix(e.Type(), publicTopic("")), e.Type())
	}
}

func (l *brokerLink) checkDeduplication(t *testing.T) {
	prefix, sent := l.kind+"/repeats/", history{}
	keys := numberedKeys(prefix, 8)
	first, second, last := sent.nextN(4, keys...), sent.nextN(4, keys...), sent.next(keys...)
	for _, batch := range [][]change{slices.Concat(first, first), second, first, slices.Concat(second, last)} {
		require.NoError(t, l.source.send(t.Context(), cloudEvents(batch)))
	}
	l.awaitEffects(t, prefix, sent)

	// An ID is unique only within its source, so the same ID from another source is a new event.
	other := cloudEvents(first[:1])
	other[0].Attributes["source"] = "another-bank"
	sent.add(first[0])
	require.NoError(t, l.source.send(t.Context(), other))
	l.awaitEffects(t, prefix, sent)
}

func (l *brokerLink) checkBadMessagesAreParked(t *testing.T) {
	key, sent := l.kind+"/bad", history{}
	bad := cloudEvents([]change{newChange(key, 101), newChange(key, 102)})
	bad[0].Data = []byte(`{"key": "k", "version": "seven"}`)
	delete(bad[1].Attributes, "type")
	require.NoError(t, l.source.sendRaw(t.Context(), "raw", []byte("<not json\xff")))
	require.NoError(t, l.source.send(t.Context(), slices.Concat(cloudEvents(sent.next(key)), bad, cloudEvents(sent.next(key)))))
	l.awaitEffects(t, key, sent)

	var reasons []string
	await(t, "three parked messages", func() error {
		reasons = nil
		for _, d := range l.runEventsCommand(t, "ls", "--subscriber", "till.payments", "--state", "parked").Items {
			if strings.HasPrefix(d.Cause, "inlet "+l.kind+":") {
				reasons = append(reasons, d.Reason)
			}
		}
		return errorUnless(len(reasons) == 3, "the reasons are %q", reasons)
	})
	for _, why := range []string{"not JSON", "version", "no type"} {
		require.Contains(t, strings.Join(reasons, "\n"), why)
	}
}

// checkAckAfterStore checks that inlets acknowledge no message while the module's storage is blocked.
func (s *brokerFixture) checkAckAfterStore(t *testing.T, c *cluster) {
	release := c.blockWrites(t)
	defer release()
	links, sent, confirmed := s.inletsOf(c), map[*brokerLink]history{}, make(chan error, len(s.links))
	for _, l := range links {
		sent[l] = history{}
		batch := cloudEvents(sent[l].next(numberedKeys(l.kind+"/held/", 3)...))
		go func() { confirmed <- l.source.send(t.Context(), batch) }()
	}
	for _, l := range links {
		await(t, l.kind+" to have the messages", func() error {
			return errorUnless(l.source.unacknowledged(t) == 3, "it has not, or they were acknowledged")
		})
	}
	for range 6 { // leave time for a premature acknowledgement to appear
		<-time.After(200 * time.Millisecond)
		for _, l := range links {
			require.Equal(t, 3, l.source.unacknowledged(t), l.kind)
		}
	}
	release()
	for _, l := range links {
		require.NoError(t, <-confirmed)
		l.awaitEffects(t, l.kind+"/held/", sent[l])
	}
}

// blockWrites blocks the module till from storing events, until release is called.
func (c *cluster) blockWrites(t *testing.T) (release func()) {
	if c.database == "" {
		ctx, cancel := context.WithCancel(t.Context())
		t.Cleanup(cancel)
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+c.nextNode().http+"/till/hold", nil)
		require.NoError(t, err)
		response, err := c.client.Do(r)
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, response.StatusCode)
		return func() { _ = response.Body.Close() }
	}
	db, err := sql.Open("pgx", c.database)
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	tx, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	_, err = tx.ExecContext(t.Context(), "LOCK TABLE till.events IN EXCLUSIVE MODE")
	require.NoError(t, err)
	return func() { _ = tx.Rollback() }
}

// awaitOutletBackoff waits until the outlet has paused because the broker accepts no events.
func (l *brokerLink) awaitOutletBackoff(t *testing.T) {
	t.Helper()
	await(t, l.outlet+" to back off", func() error {
		return errorUnless(l.sumMetric(t, "holon_event_line_resting", `"`+l.outlet+`"`) > 0, "it does not")
	})
}

func (l *brokerLink) deliveriesForKey(t *testing.T, key string) []deliveryRow {
	return l.deliveries(t, url.Values{"subscriber": {l.outlet}, "key": {key}})
}

// awaitRefusal waits until a delivery of the key has failed, and returns the oldest failed one.
func (l *brokerLink) awaitRefusal(t *testing.T, key string) (refused deliveryRow) {
	t.Helper()
	await(t, "a refusal of key "+key, func() error {
		all := l.deliveriesForKey(t, key)
		for _, refused = range slices.Backward(all) {
			if refused.State == "retrying" || refused.State == "parked" {
				return nil
			}
		}
		return fmt.Errorf("its deliveries are %+v", all)
	})
	return refused
}

func (l *brokerLink) receivedForKey(t *testing.T, key string) []broker.Event {
	return slices.DeleteFunc(slices.Clone(l.target.received(t)), func(e broker.Event) bool { return e.Key() != key })
}

package broker_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/broker"
	"holon/modules/broker/eventbridge"
	"holon/modules/broker/kafka"
	"holon/modules/broker/rabbitmq"
	"holon/modules/broker/webhook"
	"holon/modules/runtime/db/postgres/postgrestest"
)

// builtInBroker is a kind of broker that holon ships, and the function that starts a test server for it.
type builtInBroker struct {
	kind  broker.Kind
	start func(testing.TB) brokerServer
}

// builtInBrokers returns the brokers that the tests with real nodes and the benchmarks cover.
func builtInBrokers() []builtInBroker {
	return []builtInBroker{
		{eventbridge.Kind(), startEventBridge},
		{kafka.Kind(), func(t testing.TB) brokerServer { return startKafka(t) }},
		{rabbitmq.Kind(), func(t testing.TB) brokerServer { return startRabbit(t) }},
		{webhook.Kind(), startWebhooks},
	}
}

// brokerLink is a cluster's outlet to one broker, and its inlet from that broker. Both are named after the broker's kind.
type brokerLink struct {
	*cluster
	kind, topic string
	// outlet is the outlet's subscriber name.
	outlet string
	target outletTarget
	// source is nil for a broker without inlets.
	source *inletSource
}

func newBrokerLink(t testing.TB, c *cluster, b builtInBroker, s outletServer) *brokerLink {
	kind := b.kind.Name
	l := &brokerLink{cluster: c, kind: kind, topic: publicTopic(kind), outlet: "outlet." + kind, target: s.target(t)}
	if s, ok := s.(inletServer); ok {
		l.source = new(s.source(t))
	} else if b.kind.Hook != nil {
		l.source = new(gatewaySource(c, kind))
	}
	return l
}

// linkSettings returns the "outlets" and "inlets" sections of a configuration file.
func linkSettings(links ...*brokerLink) string {
	outlets, inlets := "outlets:\n", ""
	for _, l := range links {
		outlets += fmt.Sprintf("  %s: {topics: [%q], source: shop, %s}\n", l.kind, l.topic, l.target.settings)
		if l.source != nil {
			inlets += fmt.Sprintf("  %s: {topic: %s, %s}\n", l.kind, inboundTopic, l.source.settings)
		}
	}
	if inlets == "" {
		return outlets
	}
	return outlets + "inlets:\n" + inlets
}

// awaitArrival waits until the broker has the wanted history for the keys with a prefix. It returns the number of duplicates.
func (l *brokerLink) awaitArrival(t testing.TB, prefix string, want history) (repeats int) {
	t.Helper()
	var got history
	await(t, "the events of "+prefix, func() (err error) {
		got, repeats, err = firstArrivals(l.target.received(t), prefix)
		require.NoError(t, err)
		return errorUnless(got.count() >= want.count(), "%w", want.diff(got))
	})
	require.NoError(t, want.diff(got))
	return repeats
}

func (l *brokerLink) awaitNoOpenDeliveries(t testing.TB) {
	t.Helper()
	awaitZero(t, "open deliveries", func() int { return l.countOpenDeliveries(t, l.outlet) })
}

// awaitEffects waits until all incoming messages are acknowledged and handled. It then requires the wanted history for the keys with a
// prefix.
func (l *brokerLink) awaitEffects(t testing.TB, prefix string, want history) {
	t.Helper()
	awaitZero(t, "unacknowledged messages", func() int { return l.source.unacknowledged(t) })
	awaitZero(t, "open payments", func() int { return l.countOpenDeliveries(t, "till.payments") })
	require.NoError(t, l.verifyEffects(t.Context(), prefix, want))
}

// brokerFixture has all built-in brokers and two clusters: one node on SQLite, and three nodes on PostgreSQL. Each cluster has a link
// to each broker.
type brokerFixture struct {
	servers  map[string]brokerServer
	clusters map[string]*cluster
	links    []*brokerLink
	// wildcardOutlets has each cluster's outlet for the topic "*", which means all public topics.
	wildcardOutlets map[*cluster]*brokerLink
}

func startBrokerFixture(t *testing.T, settings string, withWildcard bool) *brokerFixture {
	s := &brokerFixture{servers: map[string]brokerServer{}, wildcardOutlets: map[*cluster]*brokerLink{}}
	for _, b := range builtInBrokers() {
		s.servers[b.kind.Name] = b.start(t)
	}
	s.clusters = map[string]*cluster{"files": newCluster(t, "", 1), "postgres": newCluster(t, postgrestest.Database(t), 3)}
	files := map[*cluster]string{}
	for _, c := range s.clusters {
		var links []*brokerLink
		for _, b := range builtInBrokers() {
			links = append(links, newBrokerLink(t, c, b, s.servers[b.kind.Name]))
		}
		s.links = append(s.links, links...)
		if withWildcard {
			s.wildcardOutlets[c] = &brokerLink{cluster: c, kind: "star", topic: "*", target: s.servers["webhook"].target(t)}
			links = append(links, s.wildcardOutlets[c])
		}
		files[c] = settings + linkSettings(links...)
	}
	for c, file := range files {
		c.start(t, file)
	}
	return s
}

func (s *brokerFixture) linksTo(b brokerServer) []*brokerLink {
	return slices.DeleteFunc(slices.Clone(s.links), func(l *brokerLink) bool { return s.servers[l.kind] != b })
}

func (s *brokerFixture) inletsOf(c *cluster) []*brokerLink {
	return slices.DeleteFunc(slices.Clone(s.links), func(l *brokerLink) bool { return l.cluster != c || l.source == nil })
}

func (s *brokerFixture) eachCluster(t *testing.T, check func(*testing.T, *cluster)) {
	runConcurrently(t, s.clusters, check)
}

func (s *brokerFixture) eachLink(t *testing.T, check func(*testing.T, *brokerLink)) {
	s.eachCluster(t, func(t *testing.T, c *cluster) {
		links := map[string]*brokerLink{}
		for _, l := range s.links {
			if l.cluster == c {
				links[l.kind] = l
			}
		}
		runConcurrently(t, links, check)
	})
}

// runConcurrently runs a subtest for each entry, and ends the test if one fails. The subtests mostly wait, so they all run at once,
// regardless of -parallel.
func runConcurrently[T any](t *testing.T, entries map[string]T, check func(*testing.T, T)) {
	var all sync.WaitGroup
	for name, entry := range entries {
		all.Go(func() { t.Run(name, func(t *testing.T) { check(t, entry) }) })
	}
	if all.Wait(); t.Failed() {
		t.FailNow()
	}
}

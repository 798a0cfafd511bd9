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
	"holon/modules/storage/postgres/postgrestest"
)

type builtInBroker struct {
	kind  broker.Kind
	start func(testing.TB) brokerServer
}

// builtInBrokers are those that the promises, the kills and the benchmarks cover.
func builtInBrokers() []builtInBroker {
	return []builtInBroker{
		{eventbridge.Kind(), startEventBridge},
		{kafka.Kind(), func(t testing.TB) brokerServer { return startKafka(t) }},
		{rabbitmq.Kind(), func(t testing.TB) brokerServer { return startRabbit(t) }},
		{webhook.Kind(), startWebhooks},
	}
}

// brokerLink is a cluster's outlet to one broker, and its inlet from there. Both have the name of the kind.
type brokerLink struct {
	*cluster
	kind, topic string
	// outlet is the name of the subscriber.
	outlet string
	target outletTarget
	// source is nil for a broker without inlets.
	source *inletSource
}

func newBrokerLink(t testing.TB, c *cluster, b builtInBroker, s brokerServer) *brokerLink {
	kind := b.kind.Name
	l := &brokerLink{cluster: c, kind: kind, topic: publicTopic(kind), outlet: "outlet." + kind, target: s.target(t)}
	if s, ok := s.(sourceServer); ok {
		l.source = new(s.source(t))
	} else if b.kind.Hook != nil {
		l.source = new(gatewaySource(c, kind))
	}
	return l
}

// linkSettings returns the groups outlets and inlets of a configuration file.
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

// awaitArrival requires that the keys with a prefix have this history at the broker. It returns the number of repeats.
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

// awaitEffects requires that the keys with a prefix have these effects when the inlet has acknowledged everything.
func (l *brokerLink) awaitEffects(t testing.TB, prefix string, want history) {
	t.Helper()
	awaitZero(t, "unacknowledged messages", func() int { return l.source.unacknowledged(t) })
	awaitZero(t, "open payments", func() int { return l.countOpenDeliveries(t, "till.payments") })
	require.NoError(t, l.verifyEffects(t.Context(), prefix, want))
}

// brokerFixture has all brokers, a node on files and three nodes on PostgreSQL. Each cluster has a link to each broker.
type brokerFixture struct {
	servers  map[string]brokerServer
	clusters map[string]*cluster
	links    []*brokerLink
	// wildcardOutlets is each cluster's outlet of all public topics.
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

// runConcurrently runs a subtest for each entry, all at once whatever -parallel says: they mostly wait. It ends the test if one fails.
func runConcurrently[T any](t *testing.T, entries map[string]T, check func(*testing.T, T)) {
	var all sync.WaitGroup
	for name, entry := range entries {
		all.Go(func() { t.Run(name, func(t *testing.T) { check(t, entry) }) })
	}
	if all.Wait(); t.Failed() {
		t.FailNow()
	}
}

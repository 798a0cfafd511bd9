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

type builtIn struct {
	kind  broker.Kind
	start func(testing.TB) server
}

// brokers are those that the promises, the kills and the benchmarks cover.
func brokers() []builtIn {
	return []builtIn{
		{eventbridge.Kind(), startEventBridge},
		{kafka.Kind(), func(t testing.TB) server { return startKafka(t) }},
		{rabbitmq.Kind(), func(t testing.TB) server { return startRabbit(t) }},
		{webhook.Kind(), startWebhooks},
	}
}

// link is a cluster's outlet to one broker, and its inlet from there. Both have the name of the kind.
type link struct {
	*cluster
	kind, topic string
	// outlet is the name of the subscriber.
	outlet string
	target target
	// source is nil for a broker without inlets.
	source *source
}

func newLink(t testing.TB, c *cluster, b builtIn, s server) *link {
	kind := b.kind.Name
	l := &link{cluster: c, kind: kind, topic: publicTopic(kind), outlet: "outlet." + kind, target: s.target(t)}
	if s, ok := s.(sourceServer); ok {
		l.source = new(s.source(t))
	} else if b.kind.Hook != nil {
		l.source = new(gatewaySource(c, kind))
	}
	return l
}

// settingsOf returns the groups outlets and inlets of a configuration file.
func settingsOf(links ...*link) string {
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
func (l *link) awaitArrival(t testing.TB, prefix string, want history) (repeats int) {
	t.Helper()
	var got history
	await(t, "the events of "+prefix, func() (err error) {
		got, repeats, err = firstArrivals(l.target.received(t), prefix)
		require.NoError(t, err)
		return unless(got.count() >= want.count(), "%w", want.differs(got))
	})
	require.NoError(t, want.differs(got))
	return repeats
}

func (l *link) awaitSettled(t testing.TB) {
	t.Helper()
	awaitNone(t, "open deliveries", func() int { return l.open(t, l.outlet) })
}

// awaitEffects requires that the keys with a prefix have these effects when the inlet has acknowledged everything.
func (l *link) awaitEffects(t testing.TB, prefix string, want history) {
	t.Helper()
	awaitNone(t, "unacknowledged messages", func() int { return l.source.unacknowledged(t) })
	awaitNone(t, "open payments", func() int { return l.open(t, "till.payments") })
	require.NoError(t, l.effects(t.Context(), prefix, want))
}

// stage has all brokers, a node on files and three nodes on PostgreSQL. Each cluster has a link to each broker.
type stage struct {
	servers  map[string]server
	clusters map[string]*cluster
	links    []*link
	// star is each cluster's outlet of all public topics.
	star map[*cluster]*link
}

func startStage(t *testing.T, settings string, withStar bool) *stage {
	s := &stage{servers: map[string]server{}, star: map[*cluster]*link{}}
	for _, b := range brokers() {
		s.servers[b.kind.Name] = b.start(t)
	}
	s.clusters = map[string]*cluster{"files": newCluster(t, "", 1), "postgres": newCluster(t, postgrestest.Database(t), 3)}
	files := map[*cluster]string{}
	for _, c := range s.clusters {
		var links []*link
		for _, b := range brokers() {
			links = append(links, newLink(t, c, b, s.servers[b.kind.Name]))
		}
		s.links = append(s.links, links...)
		if withStar {
			s.star[c] = &link{cluster: c, kind: "star", topic: "*", target: s.servers["webhook"].target(t)}
			links = append(links, s.star[c])
		}
		files[c] = settings + settingsOf(links...)
	}
	for c, file := range files {
		c.start(t, file)
	}
	return s
}

func (s *stage) linksTo(b server) []*link {
	return slices.DeleteFunc(slices.Clone(s.links), func(l *link) bool { return s.servers[l.kind] != b })
}

func (s *stage) inletsOf(c *cluster) []*link {
	return slices.DeleteFunc(slices.Clone(s.links), func(l *link) bool { return l.cluster != c || l.source == nil })
}

func (s *stage) eachCluster(t *testing.T, check func(*testing.T, *cluster)) {
	sideBySide(t, s.clusters, check)
}

func (s *stage) eachLink(t *testing.T, check func(*testing.T, *link)) {
	s.eachCluster(t, func(t *testing.T, c *cluster) {
		links := map[string]*link{}
		for _, l := range s.links {
			if l.cluster == c {
				links[l.kind] = l
			}
		}
		sideBySide(t, links, check)
	})
}

// sideBySide runs a subtest for each entry, all at once whatever -parallel says: they mostly wait. It ends the test if one fails.
func sideBySide[T any](t *testing.T, entries map[string]T, check func(*testing.T, T)) {
	var all sync.WaitGroup
	for name, entry := range entries {
		all.Go(func() { t.Run(name, func(t *testing.T) { check(t, entry) }) })
	}
	if all.Wait(); t.Failed() {
		t.FailNow()
	}
}

package broker_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"
	"uuid"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"github.com/stretchr/testify/require"

	"holon/modules/broker"
	"holon/modules/runtime/db/postgres/postgrestest"
)

// Each measurement moves benchKeys × benchVersions events.
const benchKeys, benchVersions = 5000, 4

// BenchmarkBrokers measures the events per second of each outlet and inlet on one node. It compares them with two baselines:
//
//   - "bare" is the broker's client library alone, with the same acknowledgements.
//   - "modules" is delivery between two holon modules. An outlet is compared with the delivery of a backlog. An inlet stores its
//     events first, so it is compared with publishing plus delivery.
//
// For incoming webhooks, "bare" is a handler that stores nothing, and the senders share the machine with the node.
//
// The goal is half of "bare" or 0.8 of "modules", whichever is lower. The goal is met if the metric "of-aim" is at least 1.
//
// Each measurement moves 20,000 events of about 270 bytes, and the brokers share the machine with the node. An outlet sends a backlog. An
// inlet is timed until its subscriber's last effect. docs/performance.md has the figures of one run.
//
// An inlet costs more than an event between modules, because it also reads and decodes the message, and writes a receipt.
//
// The binary sizes in docs/performance.md are those of go build -trimpath -ldflags '-s -w'.
func BenchmarkBrokers(b *testing.B) {
	servers := map[string]outletServer{"kafka": startWarmKafka(b)}
	for _, kind := range builtInBrokers() {
		if servers[kind.kind.Name] == nil {
			servers[kind.kind.Name] = kind.start(b)
		}
	}
	for _, storage := range []string{"files", "postgres"} {
		b.Run(storage, func(b *testing.B) {
			database := func(testing.TB) string { return "" }
			if storage == "postgres" {
				database = postgrestest.Start(b, "fsync=on").Database
			}
			delivering, publishing := measureBetweenModules(b, newCluster(b, database(b), 1))
			for _, kind := range builtInBrokers() {
				start := func(b *testing.B) *brokerLink {
					l := newBrokerLink(b, newCluster(b, database(b), 1), kind, servers[kind.kind.Name])
					l.start(b, linkSettings(l))
					return l
				}
				b.Run(kind.kind.Name+"/out", func(b *testing.B) {
					l := start(b)
					compareThroughput(b, delivering, l.measureOutlet, func(b *testing.B, all []broker.Event) throughput {
						alone := servers[l.kind].target(b)
						return timed(len(all), func() { require.NoError(b, alone.sendBare(b.Context(), all)) })
					})
				})
				switch {
				case kind.kind.Hook != nil:
					b.Run(kind.kind.Name+"/in", func(b *testing.B) { compareThroughput(b, publishing, start(b).measureHook, measureBareHook) })
				case kind.kind.Source != nil:
					b.Run(kind.kind.Name+"/in", func(b *testing.B) {
						l := start(b)
						compareThroughput(b, publishing, l.measureSource, func(b *testing.B, all []broker.Event) throughput {
							alone := servers[l.kind].(inletServer).source(b)
							fillSource(b, &alone, all)
							return timed(len(all), func() { require.NoError(b, alone.receiveBare(b.Context(), len(all))) })
						})
					})
				}
			}
		})
	}
}

// startWarmKafka starts one broker of Apache Kafka, and uses it until the JVM has compiled its busy code.
func startWarmKafka(b *testing.B) *apacheKafka {
	k := startApacheKafka(b, 1, nil)
	_, _, changes := benchChanges()
	all := cloudEvents(changes)
	for range 10 {
		source := k.source(b)
		for batch := range slices.Chunk(all, 20) {
			require.NoError(b, source.send(b.Context(), batch))
		}
		require.NoError(b, source.receiveBare(b.Context(), len(all)))
	}
	return k
}

// throughput is a number of events, with their elapsed time and the node's CPU time.
type throughput struct {
	events    int
	took, cpu time.Duration
}

func (r throughput) plus(o throughput) throughput {
	return throughput{r.events + o.events, r.took + o.took, r.cpu + o.cpu}
}
func (r throughput) perSecond() float64 { return float64(r.events) / r.took.Seconds() }
func (r throughput) cpuMicrosPerEvent() float64 {
	return float64(r.cpu.Microseconds()) / float64(r.events)
}

func timed(events int, work func()) throughput {
	began := time.Now()
	work()
	return throughput{events: events, took: time.Since(began)}
}

func (c *cluster) timed(b *testing.B, events int, work func()) throughput {
	cpu := func() time.Duration { return time.Duration(c.sumMetric(b, "process_cpu_seconds_total", "") * 1e9) }
	before := cpu()
	r := timed(events, work)
	r.cpu = cpu() - before
	return r
}

func compareThroughput(b *testing.B, modules throughput, measure func(*testing.B, string, history, []change) throughput, measureBare func(*testing.B, []broker.Event) throughput) {
	var own, bare throughput
	for b.Loop() {
		prefix, sent, changes := benchChanges()
		own = own.plus(measure(b, prefix, sent, changes))
		bare = bare.plus(measureBare(b, cloudEvents(changes)))
	}
	for unit, value := range map[string]float64{
		"ns/op": 0, "events/s": own.perSecond(), "bare-events/s": bare.perSecond(), "modules-events/s": modules.perSecond(),
		"of-bare": own.perSecond() / bare.perSecond(), "of-modules": own.perSecond() / modules.perSecond(),
		"of-aim":       own.perSecond() / min(0.5*bare.perSecond(), 0.8*modules.perSecond()),
		"cpu-µs/event": own.cpuMicrosPerEvent(), "modules-cpu-µs/event": modules.cpuMicrosPerEvent(),
	} {
		b.ReportMetric(value, unit)
	}
}

func benchChanges() (prefix string, sent history, changes []change) {
	prefix, sent = uuid.New().String()[:8]+"/", history{}
	return prefix, sent, sent.nextN(benchVersions, numberedKeys(prefix, benchKeys)...)
}

// measureBetweenModules measures the "modules" baseline: the delivery of a backlog, and publishing plus delivery.
func measureBetweenModules(b *testing.B, c *cluster) (delivering, publishing throughput) {
	c.start(b, "")
	defer c.nodes[0].process.Kill()
	_, _, changes := benchChanges()
	_, _, more := benchChanges()
	delivering = c.deliverBacklog(b, transferTopic, "books.transfers", changes)
	publishing = c.timed(b, len(changes), func() {
		c.publishInBatches(b, transferTopic, more)
		c.awaitEmptyBacklog(b, "books.transfers")
	})
	n, err := c.countEffects(b.Context(), "books", "")
	require.NoError(b, err)
	require.Equal(b, len(changes)+len(more), n)
	return delivering, publishing
}

func (c *cluster) publishInBatches(b *testing.B, topic string, changes []change) {
	for batch := range slices.Chunk(changes, 500) {
		c.publish(b, topic, batch...)
	}
}

// deliverBacklog fills the backlog of a drained node. It measures the time from the end of the drain until the backlog is empty.
func (c *cluster) deliverBacklog(b *testing.B, topic, subscriber string, changes []change) throughput {
	c.program.Run(b, "drain", "n0")
	c.publishInBatches(b, topic, changes)
	require.Contains(b, c.runEventsCommand(b, "ls").Backlog, backlogRow{Subscriber: subscriber, Open: len(changes)})
	return c.timed(b, len(changes), func() {
		c.program.Run(b, "undrain", "n0")
		c.awaitEmptyBacklog(b, subscriber)
	})
}

func (c *cluster) awaitEmptyBacklog(b *testing.B, subscriber string) {
	pollUntilZero(b, func() int { return c.countOpenDeliveries(b, subscriber) })
}

// pollUntilZero is like awaitZero, but for measurements. Counting takes CPU time from the node, so it polls often only near the end.
func pollUntilZero(b *testing.B, count func() int) {
	for began := time.Now(); ; {
		left := count()
		if left == 0 {
			return
		}
		require.Less(b, time.Since(began), awaitTimeout, "%d are left", left)
		<-time.After(10*time.Millisecond + time.Duration(left)*8*time.Microsecond)
	}
}

func (l *brokerLink) measureOutlet(b *testing.B, prefix string, sent history, changes []change) throughput {
	r := l.deliverBacklog(b, l.topic, l.outlet, changes)
	l.awaitArrival(b, prefix, sent)
	return r
}

// measureSource fills the broker while the node is drained. It measures the time from the end of the drain until the last event is
// handled.
func (l *brokerLink) measureSource(b *testing.B, prefix string, sent history, changes []change) throughput {
	l.program.Run(b, "drain", "n0")
	fillSource(b, l.source, cloudEvents(changes))
	require.Equal(b, len(changes), l.source.unacknowledged(b), "a drained node has taken messages")
	r := l.timed(b, len(changes), func() {
		l.program.Run(b, "undrain", "n0")
		pollUntilZero(b, func() int { return l.source.unacknowledged(b) })
		l.awaitEmptyBacklog(b, "till.payments")
	})
	require.NoError(b, l.verifyEffects(b.Context(), prefix, sent))
	return r
}

func fillSource(b *testing.B, s *inletSource, all []broker.Event) {
	for batch := range slices.Chunk(all, 1000) {
		require.NoError(b, s.send(b.Context(), batch))
	}
}

func (l *brokerLink) measureHook(b *testing.B, prefix string, sent history, changes []change) throughput {
	all := cloudEvents(changes)
	r := l.timed(b, len(changes), func() {
		require.NoError(b, l.source.send(b.Context(), all))
		l.awaitEmptyBacklog(b, "till.payments")
	})
	require.NoError(b, l.verifyEffects(b.Context(), prefix, sent))
	return r
}

// measureBareHook measures the "bare" baseline for incoming webhooks: a handler that verifies the signature and stores nothing.
func measureBareHook(b *testing.B, all []broker.Event) throughput {
	verifier, err := standardwebhooks.NewWebhook(webhookSecret)
	require.NoError(b, err)
	plain := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err != nil || verifier.Verify(body, r.Header) != nil {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	defer plain.Close()
	c := newCluster(b, "", 1)
	c.nodes[0].http = plain.Listener.Addr().String()
	return timed(len(all), func() { require.NoError(b, gatewaySource(c, "bare").send(b.Context(), all)) })
}

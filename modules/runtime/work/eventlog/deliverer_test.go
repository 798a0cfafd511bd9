package eventlog_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// deliveryCounts counts for each subscriber how many events each node has delivered.
type deliveryCounts struct {
	mu sync.Mutex
	by map[string]map[string]int
}

// of returns a subscriber's counts by node, and their sum.
func (a *deliveryCounts) of(subscriber string) (byNode map[string]int, sum int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	byNode = make(map[string]int)
	for node, n := range a.by[subscriber] {
		byNode[node], sum = n, sum+n
	}
	return byNode, sum
}

// await returns a subscriber's counts by node when it has got n events.
func (a *deliveryCounts) await(t *testing.T, subscriber string, n int) map[string]int {
	t.Helper()
	require.Eventually(t, func() bool { _, sum := a.of(subscriber); return sum >= n }, time.Minute, 5*time.Millisecond, "%s waits", subscriber)
	byNode, _ := a.of(subscriber)
	return byNode
}

// sender has the method of a publisher that tests replace.
type sender interface {
	Publish(subscriber string, messages ...*message.Message) error
}

// publishOnly is a publisher whose subscribers have one instance and nothing to report.
type publishOnly struct{ sender }

func (publishOnly) Instances(string) []string { return []string{model.DefaultInstance} }

func (publishOnly) Since(context.Context, string) (map[string]time.Time, error) {
	return map[string]time.Time{}, nil
}

func (publishOnly) Query(context.Context, string, model.ReconcileRequest) (model.ReconcileResponse, error) {
	return model.ReconcileResponse{}, nil
}

// countingPublisher is the publisher of one node.
type countingPublisher struct {
	*deliveryCounts
	node string
}

func (a countingPublisher) Publish(subscriber string, messages ...*message.Message) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.by == nil {
		a.by = make(map[string]map[string]int)
	}
	if a.by[subscriber] == nil {
		a.by[subscriber] = make(map[string]int)
	}
	a.by[subscriber][a.node] += len(messages)
	return nil
}

// openShared opens the module on one more node, which does not deliver.
func openShared(t *testing.T, p moduledb.Params) module {
	t.Helper()
	p.Dir = t.TempDir()
	m := moduleWith(t, p)
	require.NoError(t, m.db.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, m.db.Close(context.WithoutCancel(t.Context()))) })
	return m
}

// startOutbox delivers from a log to subscribers of wasCounted.
func startOutbox(t *testing.T, ports *model.Ports, to sender, subscribers ...contract.Subscriber) *delivery.Outbox {
	t.Helper()
	metrics, err := delivery.NewMetrics(prometheus.NewRegistry())
	require.NoError(t, err)
	p := delivery.OutboxParams{
		Module: "order", Topics: []contract.AnyTopic{wasCounted}, Ports: ports, Publisher: publishOnly{to}, Metrics: metrics, Settings: model.DefaultSettings(),
		Free: func() (int64, error) { return 1 << 40, nil }, Log: slog.New(slog.DiscardHandler),
	}
	for _, s := range subscribers {
		s.Topics = p.Topics
		p.Subscribers = append(p.Subscribers, s)
	}
	out, err := delivery.NewOutbox(p)
	require.NoError(t, err)
	require.NoError(t, out.Start(t.Context()))
	t.Cleanup(out.Stop)
	return out
}

// awaitHeartbeats returns when n nodes deliver, and each has sent two heartbeats since, so that it has acted on the first.
func (m module) awaitHeartbeats(t *testing.T, n int) {
	t.Helper()
	since := m.count(t, t.Context(), "SELECT ceil(extract(epoch FROM now()) * 1000)::bigint") // an ended lease keeps its row
	for range 3 {
		require.Eventually(t, func() bool {
			const renewed = "SELECT count(*) FROM relays WHERE until > now() AND extract(epoch FROM until) * 1000 > $1::bigint"
			return m.count(t, t.Context(), renewed, since) == n
		}, time.Minute, 20*time.Millisecond)
		since = m.count(t, t.Context(), "SELECT ceil(extract(epoch FROM max(until)) * 1000)::bigint FROM relays")
	}
}

// TestOneDeliverer runs three relays. Each subscriber must get all its events from one node, except the subscriber whose events are
// jobs.
func TestOneDeliverer(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const n, jobs = 200, "video.jobs"
	subscribers, names := []contract.Subscriber{{Name: jobs, Concurrency: 8}}, []string{jobs}
	for i := range 20 {
		names = append(names, fmt.Sprint("stats.of_", i))
		subscribers = append(subscribers, contract.Subscriber{Name: names[i+1]})
	}
	p, got := postgresParams(t, "order"), new(deliveryCounts)
	writer := openShared(t, p)
	for _, node := range []string{"a", "b", "c"} {
		startOutbox(t, openShared(t, p).Ports(), countingPublisher{got, node}, subscribers...)
	}
	writer.awaitHeartbeats(t, 3)
	writer.fill(t, t.Context(), n, names...)
	require.Len(t, got.await(t, jobs, n), 3)
	deliverers := make(map[string]bool)
	for _, name := range names[1:] {
		byNode := got.await(t, name, n)
		require.Len(t, byNode, 1, name)
		for node, count := range byNode {
			deliverers[node] = true
			require.Equal(t, n, count, "each is handed over once")
		}
	}
	require.Greater(t, len(deliverers), 1, "subscribers spread over the nodes")
}

// TestDelivererBesideANodeWithJobs has a node whose release runs the handler as a job. No shard is left out or delivered twice.
func TestDelivererBesideANodeWithJobs(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const n = 500
	p, got := postgresParams(t, "order"), new(deliveryCounts)
	writer := openShared(t, p)
	for _, node := range []string{"a", "b", "c"} {
		startOutbox(t, openShared(t, p).Ports(), countingPublisher{got, node}, contract.Subscriber{Name: counter})
	}
	startOutbox(t, openShared(t, p).Ports(), countingPublisher{got, "old"}, contract.Subscriber{Name: counter, Concurrency: 64})
	writer.awaitHeartbeats(t, 4)
	writer.fill(t, t.Context(), n, counter)
	got.await(t, counter, n)
	require.Eventually(t, func() bool { return len(writer.open(t, t.Context())) == 0 }, time.Minute, 10*time.Millisecond)
	byNode, sum := got.of(counter)
	require.Equal(t, n, sum)
	require.Len(t, byNode, 2)
	require.Positive(t, byNode["old"])
}

// TestRoundTripsOfDelivery delivers a backlog whose ids alternate between two subscribers.
func TestRoundTripsOfDelivery(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const n = 3000
	address, got := postgrestest.Database(t), new(deliveryCounts)
	writer := openShared(t, databaseParams(t, "order", address))
	writer.fill(t, t.Context(), n, counter, mailer)
	link := postgrestest.StartLink(t, address, 0)
	ports := openShared(t, databaseParams(t, "order", link.Address)).Ports()
	before := link.RoundTrips()
	startOutbox(t, ports, countingPublisher{got, "a"}, contract.Subscriber{Name: counter})
	got.await(t, counter, n)
	require.Eventually(t, func() bool { return len(writer.open(t, t.Context())) == n }, time.Minute, 10*time.Millisecond)
	trips := link.RoundTrips() - before
	t.Logf("%d round trips for %d events", trips, n)
	require.Less(t, trips, n/20)
}

package eventlog_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/eventstest"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/runtime/wake"
)

var wasCreated = contract.Topic[counted]{Name: created, Schema: 1, Key: func(c counted) string { return c.Key }}

// loneReplica is a node of the module order that has joined no other node, so it reaches only the subscribers in its own process.
type loneReplica struct {
	module
	out         *delivery.Outbox
	local       *bus.Local
	subscribers []contract.Subscriber
	logged      *storagetest.LogBuffer
}

func startLoneReplica(t *testing.T, p moduledb.Params, boot string, subscribers []contract.Subscriber) loneReplica {
	t.Helper()
	log, logged := storagetest.BufferLogger()
	r := loneReplica{module: openShared(t, p), local: bus.NewLocal(), subscribers: subscribers, logged: logged}
	metrics, err := delivery.NewMetrics(prometheus.NewRegistry())
	require.NoError(t, err)
	r.out, err = delivery.NewOutbox(delivery.OutboxParams{
		Module: "order", Boot: boot, Topics: []contract.AnyTopic{wasCreated, wasCounted}, Subscribers: subscribers, Ports: r.Ports(),
		Publisher: listeningPublisher{bus.NewDirect(r.local, eventstest.NoCluster{})}, Metrics: metrics, Settings: model.DefaultSettings(), Free: r.db.Free,
		Log: log,
	})
	require.NoError(t, err)
	require.NoError(t, r.out.Start(t.Context()))
	t.Cleanup(r.out.Stop)
	return r
}

// listeningPublisher says that each subscriber has always listened to the topic created, and runs no job.
type listeningPublisher struct{ *bus.Direct }

func (listeningPublisher) Since(context.Context, string) (map[string]time.Time, error) {
	return map[string]time.Time{created: time.Unix(1, 0)}, nil
}

func (listeningPublisher) Query(context.Context, string, model.ReconcileRequest) (model.ReconcileResponse, error) {
	return model.ReconcileResponse{}, nil
}

// runSubscribers runs the replica's subscribers in its process. Each accepts the events of its topics, unless refuse returns a verdict.
func (r loneReplica) runSubscribers(t *testing.T, refuse func(*message.Message) (verdict, reason string)) {
	t.Helper()
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for _, s := range r.subscribers {
		messages, err := r.local.Subscribe(t.Context(), s.Name)
		require.NoError(t, err)
		running.Go(func() {
			for m := range messages {
				verdict, reason := refuse(m)
				if !slices.ContainsFunc(s.Topics, func(topic contract.AnyTopic) bool { return topic.Info().Name == m.Metadata["type"] }) {
					verdict, reason = "upgrade", "unknown topic"
				}
				if verdict == "" {
					m.Ack()
					continue
				}
				m.Metadata["holon-verdict"], m.Metadata["holon-reason"] = verdict, reason
				m.Nack()
			}
		})
	}
}

func acceptAll(*message.Message) (verdict, reason string) { return "", "" }

// holdLeaseWithoutEndMark keeps a lease with a name that no running relay has, and delivers nothing.
func holdLeaseWithoutEndMark(t *testing.T, p moduledb.Params, subscribers []contract.Subscriber) {
	t.Helper()
	name := "old"
	for _, s := range subscribers {
		if !s.HasJobs {
			name += "," + s.Name
		}
	}
	m := openShared(t, p)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		wake.Every(t.Context(), 200*time.Millisecond, func(ctx context.Context) { _, _ = m.Heartbeat(ctx, name, 3*time.Second) })
	})
}

// handlersAndJobs returns n subscribers, of which every second has jobs.
func handlersAndJobs(n int, suffix string, topics ...contract.AnyTopic) (subscribers []contract.Subscriber, names []string) {
	for i := range n {
		names = append(names, fmt.Sprint("invite.of_", i, suffix))
		subscribers = append(subscribers, contract.Subscriber{Name: names[i], Topics: topics, HasJobs: i%2 == 1})
	}
	return subscribers, names
}

func (m module) awaitAllDelivered(t *testing.T, within time.Duration) {
	t.Helper()
	waiting := make(map[string]int)
	defer func() { require.Empty(t, waiting, "waiting events by subscriber") }()
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	for first := true; (first || len(waiting) > 0) && wake.Sleep(ctx, 50*time.Millisecond) == nil; first = false {
		clear(waiting)
		for _, d := range m.open(t, t.Context()) {
			waiting[d.Subscriber]++
		}
	}
}

// TestEventsFlowBesideAnUnequalReplica has one replica that can deliver to the subscribers, and one that cannot.
func TestEventsFlowBesideAnUnequalReplica(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	type starter func(t *testing.T, p moduledb.Params, subscribers []contract.Subscriber)
	var notJoined starter = func(t *testing.T, p moduledb.Params, subscribers []contract.Subscriber) {
		openShared(t, p).awaitHeartbeats(t, 1) // the first replica's lease then says that it reaches the subscribers
		r := startLoneReplica(t, p, "old", subscribers)
		t.Cleanup(func() {
			require.NotContains(t, r.logged.String(), "subscriber="+subscribers[0].Name, "the replica neither tries the subscriber nor warns of it")
		})
	}
	var olderProgram starter = func(t *testing.T, p moduledb.Params, _ []contract.Subscriber) { startLoneReplica(t, p, "old", nil) }
	for _, row := range []struct {
		name       string
		events     int
		suffix     string
		isVariant  bool
		startOther starter
	}{
		{name: "not joined", events: 100, startOther: notJoined},
		{name: "older program", events: 40, startOther: olderProgram},
		{name: "older program without a topic", events: 40, startOther: func(t *testing.T, p moduledb.Params, subscribers []contract.Subscriber) {
			older, _ := handlersAndJobs(len(subscribers), "", wasCounted)
			startLoneReplica(t, p, "old", older).runSubscribers(t, acceptAll)
		}},
		{name: "older flow", events: 40, startOther: func(t *testing.T, p moduledb.Params, subscribers []contract.Subscriber) {
			startLoneReplica(t, p, "old", subscribers).runSubscribers(t, func(*message.Message) (verdict, reason string) {
				return "upgrade", "the run needs version 2"
			})
		}},
		{name: "lease without an end mark", events: 100, startOther: holdLeaseWithoutEndMark},
		{name: "not joined with long names", events: 100, suffix: strings.Repeat("x", 900), isVariant: true, startOther: notJoined},
		{name: "older program with long names", events: 40, suffix: strings.Repeat("x", 900), isVariant: true, startOther: olderProgram},
	} {
		t.Run(row.name, func(t *testing.T) {
			if row.isVariant {
				testenv.Deep(t)
			}
			t.Parallel()
			p := postgresParams(t, "order")
			subscribers, names := handlersAndJobs(8, row.suffix, wasCreated, wasCounted)
			able := startLoneReplica(t, p, "new", subscribers)
			able.runSubscribers(t, acceptAll)
			row.startOther(t, p, subscribers)
			able.awaitHeartbeats(t, 2)
			able.fill(t, t.Context(), row.events, names...)
			able.awaitAllDelivered(t, 40*time.Second)
		})
	}
}

// TestNewSubscriberGetsEventsOfAnOlderReplica has only the older replica publish, which creates no deliveries. The events must arrive
// sooner than by the check that runs once a minute.
func TestNewSubscriberGetsEventsOfAnOlderReplica(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := postgresParams(t, "order")
	subscribers, _ := handlersAndJobs(4, "", wasCreated)
	arrived := make(chan struct{}, 100)
	newer := startLoneReplica(t, p, "new", subscribers)
	newer.runSubscribers(t, func(m *message.Message) (verdict, reason string) {
		wake.Notify(arrived)
		return acceptAll(m)
	})
	startLoneReplica(t, p, "old", nil)
	newer.awaitHeartbeats(t, 2)
	for round := 1; round <= 2; round++ { // the first check after a start comes early in any case
		newer.fill(t, t.Context(), 1)
		require.Eventually(t, func() bool { return len(arrived) >= round*len(subscribers) }, 40*time.Second, 50*time.Millisecond)
	}
}

// awaitReasons waits until the replica lists these reasons for a subscriber's unfinished deliveries, oldest event first.
func (r loneReplica) awaitReasons(t *testing.T, subscriber string, want ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var got []string
	for !slices.Equal(want, got) && wake.Sleep(ctx, 50*time.Millisecond) == nil {
		entries, err := delivery.NewAdmin([]*delivery.Outbox{r.out}, r.subscribers).List(t.Context(), model.Filter{})
		require.NoError(t, err)
		got = nil
		for _, e := range slices.Backward(entries) {
			if e.Subscriber == subscriber && e.State != model.Delivered {
				got = append(got, e.Reason)
			}
		}
	}
	require.Equal(t, want, got)
}

// TestEachReplicaSaysWhyEventsWait asks a node that has the subscribers. On PostgreSQL it also asks an older replica that has none.
func TestEachReplicaSaysWhyEventsWait(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	t.Run("SQLite", func(t *testing.T) {
		t.Parallel()
		checkReasons(t, sqliteParams("order"), "paused: this node is draining and delivers no events (holon undrain)")
	})
	t.Run("PostgreSQL", func(t *testing.T) {
		t.Parallel()
		p := postgresParams(t, "order")
		checkReasons(t, p, "all nodes of order are draining (holon undrain)", startLoneReplica(t, p, "old", nil))
	})
}

func checkReasons(t *testing.T, p moduledb.Params, whileDraining string, others ...loneReplica) {
	const absent, full, failing, removed = "invite.absent", "invite.full", "invite.failing", "invite.removed"
	topics := []contract.AnyTopic{wasCounted} // no subscriber catches up on this topic, so each has only the deliveries that it gets here
	running := []contract.Subscriber{{Name: full, Topics: topics}, {Name: failing, Topics: topics, Retry: []time.Duration{time.Hour}}}
	newer := startLoneReplica(t, p, "new", append(running, contract.Subscriber{Name: absent, Topics: topics}))
	newer.subscribers = running
	newer.runSubscribers(t, func(m *message.Message) (verdict, reason string) {
		if m.Metadata["subject"] == "order-0" {
			return "refused", "bad address"
		}
		return "later", "the disk is full"
	})
	all := append([]loneReplica{newer}, others...)
	expect := func(subscriber string, want ...string) {
		t.Helper()
		for _, r := range all {
			r.awaitReasons(t, subscriber, want...)
		}
	}

	newer.publish(t, t.Context(), order(wasCounted.Name, 0), absent, removed, failing)
	newer.publish(t, t.Context(), order(wasCounted.Name, 0), failing)
	for key := 1; key <= 3; key++ {
		newer.publish(t, t.Context(), order(wasCounted.Name, key), full)
	}
	expect(absent, "no node of order reaches a node with invite.absent: start one, or check that it has joined (holon members)")
	expect(removed, "no running node of order knows invite.removed: deploy a release or settings that have it, or drop its events")
	expect(failing, "bad address", "behind event "+newer.open(t, t.Context())[0].EventID+" of its key")
	expect(full, slices.Repeat([]string{"paused: the disk is full"}, 3)...)

	for _, r := range all {
		r.out.SetDraining(true)
	}
	expect(full, slices.Repeat([]string{whileDraining}, 3)...)
}

// TestPauseEndsWithTheStartOfAJob has a job that runs for long, after its subscriber was unavailable.
func TestPauseEndsWithTheStartOfAJob(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	subscribers, names := handlersAndJobs(2, "", wasCreated)
	r := startLoneReplica(t, postgresParams(t, "order"), "new", subscribers)
	var isBack atomic.Bool
	r.runSubscribers(t, func(*message.Message) (verdict, reason string) {
		if isBack.Load() {
			return "working", ""
		}
		return "later", "the disk is full"
	})
	r.fill(t, t.Context(), 1, names[1])
	hasPause := func() bool { return strings.HasPrefix(r.open(t, t.Context())[0].Reason, "paused: ") }
	require.Eventually(t, hasPause, time.Minute, 50*time.Millisecond)
	isBack.Store(true)
	require.Eventually(t, func() bool { return !hasPause() }, time.Minute, 50*time.Millisecond)
	require.Zero(t, r.open(t, t.Context())[0].Attempts)
}

func TestListSaysThatTheStandbyIsDown(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	pair := postgrestest.StartPair(t)
	r := startLoneReplica(t, databaseParams(t, "order", pair.Database), "new", []contract.Subscriber{{Name: counter, Topics: []contract.AnyTopic{wasCreated}}})
	r.fill(t, t.Context(), 1, counter)
	require.NoError(t, pair.Standby.Kill())
	r.awaitReasons(t, counter, "this node cannot write to the event log: the database does not respond, as when its synchronous standby is down")
	require.NoError(t, pair.Standby.Run())
}

package eventlog_test

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// startReplica starts one node of a subscriber on PostgreSQL, and returns its bus.
func startReplica(t *testing.T, p moduledb.Params, s contract.Subscriber, h delivery.Handler) *bus.Local {
	t.Helper()
	p.Dir = t.TempDir()
	m, local := moduleWith(t, p), bus.NewLocal()
	require.NoError(t, m.db.Open(t.Context()))
	t.Cleanup(func() { require.NoError(t, m.db.Close(context.WithoutCancel(t.Context()))) })
	metrics, err := delivery.NewMetrics(prometheus.NewRegistry())
	require.NoError(t, err)
	settings := model.DefaultSettings()
	settings.Timeout = time.Second
	in, err := delivery.NewConsumer(delivery.ConsumerParams{
		Module: s.Module(), Declared: []contract.Subscriber{s}, Subscriptions: []delivery.Subscription{delivery.Subscribe(s, h)},
		Ports: m.Ports(), Source: local, Settings: settings, Log: slog.New(slog.DiscardHandler), Metrics: metrics,
	})
	require.NoError(t, err)
	require.NoError(t, in.Start(t.Context()))
	t.Cleanup(in.Stop)
	return local
}

// TestJobRunsOnOneNode delivers an event to a second node while the first runs its job, as happens when a node joins.
func TestJobRunsOnOneNode(t *testing.T) {
	testenv.Concurrent(t)
	t.Parallel()
	s := contract.Subscriber{Name: counter, Topics: []contract.AnyTopic{wasCounted}, Timeout: time.Hour}
	var runs, effects, answers atomic.Int64
	finish := make(chan struct{})
	handler := delivery.OnPrepared(wasCounted, func(ctx context.Context, _ counted) error {
		runs.Add(1)
		select {
		case <-finish:
		case <-ctx.Done():
		}
		return ctx.Err()
	}, func(context.Context, counted) error { effects.Add(1); return nil })
	p := postgresParams(t, "stats")
	first, second := startReplica(t, p, s, handler), startReplica(t, p, s, handler)
	r := startRelay(t, postgresParams(t, "order"), publisherFunc(func(messages ...*message.Message) error {
		defer answers.Add(1)
		if runs.Load() > 0 {
			return second.Publish(counter, messages...)
		}
		ctx, cancel := context.WithTimeout(messages[0].Context(), time.Second)
		defer cancel()
		messages[0].SetContext(ctx)
		return first.Publish(counter, messages...)
	}))
	require.NoError(t, r.exec(t.Context(), counters))
	require.NoError(t, r.count(t.Context(), "a", 0))
	require.Eventually(t, func() bool { return runs.Load() > 1 || runs.Load() == 1 && answers.Load() >= 3 }, time.Minute, 10*time.Millisecond)
	close(finish)
	require.Eventually(t, func() bool { return len(r.open(t, t.Context())) == 0 }, 30*time.Second, 10*time.Millisecond)
	require.Empty(t, r.list(t, t.Context(), model.Filter{State: model.Parked}))
	require.Equal(t, []int64{1, 1}, []int64{runs.Load(), effects.Load()})
}

// TestClaimExpires checks that another holder can claim a job only after the first claim has expired.
func TestClaimExpires(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	m := startRelay(t, postgresParams(t, "order"), newSubscriberSide())
	claim := func(holder string, during time.Duration) bool {
		c := &model.Claim{Receipt: model.Receipt{Subscriber: counter, Event: "e"}, Lease: during, Delete: during == 0}
		require.NoError(t, m.Ports().Jobs.WriteClaims(t.Context(), holder, []*model.Claim{c}))
		return c.Result.Held
	}
	require.True(t, claim("a", time.Hour))
	require.False(t, claim("b", time.Hour))
	claim("b", 0)
	require.False(t, claim("b", time.Hour), "only its holder gives a claim back")
	require.True(t, claim("a", time.Microsecond))
	require.True(t, claim("b", time.Hour))
	require.False(t, claim("a", time.Hour))
	claim("b", 0)
	require.Zero(t, m.module.count(t, t.Context(), "SELECT count(*) FROM holon_claims"))
}

// TestStuckHandlerOnPostgres checks that a stuck handler occupies one connection, and blocks no other event.
func TestStuckHandlerOnPostgres(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	stuck, release := make(chan struct{}, 10), make(chan struct{})
	defer close(release)
	var handled atomic.Int64
	local := startReplica(t, postgresParams(t, "stats"), contract.Subscriber{Name: counter, Topics: []contract.AnyTopic{wasCounted}},
		delivery.On(wasCounted, func(_ context.Context, c counted) error {
			if c.Key == "bad" {
				stuck <- struct{}{}
				<-release
				return errModule
			}
			handled.Add(1)
			return nil
		}))
	r := startRelay(t, postgresParams(t, "order"), local)
	require.NoError(t, r.exec(t.Context(), counters))
	require.NoError(t, r.count(t.Context(), "bad", 0))
	<-stuck
	require.NoError(t, r.count(t.Context(), "good", 0))
	require.Eventually(t, func() bool { return handled.Load() == 1 }, time.Minute, 10*time.Millisecond)
}

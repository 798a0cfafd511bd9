package eventlog_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// relayReads returns each way in which a relay reads the deliveries of the first order to the counter.
func relayReads(ctx context.Context, m module) map[string]func() ([]model.Delivery, error) {
	key := order(created, 1).Key
	shards := []int64{model.ShardOf(key)}
	return map[string]func() ([]model.Delivery, error){
		"Poll": func() ([]model.Delivery, error) {
			open, _, err := m.Poll(ctx, model.Poll{Subscriber: counter, Shards: shards, Limit: 10})
			return open, err
		},
		"Next": func() ([]model.Delivery, error) {
			page, err := m.Next(ctx, counter, []string{key})
			return page.Open, err
		},
	}
}

func requireRelayReads(t *testing.T, m module, want int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for name, read := range relayReads(ctx, m) {
		open, err := read()
		require.NoError(t, err, name)
		require.Len(t, open, want, name)
	}
}

// TestUnconfirmedEventIsNotHandedOver leaves an event on the primary that the synchronous standby lacks.
func TestUnconfirmedEventIsNotHandedOver(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	pair := postgrestest.StartPair(t, "synchronous_commit=off") // holon's sessions must wait all the same
	m := openShared(t, databaseParams(t, "order", pair.Database))
	publishUnconfirmed := func() (stopCancelling func()) {
		t.Helper()
		require.NoError(t, pair.Standby.Kill())
		stop := pair.CancelWaits(t)
		err := m.write(t.Context(), func(ctx context.Context) error {
			return m.Append(ctx, order(created, 1), []string{counter}, func([]model.Delivery) { t.Error("watchers get an unconfirmed event") })
		})
		require.Error(t, err)
		require.Equal(t, "outcome_unknown", status.From(err).Reason)
		return stop
	}

	stop := publishUnconfirmed()
	require.Len(t, m.open(t, t.Context()), 1, "the primary shows the commit")
	for name, read := range relayReads(t.Context(), m) {
		if open, err := read(); err == nil || len(open) > 0 {
			t.Errorf("%s hands over %d deliveries that the standby lacks, with the error %v", name, len(open), err)
		}
	}
	stop()
	require.NoError(t, pair.Standby.Run())
	requireRelayReads(t, m, 1)

	publishUnconfirmed()
	epoch, err := m.Epoch(t.Context())
	require.NoError(t, err)
	pair.FailOver(t)
	requireRelayReads(t, m, 1)
	require.ErrorContains(t, m.Confirm(t.Context(), epoch), "failed over", "a commit on another server proves nothing")
}

// TestPollsWaitOnlyForAConfiguredStandby adds a synchronous standby, which never connects, to a running server.
func TestPollsWaitOnlyForAConfiguredStandby(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	pair := postgrestest.Pair{Primary: postgrestest.Start(t)}
	address := pair.Primary.Database(t)
	p := databaseParams(t, "order", address)
	p.Server.Writers = 1
	m := openShared(t, p)
	m.publish(t, t.Context(), order(created, 1), counter)
	require.NoError(t, m.write(t.Context(), func(context.Context) error {
		requireRelayReads(t, m, 1) // they need no write, which would wait for this one
		return nil
	}))

	pair.CancelWaits(t)
	connect(t, address).exec(`ALTER SYSTEM SET synchronous_standby_names = 'absent'`, `SELECT pg_reload_conf()`)
	for name, read := range relayReads(t.Context(), m) {
		require.Eventually(t, func() bool { _, err := read(); return err != nil }, time.Minute, 10*time.Millisecond, name)
	}
}

// beforeCorrection is a publisher that calls a function whenever the subscriber is told to forget keys.
type beforeCorrection struct {
	model.Publisher
	call func()
}

func (p beforeCorrection) Query(ctx context.Context, subscriber string, req model.ReconcileRequest) (model.ReconcileResponse, error) {
	if len(req.Forget) > 0 {
		p.call()
	}
	return p.Publisher.Query(ctx, subscriber, req)
}

// TestCorrectionHasNoUnconfirmedChange changes a key without the standby, just before its state is read to correct a subscriber.
func TestCorrectionHasNoUnconfirmedChange(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	pair := postgrestest.StartPair(t)
	p := databaseParams(t, "order", pair.Database)
	p.Dir = t.TempDir()
	f := openModules(t, moduleWith(t, p), newModule(t, "billing", t.TempDir()))
	f.startConsumer(t)
	f.startOutbox(t, f.publisher())
	defer f.close(t)
	f.change(t, 1, "a")
	f.box.Stop()
	require.NoError(t, f.order.exec(t.Context(), `DELETE FROM events`)) // as after a restore

	correcting, proceed := make(chan struct{}), make(chan struct{})
	f.startOutbox(t, beforeCorrection{f.publisher(), sync.OnceFunc(func() {
		close(correcting)
		select {
		case <-proceed:
		case <-time.After(time.Minute): // the test has failed
		}
	})})
	<-correcting
	require.NoError(t, pair.Standby.Kill())
	pair.CancelWaits(t)
	require.Error(t, f.order.upsertPart(t.Context(), part{"a", 2}))
	close(proceed)
	require.Eventually(t, func() bool {
		backlog, err := delivery.NewAdmin([]*delivery.Outbox{f.box}, nil).Backlog(t.Context())
		return err == nil && backlog[0].Comparison == nil
	}, time.Minute, 5*time.Millisecond)
	require.NotEqual(t, int64(2), f.billing.parts(t)["a"])

	pair.FailOver(t)
	require.Eventually(t, func() bool { return f.billing.parts(t)["a"] == 1 }, time.Minute, 5*time.Millisecond)
}

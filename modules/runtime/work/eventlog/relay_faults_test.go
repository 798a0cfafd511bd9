package eventlog_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// observedLog passes the result of each poll to the test, and saves no outcomes while failSave is set.
type observedLog struct {
	module
	polled   func([]model.Delivery)
	failSave *atomic.Bool
}

func (w observedLog) ports() *model.Ports {
	p := w.Ports()
	p.Log = w
	p.Poller = w
	return p
}

func (w observedLog) Poll(ctx context.Context, p model.Poll) ([]model.Delivery, model.Revision, error) {
	open, revision, err := w.module.Poll(ctx, p)
	w.polled(open)
	return open, revision, err
}

func (w observedLog) SaveOutcomes(ctx context.Context, outcomes []model.Outcome) error {
	if w.failSave != nil && w.failSave.Load() {
		return errModule
	}
	return w.module.SaveOutcomes(ctx, outcomes)
}

// TestSlowPolls makes each poll find a delivery and take longer than the poll interval. The relay must still deliver between polls.
func TestSlowPolls(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address, got := postgrestest.Database(t), new(deliveryCounts)
	m, db := openShared(t, databaseParams(t, "order", address)), connect(t, address)
	const polls = 40
	n, delivered := 0, make(chan int, 1)
	startOutbox(t, observedLog{module: m, polled: func([]model.Delivery) {
		if n++; n < polls {
			db.publish(fmt.Sprint("e-", n, "-"), 1, fmt.Sprintf("'key-%d'", n))
			db.exec("SELECT pg_sleep(0.025)")
		} else if n == polls {
			_, sum := got.of(counter)
			delivered <- sum
		}
	}}.ports(), countingPublisher{got, "a"}, contract.Subscriber{Name: counter})
	require.Greater(t, <-delivered, polls/2)
}

// TestAdmissionOnANodeThatDoesNotDeliver checks that admission depends on the log's backlog, not on how much the node has published.
func TestAdmissionOnANodeThatDoesNotDeliver(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	m := openShared(t, postgresParams(t, "order"))
	metrics, err := delivery.NewMetrics(prometheus.NewRegistry())
	require.NoError(t, err)
	settings := model.DefaultSettings()
	settings.MaxBacklog = 2
	out, err := delivery.NewOutbox(delivery.OutboxParams{
		Module: "order", Topics: []contract.AnyTopic{wasCounted}, Ports: m.Ports(), Metrics: metrics, Settings: settings,
		Log: slog.New(slog.DiscardHandler), Subscribers: []contract.Subscriber{{Name: counter, Topics: []contract.AnyTopic{wasCounted}}},
		Free: func() (int64, error) { return 1 << 40, nil },
	})
	require.NoError(t, err)
	for range 2 * settings.MaxBacklog {
		require.NoError(t, m.write(t.Context(), func(ctx context.Context) error { return out.Publish(ctx, wasCounted.Fact(counted{"k"})) }))
		require.NoError(t, m.exec(t.Context(), "DELETE FROM deliveries"), "as the node does that delivers")
	}
}

// TestOrderAfterPostgresIsRestored changes the epoch between an event's effect and the saving of its outcome. The event must be
// delivered again before the next event of its key.
func TestOrderAfterPostgresIsRestored(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	m, db := openShared(t, databaseParams(t, "order", address)), connect(t, address)
	var noMarks atomic.Bool
	noMarks.Store(true)
	var mu sync.Mutex
	var came string
	seen := func() string { mu.Lock(); defer mu.Unlock(); return came }
	bothFound := func(open []model.Delivery) {
		if slices.ContainsFunc(open, func(d model.Delivery) bool { return strings.HasPrefix(d.EventID, "1-") }) && len(open) == 2 {
			noMarks.Store(false)
		}
	}
	startOutbox(t, observedLog{m, bothFound, &noMarks}.ports(), publisherFunc(func(messages ...*message.Message) error {
		mu.Lock()
		defer mu.Unlock()
		for _, m := range messages {
			came += m.UUID[:1]
		}
		return nil
	}), contract.Subscriber{Name: counter})
	db.publish("1-", 1, "'k'")
	require.Eventually(t, func() bool { return seen() == "1" }, time.Minute, 5*time.Millisecond)
	db.exec("BEGIN")
	db.exec(`REINDEX INDEX "order".events_pkey`) // a new epoch, in which the effect of 1 may be lost
	db.publish("2-", 1, "'k'")
	db.exec("COMMIT")
	require.Eventually(t, func() bool { return len(m.open(t, t.Context())) == 0 }, time.Minute, 5*time.Millisecond)
	require.Equal(t, "112", seen())
}

package delivery_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/eventstest"
)

// bought is an event of the size of an order with one item.
type bought struct {
	ID      string    `json:"id"`
	UserID  string    `json:"user_id"`
	Status  string    `json:"status"`
	Items   []string  `json:"items"`
	Total   int64     `json:"total"`
	At      time.Time `json:"at"`
	Version int64     `json:"version"`
}

var boughtTopic = contract.Topic[bought]{Name: "shop.bought", Schema: 1,
	Key: func(b bought) string { return b.ID }, Version: func(b bought) int64 { return b.Version }}

// BenchmarkEvents has 64 callers write to one module's synced database. It measures an empty transaction, one that publishes an event
// without subscribers, and one whose event is delivered to another module's database. It reports the total CPU time per write, and for
// delivered events the time from Publish to the committed effect.
//
// docs/performance.md has the rate and the 99th percentile.
func BenchmarkEvents(b *testing.B) {
	b.Run("write", func(b *testing.B) { benchEvents(b, false, nil) })
	b.Run("announce", func(b *testing.B) { benchEvents(b, true, nil) })
	b.Run("deliver", func(b *testing.B) {
		benchEvents(b, true, []contract.Subscriber{{Name: "till.ledger", Topics: []contract.AnyTopic{boughtTopic}}})
	})
}

func benchEvents(b *testing.B, announce bool, subscribers []contract.Subscriber) {
	dir := b.TempDir()
	shop, till := openModule(b, dir, "shop"), openModule(b, dir, "till")
	local, log := bus.NewLocal(), slog.New(slog.DiscardHandler)
	metrics, err := delivery.NewMetrics(prometheus.NewRegistry())
	require.NoError(b, err)
	settings := model.DefaultSettings()
	o, err := delivery.NewOutbox(delivery.OutboxParams{Module: "shop", Topics: []contract.AnyTopic{boughtTopic},
		Subscribers: subscribers, Ports: shop.Ports(), Publisher: eventstest.OneInstance{Local: local}, Settings: settings,
		Free: func() (int64, error) { return 1 << 40, nil }, Log: log, Metrics: metrics})
	require.NoError(b, err)
	var mu sync.Mutex
	lags := make([]time.Duration, 0, b.N)
	var handled atomic.Int64
	all := make(chan struct{})
	if len(subscribers) > 0 {
		ports := till.Ports()
		ports.Inbox = commitCounter{till, func() {
			if handled.Add(1) == int64(b.N) {
				close(all)
			}
		}}
		in, err := delivery.NewConsumer(delivery.ConsumerParams{Module: "till", Declared: subscribers, Ports: ports,
			Source: local, Settings: settings, Log: log, Metrics: metrics,
			Subscriptions: []delivery.Subscription{delivery.Subscribe(subscribers[0],
				delivery.On(boughtTopic, func(_ context.Context, e bought) error {
					mu.Lock()
					defer mu.Unlock()
					lags = append(lags, time.Since(e.At))
					return nil
				}))}})
		require.NoError(b, err)
		require.NoError(b, in.Start(b.Context()))
		defer in.Stop()
	}
	require.NoError(b, o.Start(b.Context()))
	defer o.Stop()

	asUser := contract.WithPrincipal(b.Context(), contract.Principal{Subject: "01a206c4-8c3d-7c81-9ad9-f950c66cf283"})
	var next atomic.Int64
	before := cpuTime(b)
	b.ResetTimer()
	var callers sync.WaitGroup
	for range 64 {
		callers.Go(func() {
			for n := next.Add(1); n <= int64(b.N); n = next.Add(1) {
				e := bought{ID: fmt.Sprintf("01a206c4-8c9c-70b2-9f2f-%012d", n), UserID: "01a206c4-8c3d-7c81-9ad9-f950c66cf283",
					Status: "created", Items: []string{"book-1"}, Total: 4997, At: time.Now(), Version: 1}
				if err := shop.Update(asUser, func(ctx context.Context) error {
					if !announce {
						return nil
					}
					return o.Publish(ctx, boughtTopic.Fact(e))
				}); err != nil {
					b.Error(err)
				}
			}
		})
	}
	callers.Wait()
	if len(subscribers) > 0 {
		<-all
	}
	b.StopTimer()
	b.ReportMetric(float64((cpuTime(b)-before).Nanoseconds())/1e3/float64(b.N), "cpu-µs/op")
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "events/s")
	if len(lags) > 0 {
		slices.Sort(lags)
		b.ReportMetric(lags[len(lags)/2].Seconds()*1e3, "p50-ms")
		b.ReportMetric(lags[len(lags)*99/100].Seconds()*1e3, "p99-ms")
	}
}

// commitCounter counts committed effects.
type commitCounter struct {
	model.InboxPort
	committed func()
}

func (i commitCounter) HandleOne(ctx context.Context, r model.Receipt, fn func(context.Context) error) (bool, error) {
	ran, err := i.InboxPort.HandleOne(ctx, r, fn)
	if err == nil {
		i.committed()
	}
	return ran, err
}

func (i commitCounter) HandleBatch(ctx context.Context, effects []*model.Effect) error {
	err := i.InboxPort.HandleBatch(ctx, effects)
	if err == nil {
		for range effects {
			i.committed()
		}
	}
	return err
}

// cpuTime returns the CPU time that this process has used.
func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

package delivery_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/eventstest"
	"holon/transport/runtime/wake"
)

// BenchmarkJobBesideAnotherTenant measures the time from publishing one tenant's job to its start, while another tenant has a backlog.
// The first job follows the backlog at once, and the others come 100 ms apart. Use -benchtime=20x.
func BenchmarkJobBesideAnotherTenant(b *testing.B) {
	waiting := func(ctx context.Context) error { return wake.Sleep(ctx, 5*time.Second) }
	unavailable := func(context.Context) error { return errProviderDown }
	failing := func(context.Context) error { return errors.New("refused") }
	for _, engine := range []string{"sqlite", "postgres"} {
		b.Run(engine+"/50000-waiting", func(b *testing.B) { benchJobBeside(b, engine, 50_000, waiting) })
		b.Run(engine+"/50000-unavailable", func(b *testing.B) { benchJobBeside(b, engine, 50_000, unavailable) })
		b.Run(engine+"/50000-failing", func(b *testing.B) { benchJobBeside(b, engine, 50_000, failing) })
		b.Run(engine+"/200000-unavailable", func(b *testing.B) { benchJobBeside(b, engine, 200_000, unavailable) })
	}
}

func benchJobBeside(b *testing.B, engine string, backlog int, trouble func(context.Context) error) {
	started := make(chan time.Time, 1)
	publish := startTenantJobs(b, engine, func(ctx context.Context, _ sale) error {
		if tenantOf(ctx) == "a" {
			return trouble(ctx)
		}
		started <- time.Now()
		return nil
	})
	for sales := range slices.Chunk(salesOf(backlog, 1), 5000) {
		publish("a", sales...)
	}
	var delays []time.Duration
	for b.Loop() {
		began := time.Now()
		publish("b", sale{Key: fmt.Sprint(len(delays))})
		delays = append(delays, (<-started).Sub(began))
		<-time.After(100 * time.Millisecond)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(delays[0].Seconds()*1e3, "first-ms")
	slices.Sort(delays)
	b.ReportMetric(delays[len(delays)/2].Seconds()*1e3, "p50-ms")
	b.ReportMetric(delays[len(delays)-1].Seconds()*1e3, "max-ms")
}

// startTenantJobs starts a module with tenants and default settings, whose events are its own jobs.
func startTenantJobs(b *testing.B, engine string, job func(context.Context, sale) error) (publish func(tenant string, sales ...sale)) {
	shop := openModule(b, b.TempDir(), "shop")
	if engine == "postgres" {
		shop = openOnServer(b, "shop")
	}
	local, log := bus.NewLocal(), slog.New(slog.DiscardHandler)
	metrics, err := delivery.NewMetrics(prometheus.NewRegistry())
	require.NoError(b, err)
	s := contract.Subscriber{Name: "shop.jobs", Topics: []contract.AnyTopic{sold}, HasJobs: true}
	in, err := delivery.NewConsumer(delivery.ConsumerParams{
		Module: "shop", Declared: []contract.Subscriber{s}, Ports: shop.Ports(), Source: local, Settings: model.DefaultSettings(), Log: log,
		Metrics: metrics, Subscriptions: []delivery.Subscription{delivery.Subscribe(s, delivery.OnPrepared(sold, job, nil))},
	})
	require.NoError(b, err)
	o, err := delivery.NewOutbox(delivery.OutboxParams{
		Module: "shop", Topics: s.Topics, Subscribers: []contract.Subscriber{s}, Ports: shop.Ports(), Tenant: "tenant", Log: log, Metrics: metrics,
		Publisher: eventstest.OneInstance{Local: local}, Settings: model.DefaultSettings(), Free: func() (int64, error) { return 1 << 40, nil },
	})
	require.NoError(b, err)
	require.NoError(b, in.Start(b.Context()))
	b.Cleanup(in.Stop)
	require.NoError(b, o.Start(b.Context()))
	b.Cleanup(o.Stop)
	return func(id string, sales ...sale) {
		require.NoError(b, shop.Update(as(b, id), func(ctx context.Context) (err error) {
			for _, s := range sales {
				err = errors.Join(err, o.Publish(ctx, sold.Fact(s)))
			}
			return err
		}))
	}
}

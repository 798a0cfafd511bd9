package outlets_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// BenchmarkBesideADeadOutlet measures a module and its other subscriber while an outlet has no backlog, and while it has a large one.
func BenchmarkBesideADeadOutlet(b *testing.B) {
	const backlog, step = 300_000, 1000
	for name, place := range map[string]func(testing.TB) *shopFixture{"files": onSQLite, "server": onPostgres} {
		s := place(b)
		s.broker.failWith(errBrokerDown)
		measure := func(when string) {
			b.Run(name+"/"+when, func(b *testing.B) {
				for b.Loop() {
					s.measure(b)
				}
			})
		}
		measure("empty")
		n := s.start(b)
		for first := int64(1); first <= backlog; first += step {
			require.NoError(b, n.publish(sales(first, first+step-1)...))
		}
		n.awaitDelivered(books.Name)
		n.stop()
		measure("backlog")
	}
}

// measure starts a node, and publishes events one at a time for eight seconds.
func (s *shopFixture) measure(b *testing.B) {
	const during = 8 * time.Second // long enough for the backlog to be counted twice
	booked := s.booked.Load()
	n := s.start(b)
	defer n.stop()
	began := time.Now()
	n.sell("a", 0, 0)
	await(b, func() bool { return s.booked.Load() > booked })
	b.ReportMetric(float64(time.Since(began).Milliseconds()), "ms-to-first")
	var writes, behind int64
	var slowest time.Duration
	for began = time.Now(); time.Since(began) < during; {
		writes++
		one := time.Now()
		require.NoError(b, n.publish(sales(writes, writes)...))
		slowest, behind = max(slowest, time.Since(one)), max(behind, booked+1+writes-s.booked.Load())
	}
	n.awaitDelivered(books.Name)
	b.ReportMetric(float64(writes)/during.Seconds(), "writes/s")
	b.ReportMetric(float64(slowest.Milliseconds()), "ms-slowest-write")
	b.ReportMetric(float64(behind), "most-behind")
}

package eventlog_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/delivery/model"
)

// openOnEngine opens a new module. On PostgreSQL it has its own server, so that all of the WAL is its own.
func openOnEngine(b *testing.B, engine string) module {
	if engine == "SQLite" {
		return openModule(b, b.TempDir())
	}
	p := databaseParams(b, "order", postgrestest.Start(b).Database(b))
	p.Dir = b.TempDir()
	m := moduleWith(b, p)
	require.NoError(b, m.db.Open(b.Context()))
	b.Cleanup(func() { require.NoError(b, m.db.Close(context.WithoutCancel(b.Context()))) })
	return m
}

// placeOrders lets 16 callers store count orders, each with an event whose key is random, and which is then delivered.
func (m module) placeOrders(b *testing.B, count, payloadSize int) {
	var callers errgroup.Group
	for range orderWriters {
		callers.Go(func() error {
			var done []model.Outcome
			for range count / orderWriters {
				e := order(created, 1)
				e.Key, e.Data = rand.Text()+"0123456789", make([]byte, payloadSize)
				_, _ = rand.Read(e.Data) // it never fails
				err := m.write(b.Context(), func(ctx context.Context) error {
					if err := m.exec(ctx, `INSERT INTO orders VALUES ($1)`, e.Key); err != nil {
						return err
					}
					return m.Append(ctx, e, []string{mailer}, func(d []model.Delivery) { done = append(done, model.Outcome{ID: d[0].ID, State: model.Delivered}) })
				})
				if err != nil {
					return err
				}
			}
			return m.SaveOutcomes(b.Context(), done)
		})
	}
	require.NoError(b, callers.Wait())
}

// BenchmarkKeyIndex compares orders with and without the index of the events' keys, in logs of 100,000 events. The two take turns for 11
// rounds, and the result is the median. On SQLite, each round includes the filling of the table of keys.
func BenchmarkKeyIndex(b *testing.B) {
	const history, rounds, perRound = 100_000, 11, 4800
	for _, engine := range []string{"SQLite", "PostgreSQL"} {
		b.Run(engine, func(b *testing.B) {
			with, without := openOnEngine(b, engine), openOnEngine(b, engine)
			if without.db.Shared() {
				require.NoError(b, without.exec(b.Context(), `DROP INDEX holon_events_by_key`))
			}
			run := func(m module, count int) (seconds, wal float64) {
				const walPosition = `SELECT (pg_current_wal_insert_lsn() - '0/0')::bigint`
				if m.db.Shared() {
					wal = -float64(m.count(b, b.Context(), walPosition))
				}
				began := time.Now()
				m.placeOrders(b, count, 165)
				if m.db == with.db && !m.db.Shared() {
					require.NoError(b, eventlog.UpdateKeyTable(b.Context(), m.Log))
				}
				seconds = time.Since(began).Seconds()
				if m.db.Shared() {
					wal += float64(m.count(b, b.Context(), walPosition))
				}
				return seconds, wal
			}
			run(with, history)
			run(without, history)
			var rates, micros, bytes []float64
			for range rounds {
				slow, moreWAL := run(with, perRound)
				fast, lessWAL := run(without, perRound)
				rates = append(rates, fast/slow)
				micros = append(micros, (slow-fast)*1e6/perRound)
				bytes = append(bytes, (moreWAL-lessWAL)/perRound)
			}
			for unit, values := range map[string][]float64{"x-rate": rates, "added-µs/order": micros, "added-WAL-B/order": bytes} {
				slices.Sort(values)
				b.ReportMetric(values[rounds/2], unit)
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}

// BenchmarkDisk measures the bytes that a delivered event and its receipt keep on disk, with their indexes.
func BenchmarkDisk(b *testing.B) {
	const count = 16_000
	for _, engine := range []string{"SQLite", "PostgreSQL"} {
		for _, payloadSize := range []int{165, 1030, 2100} {
			b.Run(fmt.Sprint(engine, "/", payloadSize), func(b *testing.B) {
				m := openOnEngine(b, engine)
				m.placeOrders(b, count, payloadSize)
				require.NoError(b, m.exec(b.Context(), `INSERT INTO inbox (event, subscriber, replay, handled_at, key) SELECT id, subscribers, '', time, key FROM events ORDER BY id`))
				size := `SELECT sum(pg_total_relation_size(oid))::bigint FROM pg_class WHERE relname IN ($1, $2)`
				if !m.db.Shared() {
					require.NoError(b, eventlog.UpdateKeyTable(b.Context(), m.Log))
					size = `SELECT sum(pgsize) FROM dbstat JOIN sqlite_schema USING (name) WHERE tbl_name IN ($1, $2)`
				}
				b.ReportMetric(float64(m.count(b, b.Context(), size, "events", "holon_event_keys"))/count, "B/event")
				b.ReportMetric(float64(m.count(b, b.Context(), size, "inbox", ""))/count, "B/receipt")
				b.ReportMetric(0, "ns/op")
			})
		}
	}
}

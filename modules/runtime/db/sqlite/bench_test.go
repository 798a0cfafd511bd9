package sqlite_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/storage"
)

// BenchmarkWrite measures durable writes of one row of about 300 bytes. It compares batches of up to 128 writes with one write per
// transaction.
func BenchmarkWrite(b *testing.B) {
	for _, batch := range []int{128, 1} {
		for _, callers := range []int{1, 16, 64, 128} {
			b.Run(fmt.Sprintf("batch=%d/callers=%d", batch, callers), func(b *testing.B) {
				metrics := prometheus.NewRegistry()
				p := storagetest.Params(b.TempDir())
				p.Metrics = metrics
				s := storagetest.NewStore(b, p)
				sqlite.SetBatch(s.DB, batch)
				ctx := context.WithoutCancel(b.Context())
				require.NoError(b, s.Open(ctx))
				defer s.Close(ctx)
				b.ReportAllocs()
				b.ResetTimer()
				benchmarkCallers(b, s, callers)
				b.StopTimer()
				b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "writes/s")
				b.ReportMetric(float64(b.N)/float64(storagetest.Commits(b, metrics)), "writes/commit")
			})
		}
	}
}

func benchmarkCallers(b *testing.B, s storagetest.Store, callers int) {
	body := strings.Repeat("x", 280)
	var next atomic.Int64
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() {
			ctx, cancel := context.WithCancel(b.Context())
			defer cancel()
			for n := next.Add(1); n <= int64(b.N); n = next.Add(1) {
				if err := s.Insert(ctx, strconv.FormatInt(n, 10), body); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
}

// BenchmarkRead measures reads of one row by its key, with a context that can end, as every request's can.
func BenchmarkRead(b *testing.B) {
	benchmarkReads(b, storagetest.OpenStore(b, storagetest.Params(b.TempDir())))
}

// BenchmarkServer measures the same writes and reads on PostgreSQL.
func BenchmarkServer(b *testing.B) {
	open := func(b *testing.B) storagetest.Store {
		return storagetest.OpenStore(b, storagetest.PostgresParams(b, postgrestest.Database(b)))
	}
	b.Run("write", func(b *testing.B) {
		s := open(b)
		b.ReportAllocs()
		b.ResetTimer()
		benchmarkCallers(b, s, 1)
	})
	b.Run("read", func(b *testing.B) { benchmarkReads(b, open(b)) })
}

func benchmarkReads(b *testing.B, s storagetest.Store) {
	require.NoError(b, s.Insert(b.Context(), "1", strings.Repeat("x", 280)))
	b.ResetTimer()
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		ctx, cancel := context.WithCancel(b.Context())
		defer cancel()
		for pb.Next() {
			err := s.Read(ctx, func(ctx context.Context, q *storagetest.Notes) error {
				_, err := q.Body(ctx, "1")
				return err
			})
			if err != nil {
				b.Error(err)
				return
			}
		}
	})
}

// BenchmarkSQL measures the handle of SQL beside bound queries, with the same statements.
//
// The table shows the CPU time for one row, and its ratio to the time of the bound query. On PostgreSQL the time includes the server's. The
// figures are the process time of `go test -run '^$' -bench SQL ./modules/storage`, with 16 callers on 2 busy cores of an AMD EPYC.
// Runs differ by up to a third.
//
//	                                     SQLite       PostgreSQL
//	a read by primary key                20 µs, 1.7×  165 µs, 1.2×
//	an insert, by itself or in Transact  40 µs, 1.2×  285 µs, no more than bound
//	an insert in BeginTx                 60 µs, 1.8×  440 µs, 1.4×
func BenchmarkSQL(b *testing.B) {
	const insert, body = `INSERT INTO notes (id, body) VALUES ($1, $2)`, `SELECT body FROM notes WHERE id = $1`
	text := strings.Repeat("x", 280)
	for _, engine := range []string{"file", "server"} {
		b.Run(engine, func(b *testing.B) {
			p := storagetest.Params(b.TempDir())
			if engine == "server" {
				p = storagetest.PostgresParams(b, postgrestest.Database(b))
			}
			h := storagetest.OpenSQLFixture(b, p)
			require.NoError(b, h.Insert(b.Context(), "0", text))
			var last atomic.Int64
			id := func() string { return strconv.FormatInt(last.Add(1), 10) }
			exec := func(ctx context.Context, on storagetest.Execer) error {
				_, err := on.ExecContext(ctx, insert, id(), text)
				return err
			}
			for _, way := range []struct {
				name string
				do   func(context.Context) error
			}{
				{"read/bind", func(ctx context.Context) error {
					return h.Read(ctx, func(ctx context.Context, q *storagetest.Notes) error {
						_, err := q.Body(ctx, "0")
						return err
					})
				}},
				{"read/sql", func(ctx context.Context) error { return h.SQL.QueryRowContext(ctx, body, "0").Scan(new(string)) }},
				{"write/bind", func(ctx context.Context) error { return h.Insert(ctx, id(), text) }},
				{"write/sql", func(ctx context.Context) error { return exec(ctx, h.SQL) }},
				{"write/transact", func(ctx context.Context) error {
					return storage.Transact(ctx, h.SQL, func(ctx context.Context) error { return exec(ctx, h.SQL) })
				}},
				{"write/begin", func(ctx context.Context) error {
					tx, err := h.SQL.BeginTx(ctx, nil)
					if err != nil {
						return err
					}
					return errors.Join(exec(ctx, tx), tx.Commit())
				}},
			} {
				b.Run(way.name, func(b *testing.B) {
					b.ReportAllocs()
					b.SetParallelism(8)
					b.RunParallel(func(pb *testing.PB) {
						ctx, cancel := context.WithCancel(b.Context())
						defer cancel()
						for pb.Next() {
							if err := way.do(ctx); err != nil {
								b.Error(err)
								return
							}
						}
					})
				})
			}
		})
	}
}

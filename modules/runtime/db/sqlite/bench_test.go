package sqlite_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/storage"
)

const insertNote = `INSERT INTO notes (id, body) VALUES ($1, $2)`

// benchmarkBody makes a row of about 300 bytes.
var benchmarkBody = strings.Repeat("x", 280)

// BenchmarkWrite measures durable writes through the module's *sql.DB, with and without modules.SharedCommits.
func BenchmarkWrite(b *testing.B) {
	ways := []struct {
		name  string
		write func(ctx context.Context, db *sql.DB, id string) error
	}{{"statement", insertRow}, {"transact", readInsertAndUpdate}}
	for _, shared := range []bool{false, true} {
		for _, way := range ways {
			for _, callers := range []int{1, 16, 64} {
				b.Run(fmt.Sprintf("shared=%t/%s/callers=%d", shared, way.name, callers), func(b *testing.B) {
					db := openForBenchmark(b, shared)
					b.ReportAllocs()
					b.ResetTimer()
					benchmarkCallers(b, callers, func(ctx context.Context, id string) error { return way.write(ctx, db, id) })
					b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "writes/s")
				})
			}
		}
	}
}

// BenchmarkReadBesideWriters measures how long one caller's reads take while others write as fast as they can.
func BenchmarkReadBesideWriters(b *testing.B) {
	for _, shared := range []bool{false, true} {
		for _, writers := range []int{1, 64} {
			b.Run(fmt.Sprintf("shared=%t/writers=%d", shared, writers), func(b *testing.B) {
				db := openForBenchmark(b, shared)
				var times []time.Duration
				var isDone atomic.Bool
				var reader sync.WaitGroup
				b.ResetTimer()
				reader.Go(func() { times = timeReads(b, db, &isDone) })
				benchmarkCallers(b, writers, func(ctx context.Context, id string) error { return insertRow(ctx, db, id) })
				isDone.Store(true)
				reader.Wait()
				slices.Sort(times)
				b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "writes/s")
				b.ReportMetric(float64(times[len(times)/2].Microseconds()), "read-p50-µs")
				b.ReportMetric(float64(times[len(times)*99/100].Microseconds()), "read-p99-µs")
			})
		}
	}
}

// timeReads reads one row at most once a millisecond until isDone is set, and returns the time of each read.
func timeReads(b *testing.B, db *sql.DB, isDone *atomic.Bool) (times []time.Duration) {
	pace := time.NewTicker(time.Millisecond)
	defer pace.Stop()
	for len(times) == 0 || !isDone.Load() {
		<-pace.C
		began := time.Now()
		if err := db.QueryRowContext(b.Context(), `SELECT body FROM notes WHERE id = '0'`).Scan(new(string)); err != nil {
			b.Error(err)
		}
		times = append(times, time.Since(began))
	}
	return times
}

// openForBenchmark returns a database that has the note 0.
func openForBenchmark(b *testing.B, sharedCommits bool) *sql.DB {
	p := storagetest.Params(b.TempDir())
	p.SharedCommits = sharedCommits
	db := storagetest.OpenSQLFixture(b, p).SQL
	require.NoError(b, insertRow(b.Context(), db, "0"))
	return db
}

func insertRow(ctx context.Context, db *sql.DB, id string) error {
	_, err := db.ExecContext(ctx, insertNote, id, benchmarkBody)
	return err
}

// readInsertAndUpdate is a usual transaction: it reads a row, adds another, and changes the first.
func readInsertAndUpdate(ctx context.Context, db *sql.DB, id string) error {
	return storage.Transact(ctx, db, func(ctx context.Context) error {
		if err := db.QueryRowContext(ctx, `SELECT body FROM notes WHERE id = '0'`).Scan(new(string)); err != nil {
			return err
		}
		if err := insertRow(ctx, db, id); err != nil {
			return err
		}
		_, err := db.ExecContext(ctx, `UPDATE notes SET body = $1 WHERE id = '0'`, id)
		return err
	})
}

// benchmarkCallers calls write b.N times, each time with another ID.
func benchmarkCallers(b *testing.B, callers int, write func(ctx context.Context, id string) error) {
	var next atomic.Int64
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() {
			ctx, cancel := context.WithCancel(b.Context())
			defer cancel()
			for n := next.Add(1); n <= int64(b.N); n = next.Add(1) {
				if err := write(ctx, strconv.FormatInt(n, 10)); err != nil {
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
		benchmarkCallers(b, 1, func(ctx context.Context, id string) error { return s.Insert(ctx, id, benchmarkBody) })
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
// Runs differ by up to a third. BenchmarkWrite measures the inserts on SQLite, whose cost depends on modules.SharedCommits.
//
//	                                     SQLite       PostgreSQL
//	a read by primary key                20 µs, 1.7×  165 µs, 1.2×
//	an insert, by itself or in Transact               285 µs, no more than bound
//	an insert in BeginTx                              440 µs, 1.4×
func BenchmarkSQL(b *testing.B) {
	const body = `SELECT body FROM notes WHERE id = $1`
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
				_, err := on.ExecContext(ctx, insertNote, id(), text)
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

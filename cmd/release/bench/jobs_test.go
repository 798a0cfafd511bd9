package bench

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/cmd"
	"holon/modules"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/wake"
)

// BenchmarkJobs compares modules.Job with River, each in this process and on a new database of one server. River has as many workers as
// holon runs jobs, its shortest pause between fetches, and a queue for each kind of job.
//
// "empty" commits 40,000 jobs at once, and measures the time until the database records all as done. "write" measures the median time
// of a transaction that adds one empty job, from 32 goroutines. It does so without other jobs, and beside 20,000 jobs of a second each.
//
// "own-tx" compares events.PublishIn with River's InsertTx. Each of 16 goroutines commits transactions on the application's own pgx pool,
// with one row of its own and one empty job. The time runs from the first transaction until the database records all jobs as done.
func BenchmarkJobs(b *testing.B) {
	compare := func(b *testing.B, unit string, measure func(start func(testing.TB) *jobQueue) figures, workers int, staged bool) {
		pg := startPostgres(b)
		reportMedians(b, 5, func() figures {
			f := measure(func(t testing.TB) *jobQueue { return startHolonJobs(t, pg.newDatabase(t), workers, staged) })
			for unit, value := range measure(func(t testing.TB) *jobQueue { return startRiverJobs(t, pg.newDatabase(t), workers) }) {
				f["river-"+unit], f["x-river-"+unit] = value, f[unit]/value
			}
			return f
		}, unit, "river-"+unit, "x-river-"+unit, "x-none", "river-x-none")
	}
	for _, workers := range []int{defaultWorkers, 1024} {
		b.Run(fmt.Sprint("empty/", workers), func(b *testing.B) {
			compare(b, "jobs/s", func(start func(testing.TB) *jobQueue) figures {
				return withOwnCleanups(b, func(t testing.TB) figures { return start(t).measureEmptyJobs(t, 40_000) })
			}, workers, false)
		})
	}
	b.Run("write", func(b *testing.B) {
		compare(b, "ms", func(start func(testing.TB) *jobQueue) figures {
			none := withOwnCleanups(b, func(t testing.TB) figures { return start(t).measureWrites(t, 0) })
			f := withOwnCleanups(b, func(t testing.TB) figures { return start(t).measureWrites(t, 20_000) })
			f["x-none"] = f["ms"] / none["ms"]
			return f
		}, defaultWorkers, false)
	})
	b.Run("own-tx", func(b *testing.B) {
		compare(b, "jobs/s", func(start func(testing.TB) *jobQueue) figures {
			return withOwnCleanups(b, func(t testing.TB) figures { return start(t).measureOwnTransactions(t) })
		}, defaultWorkers, true)
	})
}

const defaultWorkers = 64

type benchJob struct {
	ID    int64  `json:"id"`
	Queue string `json:"queue"`
}

func (benchJob) Kind() string { return "bench" }

// jobQueue is a running holon node or River client.
type jobQueue struct {
	// add commits jobs to the queue "empty" or "slow" in one transaction. unfinished counts the jobs in the database that are not done.
	add          func(queue string, count int) error
	unfinished   func() float64
	lastID, runs atomic.Int64
	// addIn adds a job to a transaction of the application on database.
	addIn    func(pgx.Tx, benchJob) error
	database *database
}

func (q *jobQueue) run(ctx context.Context, j benchJob) error {
	if j.Queue == "slow" {
		return wake.Sleep(ctx, time.Second)
	}
	q.runs.Add(1)
	return nil
}

func (q *jobQueue) measureEmptyJobs(t testing.TB, count int) figures {
	require.NoError(t, q.add("empty", count))
	began := time.Now()
	await(t, "the jobs", 5*time.Minute, func() bool { return q.runs.Load() >= int64(count) && q.unfinished() == 0 })
	require.EqualValues(t, count, q.runs.Load())
	return figures{"jobs/s": float64(count) / time.Since(began).Seconds()}
}

func (q *jobQueue) measureWrites(t testing.TB, waiting int) figures {
	if waiting > 0 {
		require.NoError(t, q.add("slow", waiting))
	}
	var mu sync.Mutex
	var writers sync.WaitGroup
	var times []float64
	end := time.Now().Add(loadDuration(t, 4))
	for range 32 {
		writers.Go(func() {
			for began := time.Now(); began.Before(end); began = time.Now() {
				if err := q.add("empty", 1); err != nil {
					t.Error(err)
					return
				}
				mu.Lock()
				times = append(times, time.Since(began).Seconds()*1000)
				mu.Unlock()
			}
		})
	}
	writers.Wait()
	await(t, "the jobs of the writes", time.Minute, func() bool { return q.runs.Load() == int64(len(times)) })
	return figures{"ms": median(times)}
}

func (q *jobQueue) measureOwnTransactions(t testing.TB) figures {
	ctx := t.Context()
	execute(t, q.database.DB, `CREATE TABLE orders (id bigint PRIMARY KEY)`)
	pool, err := pgxpool.New(ctx, q.database.address+"?pool_max_conns=16")
	require.NoError(t, err)
	defer pool.Close()
	var writers sync.WaitGroup
	began, duration, errs := time.Now(), loadDuration(t, 5), make([]error, 16)
	for i := range errs {
		writers.Go(func() {
			for errs[i] == nil && time.Since(began) < duration {
				errs[i] = pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
					job := benchJob{q.lastID.Add(1), "empty"}
					_, err := tx.Exec(ctx, `INSERT INTO orders VALUES ($1)`, job.ID)
					return errors.Join(err, q.addIn(tx, job))
				})
			}
		})
	}
	writers.Wait()
	require.NoError(t, errors.Join(errs...))
	await(t, "the jobs", 5*time.Minute, func() bool { return q.runs.Load() >= q.lastID.Load() && q.unfinished() == 0 })
	require.Equal(t, q.lastID.Load(), q.runs.Load())
	return figures{"jobs/s": float64(q.runs.Load()) / time.Since(began).Seconds()}
}

func startHolonJobs(t testing.TB, d *database, workers int, staged bool) *jobQueue {
	topic := func(queue string) contract.Topic[benchJob] {
		return contract.Topic[benchJob]{Name: "work." + queue, Schema: 1, Staged: staged, Key: func(j benchJob) string { return strconv.FormatInt(j.ID, 10) }}
	}
	q := &jobQueue{database: d, unfinished: func() float64 { return queryNumber(t, d.DB, `SELECT count(*) FROM work.deliveries`) }}
	q.addIn = func(tx pgx.Tx, j benchJob) error { return events.PublishIn(t.Context(), tx, topic(j.Queue).Fact(j)) }
	subscriber := contract.Subscriber{Name: "work.jobs"}
	if workers != defaultWorkers {
		subscriber.Concurrency = workers
	}
	work := modules.New(contract.Contract{Module: "work", Major: 1, Topics: []contract.AnyTopic{topic("empty"), topic("slow")}}, modules.Database(nil),
		modules.Subscribe(subscriber, modules.Job(topic("empty"), q.run), modules.Job(topic("slow"), q.run)),
		fx.Invoke(func(db *sql.DB, outbox *events.Outbox) {
			q.add = func(queue string, count int) error {
				return storage.Transact(t.Context(), db, func(ctx context.Context) (err error) {
					for range count {
						err = errors.Join(err, outbox.Publish(ctx, topic(queue).Fact(benchJob{q.lastID.Add(1), queue})))
					}
					return err
				})
			}
		}))
	node, err := cmd.Program{Name: "jobs", Modules: []modules.Module{work}}.Start(t.Context(), cmd.StartOptions{
		Log: slog.New(slog.DiscardHandler), Settings: map[string]string{"name": "bench", "database": d.address, "data.dir": t.TempDir(),
			"admin.addr": "127.0.0.1:0", "node.addr": "127.0.0.1:0", "gossip.addr": "127.0.0.1:0"},
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, node.Stop()) })
	return q
}

func startRiverJobs(t testing.TB, d *database, workers int) *jobQueue {
	ctx, log := t.Context(), slog.New(slog.DiscardHandler)
	q := &jobQueue{database: d, unfinished: func() float64 {
		return queryNumber(t, d.DB, `SELECT count(*) FROM river_job WHERE state <> 'completed'`)
	}}
	pool, err := pgxpool.New(ctx, d.address+"?pool_max_conns=24")
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	migrator, err := rivermigrate.New(riverpgxv5.New(pool), &rivermigrate.Config{Logger: log})
	require.NoError(t, err)
	_, err = migrator.Migrate(ctx, rivermigrate.DirectionUp, nil)
	require.NoError(t, err)
	config := &river.Config{Workers: river.NewWorkers(), Logger: log, FetchCooldown: river.FetchCooldownMin, FetchPollInterval: 20 * time.Millisecond,
		Queues: map[string]river.QueueConfig{"empty": {MaxWorkers: workers}, "slow": {MaxWorkers: workers}}}
	river.AddWorker(config.Workers, river.WorkFunc(func(ctx context.Context, j *river.Job[benchJob]) error { return q.run(ctx, j.Args) }))
	client, err := river.NewClient(riverpgxv5.New(pool), config)
	require.NoError(t, err)
	require.NoError(t, client.Start(ctx))
	t.Cleanup(func() { require.NoError(t, client.Stop(ctx)) })
	q.addIn = func(tx pgx.Tx, j benchJob) error {
		_, err := client.InsertTx(ctx, tx, j, &river.InsertOpts{Queue: j.Queue})
		if err == nil && j.ID == 2000 { // as below
			_, err = tx.Exec(ctx, "ANALYZE river_job")
		}
		return err
	}
	q.add = func(queue string, count int) error {
		jobs := make([]river.InsertManyParams, count)
		for i := range jobs {
			jobs[i] = river.InsertManyParams{Args: benchJob{q.lastID.Add(1), queue}, InsertOpts: &river.InsertOpts{Queue: queue}}
		}
		return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
			_, err := client.InsertManyTx(ctx, tx, jobs)
			if err == nil && count > 1 { // River's queries need current statistics, which autovacuum would soon provide
				_, err = tx.Exec(ctx, "ANALYZE river_job")
			}
			return err
		})
	}
	return q
}

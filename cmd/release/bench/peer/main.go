// Command peer is the baseline for the benchmarks: an order service written with net/http, pgx and River instead of holon. It stores
// each order, and a background job adds the order to the user's totals. It guarantees less than holon: it uses READ COMMITTED, runs
// jobs in any order, and has no limits or metrics.
//
// The benchmarks in the parent folder build and start it. It creates its tables in an empty database, prints its listening address,
// and serves until it is killed.
package main

import (
	"context"
	_ "embed"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"

	"holon/cmd/release/bench/orderapi"
)

// The sizes of the connection pool and of River's worker pool, and the pause between two fetches of jobs. With River's default pause
// of 100 ms, 300 workers could finish at most 3,000 jobs a second.
const (
	poolSize      = 24
	maxWorkers    = 300
	fetchCooldown = 20 * time.Millisecond
)

//go:embed schema.sql
var schema string

// server stores the orders, and has the job worker.
type server struct {
	pool *pgxpool.Pool
	jobs *river.Client[pgx.Tx]
	log  *slog.Logger
}

func main() {
	database := flag.String("database", "", "URL of an empty PostgreSQL database")
	key := flag.String("key", "", "Ed25519 public key of the tokens, in hex")
	flag.Parse()
	fmt.Fprintln(os.Stderr, run(context.Background(), *database, *key))
	os.Exit(1)
}

func run(ctx context.Context, database, key string) error {
	s := &server{log: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))}
	handler, err := orderapi.NewHandler(s, key, s.log)
	if err != nil {
		return err
	}
	if err := s.openDatabase(ctx, database); err != nil {
		return fmt.Errorf("open the database: %w", err)
	}
	if err := s.startWorkers(ctx); err != nil {
		return fmt.Errorf("start the workers: %w", err)
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Println("listening on", listener.Addr())
	return (&http.Server{Handler: handler, ReadHeaderTimeout: 5 * time.Second}).Serve(listener)
}

// openDatabase connects to the database, and creates River's tables and the program's own.
func (s *server) openDatabase(ctx context.Context, database string) error {
	config, err := pgxpool.ParseConfig(database)
	if err != nil {
		return err
	}
	config.MinConns, config.MaxConns = poolSize, poolSize
	if s.pool, err = pgxpool.NewWithConfig(ctx, config); err != nil {
		return err
	}
	migrator, err := rivermigrate.New(riverpgxv5.New(s.pool), &rivermigrate.Config{Logger: s.log})
	if err != nil {
		return err
	}
	if _, err := migrator.Migrate(ctx, rivermigrate.DirectionUp, nil); err != nil {
		return err
	}
	_, err = s.pool.Exec(ctx, schema)
	return err
}

func (s *server) startWorkers(ctx context.Context) (err error) {
	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(s.countOrder))
	s.jobs, err = river.NewClient(riverpgxv5.New(s.pool), &river.Config{
		Workers: workers, Logger: s.log, FetchCooldown: fetchCooldown,
		Queues: map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: maxWorkers}},
	})
	if err != nil {
		return err
	}
	return s.jobs.Start(ctx)
}

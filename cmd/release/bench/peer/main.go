// Command peer is the baseline for the benchmarks: an order service written with net/http, pgx and River instead of holon. It stores
// each order, and a background job adds the order to the user's totals. It guarantees less than holon: it uses READ COMMITTED, runs
// jobs in any order, and has no limits or metrics.
//
// The benchmarks in the parent folder build and start it. It creates its tables in an empty database, prints its listening address,
// and serves until it is killed. It serves the API of ../orderapi, or with -shop that of ../shop.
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

// The size of River's worker pool, and the pause between two fetches of jobs. With River's default pause of 100 ms, 300 workers could
// finish at most 3,000 jobs a second.
const (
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

// options holds the command's flags.
type options struct {
	database    string
	connections int
	key         string
	servesShop  bool
}

func main() {
	var o options
	flag.StringVar(&o.database, "database", "", "URL of an empty PostgreSQL database")
	flag.IntVar(&o.connections, "connections", 24, "size of the connection pool")
	flag.StringVar(&o.key, "key", "", "Ed25519 public key of the tokens, in hex")
	flag.BoolVar(&o.servesShop, "shop", false, "serve the shop of BenchmarkUsual, which needs no key")
	flag.Parse()
	fmt.Fprintln(os.Stderr, run(context.Background(), o))
	os.Exit(1)
}

func run(ctx context.Context, o options) error {
	s := &server{log: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))}
	if err := s.openDatabase(ctx, o); err != nil {
		return fmt.Errorf("open the database: %w", err)
	}
	workers := river.NewWorkers()
	handler, err := s.setUpService(ctx, o, workers)
	if err != nil {
		return fmt.Errorf("set up the service: %w", err)
	}
	if err := s.startWorkers(ctx, workers); err != nil {
		return fmt.Errorf("start the workers: %w", err)
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Println("listening on", listener.Addr())
	return (&http.Server{Handler: handler, ReadHeaderTimeout: 5 * time.Second}).Serve(listener)
}

// openDatabase connects to the database, and creates River's tables.
func (s *server) openDatabase(ctx context.Context, o options) error {
	config, err := pgxpool.ParseConfig(o.database)
	if err != nil {
		return err
	}
	config.MaxConns = int32(o.connections)
	config.MinConns = config.MaxConns
	if s.pool, err = pgxpool.NewWithConfig(ctx, config); err != nil {
		return err
	}
	migrator, err := rivermigrate.New(riverpgxv5.New(s.pool), &rivermigrate.Config{Logger: s.log})
	if err != nil {
		return err
	}
	_, err = migrator.Migrate(ctx, rivermigrate.DirectionUp, nil)
	return err
}

// setUpService creates the tables of the chosen service, adds its worker, and returns its routes.
func (s *server) setUpService(ctx context.Context, o options, workers *river.Workers) (http.Handler, error) {
	if o.servesShop {
		return s.setUpShop(ctx, workers)
	}
	if _, err := s.pool.Exec(ctx, schema); err != nil {
		return nil, err
	}
	river.AddWorker(workers, river.WorkFunc(s.countOrder))
	return orderapi.NewHandler(s, o.key, s.log)
}

func (s *server) startWorkers(ctx context.Context, workers *river.Workers) (err error) {
	s.jobs, err = river.NewClient(riverpgxv5.New(s.pool), &river.Config{
		Workers: workers, Logger: s.log, FetchCooldown: fetchCooldown,
		Queues: map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: maxWorkers}},
	})
	if err != nil {
		return err
	}
	return s.jobs.Start(ctx)
}

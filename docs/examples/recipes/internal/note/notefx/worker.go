package notefx

import (
	"context"
	"database/sql"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"go.opentelemetry.io/otel/trace"

	"holon/modules/storage"
)

// counter is a worker that keeps a gauge of the stored notes up to date.
type counter struct {
	db      *sql.DB
	log     *slog.Logger
	tracer  trace.Tracer
	stored  prometheus.Gauge
	changed chan struct{}
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func newCounter(db *storage.DB, log *slog.Logger, traces trace.TracerProvider, metrics prometheus.Registerer) *counter {
	return &counter{
		db: storage.SQL(db), log: log, tracer: traces.Tracer("note"), changed: make(chan struct{}, 1),
		stored: promauto.With(metrics).NewGauge(prometheus.GaugeOpts{Name: "notes_stored", Help: "Notes in the database."}),
	}
}

func (c *counter) count(ctx context.Context) {
	ctx, span := c.tracer.Start(ctx, "count notes")
	defer span.End()
	var n float64
	if err := c.db.QueryRowContext(ctx, `SELECT count(*) FROM notes`).Scan(&n); err != nil {
		c.log.WarnContext(ctx, "cannot count the notes", "err", err)
		return
	}
	c.stored.Set(n)
}

func (c *counter) Start(ctx context.Context) error {
	ctx, c.cancel = context.WithCancel(context.WithoutCancel(ctx)) // ctx ends when the module has started
	c.running.Go(func() {
		for ctx.Err() == nil {
			c.count(ctx)
			select {
			case <-c.changed:
			case <-time.After(time.Minute):
			case <-ctx.Done():
			}
		}
	})
	return nil
}

func (c *counter) Stop() {
	c.cancel()
	c.running.Wait()
}

func (c *counter) wake() {
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

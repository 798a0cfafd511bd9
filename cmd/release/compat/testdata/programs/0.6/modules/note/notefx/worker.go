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
)

// gaugeWorker is a background worker that updates the metric notes_stored.
type gaugeWorker struct {
	db          *sql.DB
	log         *slog.Logger
	tracer      trace.Tracer
	storedNotes prometheus.Gauge
	cancel      context.CancelFunc
	running     sync.WaitGroup
}

func newGaugeWorker(db *sql.DB, log *slog.Logger, traces trace.TracerProvider, metrics prometheus.Registerer) *gaugeWorker {
	return &gaugeWorker{
		db: db, log: log, tracer: traces.Tracer("note"),
		storedNotes: promauto.With(metrics).NewGauge(prometheus.GaugeOpts{Name: "notes_stored", Help: "Notes in the database."}),
	}
}

func (w *gaugeWorker) updateGauge(ctx context.Context) {
	ctx, span := w.tracer.Start(ctx, "count notes")
	defer span.End()
	var n float64
	if err := w.db.QueryRowContext(ctx, `SELECT count(*) FROM notes`).Scan(&n); err != nil {
		w.log.WarnContext(ctx, "cannot count the notes", "err", err)
		return
	}
	w.storedNotes.Set(n)
}

func (w *gaugeWorker) Start(ctx context.Context) error {
	ctx, w.cancel = context.WithCancel(context.WithoutCancel(ctx)) // ctx ends when the module has started
	w.running.Go(func() {
		for ctx.Err() == nil {
			w.updateGauge(ctx)
			select {
			case <-time.After(time.Minute):
			case <-ctx.Done():
			}
		}
	})
	return nil
}

func (w *gaugeWorker) Stop() {
	w.cancel()
	w.running.Wait()
}

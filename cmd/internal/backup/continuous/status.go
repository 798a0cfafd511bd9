package continuous

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/backup/continuous/archive"
)

// Status returns the backup's lag and its current failure, from memory alone. It returns nil if the continuous backup is off.
func (w *Writer) Status() *admin.ContinuousBackup {
	if w == nil {
		return nil
	}
	out := &admin.ContinuousBackup{To: w.shared.Target.String(), IntervalSeconds: w.shared.Interval.Seconds(), SameDisk: w.shared.targetOnDataDisk.Load()}
	if since, err := w.shared.failures.currentFailure(); err != nil {
		out.Fault, out.FaultSince = err.Error(), since.UTC().Truncate(time.Second)
	}
	w.lag.fillStatus(out)
	return out
}

// NewestBackup finds another node's backup of a module in the storage that this node backs up to. It returns the address of that
// backup, and the time of its newest changes. The address is empty if there is no such backup, or if the storage cannot be read.
func (w *Writer) NewestBackup(ctx context.Context, node, module string) (address string, at time.Time) {
	if w == nil {
		return "", at
	}
	generations, _ := archive.ListGenerations(ctx, w.shared.Target.Sub(node))
	for _, g := range slices.Backward(generations) {
		if !slices.Contains(g.ModulesStillOnNode(), module) {
			continue
		}
		if span, err := g.RestorableRange(ctx); err == nil && !span.Empty() {
			return w.shared.Target.Sub(node).String(), span.Last.At
		}
	}
	return "", at
}

func (w *Writer) registerMetrics(r prometheus.Registerer) error {
	w.shared.writtenBytes = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "holon_backup_written_bytes_total", Help: "Bytes that the continuous backup has written to its target, with full copies and compaction.",
	})
	w.shared.failures.counter = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "holon_backup_errors_total", Help: "Failed attempts of the continuous backup to write, compact or delete.",
	})
	lag := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "holon_backup_lag_seconds",
		Help: "Age of the oldest commit that a restore from the continuous backup would lack. +Inf while a module has no copy there.",
	}, func() float64 {
		s := w.Status()
		if len(s.UnsavedModules) > 0 {
			return math.Inf(1)
		}
		return s.LagSeconds
	})
	return errors.Join(r.Register(w.shared.writtenBytes), r.Register(w.shared.failures.counter), r.Register(lag))
}

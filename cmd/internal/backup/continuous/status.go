package continuous

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/backup/continuous/archive"
)

// Status returns nil for a Writer that is off. It asks neither the target nor the disk.
func (w *Writer) Status() *admin.ContinuousBackup {
	if w == nil {
		return nil
	}
	out := &admin.ContinuousBackup{To: w.Target.String(), IntervalSeconds: w.Every.Seconds(), SameDisk: w.sameDisk.Load()}
	if since, err := w.faults.present(); err != nil {
		out.Fault, out.FaultSince = err.Error(), since.UTC().Truncate(time.Second)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	out.Modules, out.Copying, out.ConflictingGeneration = slices.Sorted(maps.Keys(w.stores)), w.next != nil, string(w.rival)
	var lacking time.Time
	if w.current != nil {
		out.Generation, lacking = string(w.current.g.ID), w.current.lacking()
	}
	if w.next != nil && w.next.visible.Load() {
		lacking = earlier(lacking, w.next.lacking())
	}
	for _, module := range out.Modules {
		if w.current != nil && w.current.member(module) != nil {
			continue
		}
		if at, saved := w.saved[module]; saved {
			lacking = earlier(lacking, at)
		} else {
			out.UnsavedModules = append(out.UnsavedModules, module)
		}
	}
	if !lacking.IsZero() {
		out.LagSeconds = float64(time.Since(lacking).Milliseconds()+1) / 1000
	}
	return out
}

// NewestBackup returns the address and the last instant of another node's backup of a module, "" if this node's target has none or cannot
// be read.
func (w *Writer) NewestBackup(ctx context.Context, node, module string) (address string, at time.Time) {
	if w == nil {
		return "", at
	}
	generations, _ := archive.List(ctx, w.Target.Sub(node))
	for _, g := range slices.Backward(generations) {
		if !slices.Contains(g.Staying(), module) {
			continue
		}
		if span, err := g.Span(ctx); err == nil && !span.Empty() {
			return w.Target.Sub(node).String(), span.Last.At
		}
	}
	return "", at
}

func (w *Writer) register(r prometheus.Registerer) error {
	w.written = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "holon_backup_written_bytes_total", Help: "Bytes that the continuous backup has written to its target, with full copies and compaction.",
	})
	w.faults.count = prometheus.NewCounter(prometheus.CounterOpts{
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
	return errors.Join(r.Register(w.written), r.Register(w.faults.count), r.Register(lag))
}

// checkTargetDisk keeps a folder on the disk of the data dir from taking the room that the modules need.
func (w *Writer) checkTargetDisk(members []*member) error {
	if !w.sameDisk.Load() {
		return nil
	}
	var size int64
	for _, m := range members {
		size += m.spool.flushed + int64(len(m.spool.buf))
	}
	if errors.Is(members[0].spool.checkRoom(size), errNoRoom) {
		return fmt.Errorf("%s is on the disk of the data dir, which is nearly full: free space, or set backup.to to another disk", w.Target)
	}
	return nil
}

package flow

import (
	"context"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"holon/transport/runtime/delivery/model"
	"holon/transport/status"
)

// reporter tells operators and tests about the runs of one module that are parked or undone.
type reporter struct {
	log        *slog.Logger
	undone     *prometheus.CounterVec
	undoneRuns *undoneRuns
	// onParked may be nil.
	onParked func(flow, key, problem string)
}

func newReporter(p Params) reporter {
	options := prometheus.CounterOpts{
		Name: "holon_flow_runs_undone_total", Help: "Runs of flows whose undos have finished, by the reason to undo them.",
		ConstLabels: prometheus.Labels{"module": p.DB.Module()},
	}
	return reporter{
		log: p.Log, undone: prometheus.NewCounterVec(options, []string{"flow", "reason"}), onParked: p.Test.OnParked,
		undoneRuns: &undoneRuns{module: p.DB.Module()},
	}
}

// addFlow creates a flow's series, so that an alert sees their first increase.
func (p reporter) addFlow(flow string) {
	for _, reason := range []string{reasonStepFailed, "deadline_exceeded", "canceled", "refused", "error"} {
		p.undone.WithLabelValues(flow, reason)
	}
}

// report is called when a run was saved with a new status.
func (p reporter) report(ctx context.Context, flow string, r *record) {
	switch r.status {
	case Parked:
		p.log.ErrorContext(ctx, "a run of a flow is parked", r.logAttrs(flow, "err", r.problem)...)
		if p.onParked != nil {
			p.onParked(flow, r.plainKey(), r.problem)
		}
	case Undone:
		label, level := classifyReason(r)
		p.undone.WithLabelValues(flow, label).Inc()
		p.undoneRuns.add(flow, label, r)
		p.log.Log(ctx, level, "a run of a flow is undone", r.logAttrs(flow, "reason", r.Reason, "err", r.Error)...)
	default:
	}
}

// classifyReason returns one of a few labels for the reason of an undone run. A reason that somebody has chosen needs no warning.
func classifyReason(r *record) (label string, level slog.Level) {
	switch {
	case r.Reason == "canceled":
		return r.Reason, slog.LevelInfo
	case r.Reason == reasonStepFailed, r.Reason == "deadline_exceeded":
		return r.Reason, slog.LevelWarn
	case r.Refusal == nil, r.Refusal.Code == status.Internal, model.IsUnavailable(r.Refusal):
		return "error", slog.LevelWarn
	default:
		return "refused", slog.LevelInfo
	}
}

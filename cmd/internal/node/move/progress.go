package move

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/telemetry"
)

// ProgressTracker holds the status of each module's latest move to or from this node, in memory. It is a prometheus.Collector, which has no
// series before the first move.
type ProgressTracker struct {
	log        *slog.Logger
	endedTotal *prometheus.CounterVec

	mu     sync.Mutex
	latest map[string]*moveProgress
}

// NewProgressTracker returns an empty ProgressTracker, which logs each step of a move to log.
func NewProgressTracker(log *slog.Logger) *ProgressTracker {
	return &ProgressTracker{log: log, latest: make(map[string]*moveProgress), endedTotal: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "holon_moves_total", Help: "Moves of a module to or from this node that have ended.",
	}, []string{"module", "outcome"})}
}

// All returns the latest move of each module, newest first.
func (t *ProgressTracker) All() []admin.Move {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := []admin.Move{}
	for _, p := range t.latest {
		all = append(all, p.move)
	}
	slices.SortFunc(all, func(a, b admin.Move) int {
		return cmp.Or(b.StartedAt.Compare(a.StartedAt), cmp.Compare(a.Module, b.Module))
	})
	return all
}

// Unfinished returns the moves that have not ended.
func (t *ProgressTracker) Unfinished() []admin.Move {
	return slices.DeleteFunc(t.All(), func(m admin.Move) bool { return m.Step.Ended() })
}

var waitingDesc = prometheus.NewDesc("holon_move_waiting", "1 while a move of the module cannot go on, else 0.", []string{"module"}, nil)

// Describe sends the descriptors of the move metrics to Prometheus.
func (t *ProgressTracker) Describe(ch chan<- *prometheus.Desc) {
	t.endedTotal.Describe(ch)
	ch <- waitingDesc
}

// Collect sends the move metrics to Prometheus: how many moves have ended, and which moves are blocked.
func (t *ProgressTracker) Collect(ch chan<- prometheus.Metric) {
	t.endedTotal.Collect(ch)
	for _, m := range t.All() {
		waiting := 0.0
		if !m.Step.Ended() && m.Error != "" {
			waiting = 1
		}
		ch <- prometheus.MustNewConstMetric(waitingDesc, prometheus.GaugeValue, waiting, m.Module)
	}
}

// track adds a move, which replaces the previous move of the same module.
func (t *ProgressTracker) track(m admin.Move) *moveProgress {
	t.mu.Lock()
	defer t.mu.Unlock()
	if m.StartedAt.IsZero() {
		m.StartedAt = time.Now().UTC()
	}
	p := &moveProgress{tracker: t, move: m, logger: t.log.With("module", m.Module, "id", m.ID, "from", m.From, "to", m.To)}
	t.latest[m.Module] = p
	return p
}

// moveProgress updates and logs the status of one move. The tracker's mutex guards the field move.
type moveProgress struct {
	tracker *ProgressTracker
	logger  *slog.Logger
	move    admin.Move
}

func (p *moveProgress) snapshot() admin.Move {
	p.tracker.mu.Lock()
	defer p.tracker.mu.Unlock()
	return p.move
}

func (p *moveProgress) update(change func(*admin.Move)) {
	p.tracker.mu.Lock()
	defer p.tracker.mu.Unlock()
	change(&p.move)
}

// logStep logs a step of the move. It is called before the next step begins, so that the log shows where a crash happened.
func (p *moveProgress) logStep(step string, attrs ...any) {
	p.logger.Info("move", append([]any{"step", step}, attrs...)...)
}

// logAndAuditStep is like logStep, but also writes to the audit log. It is for steps that begin a move or change which node has the module.
func (p *moveProgress) logAndAuditStep(step string) { p.logStep(step, telemetry.AuditKey, "move") }

// setStep sets the move's current step, and clears the problem that reportBlocked has set.
func (p *moveProgress) setStep(step admin.MoveStep) {
	p.update(func(m *admin.Move) { m.Step, m.Error, m.Hint = step, "", "" })
}

// reportBlocked records why the move cannot continue, with advice for the operator. It logs a warning only when the advice changes.
func (p *moveProgress) reportBlocked(reason, hint string) {
	var sameHint bool
	p.update(func(m *admin.Move) { sameHint, m.Error, m.Hint = m.Hint == hint, reason, hint })
	if !sameHint {
		p.logger.Warn("move", "step", "waiting", "why", reason, "hint", hint)
	}
}

// moveOutcome describes how a move has ended.
type moveOutcome struct {
	step admin.MoveStep
	// logStep is the word that the move's final log entry has in its attribute "step", such as "done" or "cancelled".
	logStep string
	// home is the name of the node that has the module after the move.
	home string
	err  error
	hint string
}

// end finishes a move: it logs the outcome, calls release to unlock the module, and sets the final status. The status changes last,
// because a client that sees it may begin the next move at once.
func (p *moveProgress) end(o moveOutcome, release func()) {
	m, reason := p.snapshot(), ""
	took := time.Since(m.StartedAt)
	attrs := []any{"step", o.logStep, telemetry.AuditKey, "move", "home", o.home, "took", took.Round(time.Millisecond).String()}
	if m.PauseMS > 0 {
		attrs = append(attrs, "pause_ms", m.PauseMS)
	}
	if o.err != nil {
		reason = errorText(o.err)
		p.logger.Warn("move", append(attrs, "why", reason)...)
	} else {
		p.logger.Info("move", attrs...)
	}
	p.tracker.endedTotal.WithLabelValues(m.Module, string(o.step)).Inc()
	release()
	p.update(func(m *admin.Move) {
		m.Step, m.Home, m.Error, m.Hint, m.TookMS = o.step, o.home, reason, o.hint, milliseconds(took)
	})
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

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

// Tracker knows the latest move of each module to or from this node. It is a prometheus.Collector, without series before the first move.
type Tracker struct {
	log        *slog.Logger
	endedTotal *prometheus.CounterVec

	mu     sync.Mutex
	latest map[string]*progress
}

// NewTracker returns an empty journal, which writes each step to the log.
func NewTracker(log *slog.Logger) *Tracker {
	return &Tracker{log: log, latest: make(map[string]*progress), endedTotal: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "holon_moves_total", Help: "Moves of a module to or from this node that have ended.",
	}, []string{"module", "outcome"})}
}

// All returns the moves, newest first.
func (t *Tracker) All() []admin.Move {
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
func (t *Tracker) Unfinished() []admin.Move {
	return slices.DeleteFunc(t.All(), func(m admin.Move) bool { return m.Step.Ended() })
}

var waitingDesc = prometheus.NewDesc("holon_move_waiting", "1 while a move of the module cannot go on, else 0.", []string{"module"}, nil)

// Describe is for the registry.
func (t *Tracker) Describe(ch chan<- *prometheus.Desc) {
	t.endedTotal.Describe(ch)
	ch <- waitingDesc
}

// Collect is for the registry.
func (t *Tracker) Collect(ch chan<- prometheus.Metric) {
	t.endedTotal.Collect(ch)
	for _, m := range t.All() {
		waiting := 0.0
		if !m.Step.Ended() && m.Error != "" {
			waiting = 1
		}
		ch <- prometheus.MustNewConstMetric(waitingDesc, prometheus.GaugeValue, waiting, m.Module)
	}
}

// track adds a move in the place of the module's last one.
func (t *Tracker) track(m admin.Move) *progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	if m.StartedAt.IsZero() {
		m.StartedAt = time.Now().UTC()
	}
	p := &progress{tracker: t, move: m, logger: t.log.With("module", m.Module, "id", m.ID, "from", m.From, "to", m.To)}
	t.latest[m.Module] = p
	return p
}

// progress is one move in a journal, whose mutex guards it.
type progress struct {
	tracker *Tracker
	logger  *slog.Logger
	move    admin.Move
}

func (p *progress) snapshot() admin.Move {
	p.tracker.mu.Lock()
	defer p.tracker.mu.Unlock()
	return p.move
}

func (p *progress) update(change func(*admin.Move)) {
	p.tracker.mu.Lock()
	defer p.tracker.mu.Unlock()
	change(&p.move)
}

// logStep writes the line of a step before the next one begins, so that the log tells where a crash was.
func (p *progress) logStep(step string, attrs ...any) {
	p.logger.Info("move", append([]any{"step", step}, attrs...)...)
}

// auditStep is log for a step that changes who has the module.
func (p *progress) auditStep(step string) { p.logStep(step, telemetry.AuditKey, "move") }

// setStep sets the step, and ends a wait.
func (p *progress) setStep(step admin.MoveStep) {
	p.update(func(m *admin.Move) { m.Step, m.Error, m.Hint = step, "", "" })
}

// setWaiting says why the move cannot go on, and what to do. It logs when that advice is new.
func (p *progress) setWaiting(reason, hint string) {
	var sameHint bool
	p.update(func(m *admin.Move) { sameHint, m.Error, m.Hint = m.Hint == hint, reason, hint })
	if !sameHint {
		p.logger.Warn("move", "step", "waiting", "why", reason, "hint", hint)
	}
}

// outcome is how a move ends.
type outcome struct {
	step admin.MoveStep
	// logStep names the step in the log.
	logStep string
	// home has the module now.
	home string
	err  error
	hint string
}

// end logs the outcome, calls release and only then shows the end: whoever sees it may begin the next move.
func (p *progress) end(o outcome, release func()) {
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

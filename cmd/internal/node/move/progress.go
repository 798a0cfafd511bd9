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

// Journal knows the latest move of each module to or from this node. It is a prometheus.Collector, without series before the first move.
type Journal struct {
	log   *slog.Logger
	ended *prometheus.CounterVec

	mu     sync.Mutex
	latest map[string]*progress
}

// NewJournal returns an empty journal, which writes each step to the log.
func NewJournal(log *slog.Logger) *Journal {
	return &Journal{log: log, latest: make(map[string]*progress), ended: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "holon_moves_total", Help: "Moves of a module to or from this node that have ended.",
	}, []string{"module", "outcome"})}
}

// All returns the moves, newest first.
func (j *Journal) All() []admin.Move {
	j.mu.Lock()
	defer j.mu.Unlock()
	all := []admin.Move{}
	for _, p := range j.latest {
		all = append(all, p.move)
	}
	slices.SortFunc(all, func(a, b admin.Move) int {
		return cmp.Or(b.StartedAt.Compare(a.StartedAt), cmp.Compare(a.Module, b.Module))
	})
	return all
}

// Unfinished returns the moves that have not ended.
func (j *Journal) Unfinished() []admin.Move {
	return slices.DeleteFunc(j.All(), func(m admin.Move) bool { return m.Step.Ended() })
}

var waitingDesc = prometheus.NewDesc("holon_move_waiting", "1 while a move of the module cannot go on, else 0.", []string{"module"}, nil)

// Describe is for the registry.
func (j *Journal) Describe(ch chan<- *prometheus.Desc) {
	j.ended.Describe(ch)
	ch <- waitingDesc
}

// Collect is for the registry.
func (j *Journal) Collect(ch chan<- prometheus.Metric) {
	j.ended.Collect(ch)
	for _, m := range j.All() {
		waiting := 0.0
		if !m.Step.Ended() && m.Error != "" {
			waiting = 1
		}
		ch <- prometheus.MustNewConstMetric(waitingDesc, prometheus.GaugeValue, waiting, m.Module)
	}
}

// begin adds a move in the place of the module's last one.
func (j *Journal) begin(m admin.Move) *progress {
	j.mu.Lock()
	defer j.mu.Unlock()
	if m.StartedAt.IsZero() {
		m.StartedAt = time.Now().UTC()
	}
	p := &progress{journal: j, move: m, logger: j.log.With("module", m.Module, "id", m.ID, "from", m.From, "to", m.To)}
	j.latest[m.Module] = p
	return p
}

// progress is one move in a journal, whose mutex guards it.
type progress struct {
	journal *Journal
	logger  *slog.Logger
	move    admin.Move
}

func (p *progress) get() admin.Move {
	p.journal.mu.Lock()
	defer p.journal.mu.Unlock()
	return p.move
}

func (p *progress) update(change func(*admin.Move)) {
	p.journal.mu.Lock()
	defer p.journal.mu.Unlock()
	change(&p.move)
}

// log writes the line of a step before the next one begins, so that the log tells where a crash was.
func (p *progress) log(step string, attrs ...any) {
	p.logger.Info("move", append([]any{"step", step}, attrs...)...)
}

// audit is log for a step that changes who has the module.
func (p *progress) audit(step string) { p.log(step, telemetry.AuditKey, "move") }

// reach sets the step, and ends a wait.
func (p *progress) reach(step admin.MoveStep) {
	p.update(func(m *admin.Move) { m.Step, m.Error, m.Hint = step, "", "" })
}

// wait says why the move cannot go on, and what to do. It logs when that advice is new.
func (p *progress) wait(why, next string) {
	var known bool
	p.update(func(m *admin.Move) { known, m.Error, m.Hint = m.Hint == next, why, next })
	if !known {
		p.logger.Warn("move", "step", "waiting", "why", why, "hint", next)
	}
}

// outcome is how a move ends.
type outcome struct {
	step admin.MoveStep
	// line names the step in the log.
	line string
	// home has the module now.
	home string
	err  error
	next string
}

// end logs the outcome, calls release and only then shows the end: whoever sees it may begin the next move.
func (p *progress) end(o outcome, release func()) {
	m, why := p.get(), ""
	took := time.Since(m.StartedAt)
	attrs := []any{"step", o.line, telemetry.AuditKey, "move", "home", o.home, "took", took.Round(time.Millisecond).String()}
	if m.PauseMS > 0 {
		attrs = append(attrs, "pause_ms", m.PauseMS)
	}
	if o.err != nil {
		why = inWords(o.err)
		p.logger.Warn("move", append(attrs, "why", why)...)
	} else {
		p.logger.Info("move", attrs...)
	}
	p.journal.ended.WithLabelValues(m.Module, string(o.step)).Inc()
	release()
	p.update(func(m *admin.Move) {
		m.Step, m.Home, m.Error, m.Hint, m.TookMS = o.step, o.home, why, o.next, milliseconds(took)
	})
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

package reconcile

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"holon/transport/runtime/encoding/uuidv7"
)

// A comparison is first logged when it has taken firstLogAfter, and then every logInterval. Most end sooner.
const firstLogAfter, logInterval = time.Second, 5 * time.Second

// The steps of a comparison. Each goes through the events from the oldest to the newest.
const (
	stepLog        = "step 1 of 2: events that the log has lost"
	stepSubscriber = "step 2 of 2: events that the subscriber has lost"
)

// Comparison is the progress of a running comparison of a module's event log with a subscriber, as after a restore from a backup.
type Comparison struct {
	// Since is when the comparison began, and Step says what it is looking for.
	Since time.Time `json:"since"`
	Step  string    `json:"step"`
	// Checked counts the events that this step has checked, and Reached is the time of the last of them.
	Checked int       `json:"checked"`
	Reached time.Time `json:"reached,omitzero"`
	// Corrected counts the keys whose data the subscriber has replaced in this step.
	Corrected int `json:"corrected,omitzero"`
}

// progressReporter shows the progress of a comparison to operators. Only current may be used by other goroutines.
type progressReporter struct {
	log *slog.Logger
	// current is nil between comparisons.
	current   atomic.Pointer[Comparison]
	nextLogAt time.Time
	hasLogged bool
}

func (p *progressReporter) begin(log *slog.Logger) {
	now := time.Now()
	p.log, p.nextLogAt, p.hasLogged = log, now.Add(firstLogAfter), false
	p.current.Store(&Comparison{Since: now, Step: stepLog})
}

func (p *progressReporter) beginStep(step string) {
	p.current.Store(&Comparison{Since: p.current.Load().Since, Step: step})
}

// advance records that more events were checked, up to the event lastID.
func (p *progressReporter) advance(ctx context.Context, events int, lastID string) {
	c := *p.current.Load()
	c.Checked += events
	if reached := uuidv7.Time(lastID); !reached.IsZero() {
		c.Reached = reached
	}
	p.report(ctx, c)
}

func (p *progressReporter) addCorrected(ctx context.Context, keys int) {
	c := *p.current.Load()
	c.Corrected += keys
	p.report(ctx, c)
}

func (p *progressReporter) report(ctx context.Context, c Comparison) {
	p.current.Store(&c)
	if now := time.Now(); !now.Before(p.nextLogAt) {
		p.nextLogAt, p.hasLogged = now.Add(logInterval), true
		p.log.InfoContext(ctx, "comparing a subscriber with the event log, because either may have been restored; new events are delivered meanwhile",
			"step", c.Step, "checked", c.Checked, "reached", c.Reached, "corrected", c.Corrected)
	}
}

func (p *progressReporter) end(ctx context.Context, err error) {
	if c := p.current.Swap(nil); p.hasLogged && err == nil {
		p.log.InfoContext(ctx, "compared a subscriber with the event log", "took", time.Since(c.Since).Round(time.Millisecond))
	}
}

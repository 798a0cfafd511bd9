package flow

import (
	"slices"
	"time"
)

// wantedStep is a step as the function asks for it. Its Step has only a kind and a name.
type wantedStep struct {
	Step
	args arguments
	// sleep is the duration of a sleep. isFinal is true for a step that cannot be undone.
	sleep   time.Duration
	isFinal bool
}

func (w wantedStep) matches(s *stepRecord) bool { return s.Kind == w.Kind && s.Name == w.Name }

func (w wantedStep) isAction() bool { return w.Kind == kindDo || w.Kind == kindUndo }

// spareSteps are the recorded steps of a run that other code has taken over, as far as that code has not asked for them. They are found by
// name instead of by position, so no finished step runs again.
type spareSteps struct {
	Steps []*stepRecord `json:"steps,omitempty"`
	// Next is the index of the step that the earlier code would take now.
	Next int `json:"next,omitempty"`
}

// indexOf returns the index of the first step that can stand for a wanted one, or -1. A sleep has only its duration for a name.
func (p *spareSteps) indexOf(want wantedStep) int {
	return slices.IndexFunc(p.Steps, func(s *stepRecord) bool {
		isOtherSleep := s.Kind == kindSleep && s.Status != Abandoned && s.Due.Sub(s.Began) != want.sleep
		return want.matches(s) && !isOtherSleep
	})
}

// take removes and returns the step that stands for a wanted one, or else nil.
func (p *spareSteps) take(want wantedStep) *stepRecord {
	i := p.indexOf(want)
	if i < 0 {
		p.Next = min(p.Next+1, len(p.Steps))
		return nil
	}
	s := p.Steps[i]
	s.IsFinal = want.isFinal
	s.By.Release = 0 // so that its result may have unknown fields
	p.Steps = slices.Delete(p.Steps, i, i+1)
	p.Next = i
	return s
}

// nextPoint returns the point that the earlier code has seen here, or present if it has not come so far.
func (p *spareSteps) nextPoint(present point) point {
	if p.Next >= len(p.Steps) {
		return present
	}
	earlier := p.Steps[p.Next].pointBefore()
	return point{earlier.time, min(earlier.version, present.version)}
}

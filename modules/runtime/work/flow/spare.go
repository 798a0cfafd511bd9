package flow

import (
	"reflect"
	"slices"
)

// skippedPrefix begins the reason of a run that is parked because of steps that nothing undoes.
const skippedPrefix = "it has failed, and the code has no undo for the skipped step"

// wantedStep is a step as the function asks for it. Its Step has only a kind and a name.
type wantedStep struct {
	Step
	args arguments
	// isFinal is true for a step that cannot be undone.
	isFinal bool
	// accepts reports whether a spare step of the same name can stand for this one. It may be nil.
	accepts func(*stepRecord) bool
}

func (w wantedStep) matches(s *stepRecord) bool { return s.Kind == w.Kind && s.Name == w.Name }

func (w wantedStep) isAction() bool { return w.Kind == kindDo || w.Kind == kindUndo }

// spareSteps are the recorded steps of a run that other code has taken over, as far as that code has not asked for them. They are found by
// name instead of by position, so no finished step runs again.
type spareSteps struct {
	Steps []*stepRecord `json:"steps,omitempty"`
	// Next is the index of the step that the earlier code would take now. A new step moves it on too, so that the clock reaches the present.
	Next int `json:"next,omitempty"`
}

// indexOf returns the index of the first step that can stand for a wanted one, or -1.
func (p *spareSteps) indexOf(want wantedStep) int {
	return slices.IndexFunc(p.Steps, func(s *stepRecord) bool {
		if !want.matches(s) {
			return false
		}
		return want.accepts == nil || want.accepts(s)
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
	s.WasSpare = true
	p.Steps = slices.Delete(p.Steps, i, i+1)
	p.Next = i
	return s
}

// firstToUndo returns a step that may need an undo, or nil.
func (p *spareSteps) firstToUndo() *stepRecord {
	for _, s := range p.Steps {
		if s.Kind == kindDo && !s.IsFinal {
			return s
		}
	}
	return nil
}

// nextPoint returns the point that the earlier code has seen here, or present if it has not come so far.
func (p *spareSteps) nextPoint(present point) point {
	if p.Next >= len(p.Steps) {
		return present
	}
	earlier := p.Steps[p.Next].pointBefore()
	return point{earlier.time, min(earlier.version, present.version)}
}

// displacedStep is a spare step whose name the code now gives to other arguments. function is the code of that step.
type displacedStep struct {
	*stepRecord
	function uintptr
}

// refuseRepeatedItem parks a forced run before a step gets the arguments that the same function has had under another name. A loop that
// names its steps by position does so if its items come in another order.
func (e *Execution) refuseRepeatedItem(s *stepRecord, want wantedStep, source any) {
	isDisplaced := s.WasSpare && s.Args.difference(want.args) != ""
	if !isDisplaced && len(e.displaced) == 0 {
		return
	}
	function := reflect.ValueOf(source).Pointer()
	for _, d := range e.displaced {
		if s.Attempts == 0 && d.function == function && d.Args.difference(want.args) == "" {
			e.park("%q would repeat the arguments of %q: %s", s, d.stepRecord, otherArgumentsRemedy)
		}
	}
	if isDisplaced && s.Args.Fields == want.args.Fields {
		e.displaced = append(e.displaced, displacedStep{s, function})
	}
}

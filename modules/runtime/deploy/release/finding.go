package release

import (
	"fmt"
	"slices"
	"strings"
)

// Level says how serious a [Finding] is.
type Level string

// A Handled change needs nothing from the operator. An Unsafe change fails the command check, and a start logs a warning. A Refused change
// also stops the start. Both become Accepted if the operator names them. Unchecked marks something in this data that holon cannot compare.
// It fails nothing, and the verdict leaves it out.
const (
	Handled   Level = "handled"
	Accepted  Level = "accepted"
	Unsafe    Level = "unsafe"
	Refused   Level = "refused"
	Unchecked Level = "unchecked"
)

// Finding describes one change between two releases.
type Finding struct {
	// Name is what the setting accept takes.
	Name   string `json:"name"`
	Level  Level  `json:"level"`
	Module string `json:"module"`
	Change string `json:"change"`
	// These count the work that the change concerns.
	Events  int `json:"events,omitempty"`
	Timers  int `json:"timers,omitempty"`
	Replies int `json:"replies,omitempty"`
	Runs    int `json:"runs,omitempty"`
	// FinishedRuns still keep a Start from repeating them. Signals wait for a run that has not started.
	FinishedRuns int `json:"finished_runs,omitempty"`
	Signals      int `json:"signals,omitempty"`
	// Receipts are the IDs and positions by which an inlet recognizes repeated messages.
	Receipts int `json:"receipts,omitempty"`
	// Remedy says what to do instead of accepting the change.
	Remedy string `json:"remedy,omitempty"`
	// StopsOlderNodes is true if nodes of the release before fail requests once this release starts.
	StopsOlderNodes bool `json:"stops_older_nodes,omitempty"`

	// isFinal is true for a refusal that the operator cannot accept, because the module would not open.
	isFinal bool
	kind    kind
	// subject is a topic, an inlet, an outlet, or a method followed by " request" or " reply". paths are the fields that it no longer has
	// in the same form.
	subject string
	paths   []string
	// subscriber had the handler in the last release, and successor has it now.
	subscriber, successor string
	// newSubscribers begin to handle the topic, and are no successors.
	newSubscribers []string
	// changedKeys names the functions of a flow that give other keys: its Key by the flow, and a Signal by its topic.
	changedKeys []string
}

// kind says which work a finding concerns.
type kind int

const (
	noWork kind = iota
	moduleRemoved
	topicRemoved
	handlerRemoved
	handlerMoved
	eventChanged
	replyChanged
	keyChanged
	runKeyChanged
	inletRemoved
	inletReplaced
	outletRemoved
)

func (f Finding) hasWork() bool {
	return f.Events+f.Timers+f.Replies+f.Runs+f.FinishedRuns+f.Signals+f.Receipts > 0
}

// stopsGoingBack reports whether the work of a finding would be lost or doubled, instead of waiting for the later release.
func (f Finding) stopsGoingBack() bool {
	return f.kind == keyChanged || f.kind == runKeyChanged || f.kind == inletReplaced
}

// describeAs replaces the name, the level and the texts of a finding with those of another.
func (f *Finding) describeAs(other Finding) {
	f.Name = other.Name
	f.Level = other.Level
	f.Change = other.Change
	f.Remedy = other.Remedy
}

// Fails reports whether the change needs a remedy, or to be accepted.
func (f Finding) Fails() bool { return f.Level == Unsafe || f.Level == Refused }

// Text returns the change with its counts.
func (f Finding) Text() string {
	var counts []string
	add := func(n int, singular, plural string) {
		switch {
		case n == 1:
			counts = append(counts, "1 "+singular)
		case n > 1:
			counts = append(counts, fmt.Sprint(n, " ", plural))
		}
	}
	add(f.Events, "waiting event", "waiting events")
	add(f.Timers, "timer", "timers")
	add(f.Replies, "stored reply", "stored replies")
	add(f.Runs, "open run", "open runs")
	add(f.FinishedRuns, "finished run", "finished runs")
	add(f.Signals, "early signal", "early signals")
	add(f.Receipts, "receipt", "receipts")
	if counts == nil {
		return f.Change
	}
	return f.Change + " (" + strings.Join(counts, ", ") + ")"
}

// String returns the finding with its remedy, in several lines.
func (f Finding) String() string {
	if !f.Fails() {
		return f.Name + ": " + f.Text()
	}
	return f.Name + ": " + f.Text() + "\n      " + f.Remedy
}

// AcceptAll, in the setting accept, lets a node start despite any finding. Unlike a finding's name, it lets no value become zero.
const AcceptAll = "all"

// Accept marks the findings that names lists as accepted.
func Accept(findings []Finding, names []string) {
	for i, f := range findings {
		isNamed := slices.Contains(names, f.Name) || slices.Contains(names, AcceptAll)
		if f.Fails() && isNamed && !f.isFinal {
			findings[i].Level = Accepted
		}
	}
}

// RefusedError reports that a release has not started, and that nothing was changed.
type RefusedError struct {
	Findings []Finding
	// accepted names the findings that the operator has accepted already.
	accepted []string
}

// RefusalOf returns a *RefusedError with the findings that stop a start, or nil if there are none.
func RefusalOf(findings []Finding) error {
	e := new(RefusedError)
	for _, f := range findings {
		if f.Level == Refused {
			e.Findings = append(e.Findings, f)
		}
		if f.Level == Accepted && !slices.Contains(e.accepted, f.Name) {
			e.accepted = append(e.accepted, f.Name)
		}
	}
	if len(e.Findings) == 0 {
		return nil
	}
	return e
}

func (e *RefusedError) Error() string {
	text := "this release is refused, and nothing was changed"
	for _, f := range e.Findings {
		text += "\n    " + f.String()
	}
	return text
}

// AcceptableNames returns the value of the setting accept with which the release would start, or "" if there is none.
func (e *RefusedError) AcceptableNames() string {
	names := slices.Clone(e.accepted)
	for _, f := range e.Findings {
		if f.isFinal {
			return ""
		}
		if !slices.Contains(names, f.Name) {
			names = append(names, f.Name)
		}
	}
	return strings.Join(names, ",")
}

// Package failingwork describes work that fails, in one form for all that do such work: the relay, flows and a module's own worker. The
// console's map, holon top and holon describe show the same list.
package failingwork

import "time"

// Kind says which work fails. Its values are sent between nodes, so they must not change.
type Kind string

// The name of events is that of their subscriber, and the name of runs is that of their flow.
const (
	// RetriedEvents have used an attempt. PostponedEvents wait for an outage to end, or for an upgrade.
	RetriedEvents   Kind = "retried_events"
	PostponedEvents Kind = "postponed_events"
	// Runs try a step again.
	Runs Kind = "runs"
	// Mails wait in the user module's queue after a failure.
	Mails Kind = "mails"
	// Erasures of tenants try a step again. Their name is that of the module.
	Erasures Kind = "erasures"
	// UndoneRuns have ended after a failure, and RefusedRuns after a refusal, since their module started.
	UndoneRuns  Kind = "undone_runs"
	RefusedRuns Kind = "refused_runs"
)

// HasEnded reports whether such work is history, and needs no operator to go on.
func (k Kind) HasEnded() bool { return k == UndoneRuns || k == RefusedRuns }

// Work counts the failing work of one kind and name that a module stores.
type Work struct {
	Kind   Kind   `json:"kind"`
	Module string `json:"module"`
	Name   string `json:"name"`
	Count  int    `json:"count"`
	// Reason is the error of one of them, and At is when its outage began or when it has ended. Both may be unknown.
	Reason string    `json:"reason,omitempty"`
	At     time.Time `json:"at,omitzero"`
}

// Reporter is a module's background worker whose work can fail.
type Reporter interface {
	// FailingWork reads only memory.
	FailingWork() []Work
}

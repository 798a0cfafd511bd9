package admin

import (
	"time"
)

// CandidateList is what GET /candidates answers: where this node would take a call of a module.
type CandidateList struct {
	Node string `json:"node"`
	// RunsGateway says that clients' requests come in here.
	RunsGateway bool        `json:"gateway"`
	Module      string      `json:"module"`
	Major       int         `json:"major"`
	Candidates  []Candidate `json:"candidates"`
	// Pulled are the module's versions that this node has pulled.
	Pulled PulledVersions `json:"pulled,omitempty"`
}

// Candidate is a node that runs the module, and what this node makes of it.
type Candidate struct {
	Node    string `json:"node"`
	Boot    string `json:"boot"`
	Place   string `json:"place"`
	Address string `json:"address"`
	State   string `json:"state"`
	// InFlight are this node's own calls to it.
	InFlight     int       `json:"in_flight"`
	EjectedUntil time.Time `json:"ejected_until,omitzero"`
	// Verdict is "first", "last" or "never"; Why says why, where it is not first.
	Verdict string   `json:"verdict"`
	Reasons []string `json:"why,omitempty"`
}

// When a caller takes a candidate.
const (
	VerdictFirst = "first"
	VerdictLast  = "last"
	VerdictNever = "never"
)

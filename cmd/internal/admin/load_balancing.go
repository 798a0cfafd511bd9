package admin

import (
	"fmt"
	"slices"
	"time"

	"holon/cmd/internal/terminal"
	"holon/modules/gateway"
	"holon/transport/balance"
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

// GuardList is what GET /canary answers: what this node has seen of the routes and modules that it guards.
type GuardList struct {
	Items []balance.GuardState `json:"items"`
}

// CanaryRetryRequest is what POST /canary/retry takes. An empty Version means all that are pulled.
type CanaryRetryRequest struct {
	Name    string `json:"name"`
	Version string `json:"version,omitempty"`
}

// CanaryRetryReply is its answer: the pulls that it has ended.
type CanaryRetryReply struct {
	EndedPulls PulledVersions `json:"ended"`
}

// PulledVersions are versions that a node's guards have taken the traffic from.
type PulledVersions []balance.Pull

// CurrentPulls returns the versions that are pulled now.
func CurrentPulls(guards []balance.GuardState) (out PulledVersions) {
	for _, g := range guards {
		for _, v := range g.Versions {
			if !v.Pulled.IsZero() {
				out = append(out, balance.Pull{Kind: g.Kind, Name: g.Name, Version: v.Version, At: v.Pulled.UTC(), Why: v.Why})
			}
		}
	}
	return out
}

// ForModule returns those of a module.
func (pulls PulledVersions) ForModule(name string) PulledVersions {
	return slices.DeleteFunc(slices.Clone(pulls), func(p balance.Pull) bool { return p.Kind != balance.KindModule || p.Name != name })
}

// ForRoute returns those of a route, and of the handler module that it goes to.
func (pulls PulledVersions) ForRoute(r gateway.RouteState) PulledVersions {
	return slices.DeleteFunc(slices.Clone(pulls), func(p balance.Pull) bool {
		if p.Kind == balance.KindModule {
			return !r.Handler || p.Name != r.Service
		}
		return p.Name != r.Name
	})
}

// HasVersion reports whether a version is among them.
func (pulls PulledVersions) HasVersion(version string) bool {
	return slices.ContainsFunc(pulls, func(p balance.Pull) bool { return p.Version == version })
}

// DescribePulledVersion names the version of a pull in a sentence.
func DescribePulledVersion(p balance.Pull) string {
	if p.Version == "" {
		return fmt.Sprintf("the unnamed version of %s %s", p.Kind, p.Name)
	}
	return fmt.Sprintf("version %s of %s %s", p.Version, p.Kind, p.Name)
}

// RetryCommand is what to type to end a pull.
func RetryCommand(program string, p balance.Pull) string {
	command := program + " canary retry " + terminal.ShellQuote(p.Name)
	if p.Version != "" {
		command += " " + terminal.ShellQuote(p.Version)
	}
	return command
}

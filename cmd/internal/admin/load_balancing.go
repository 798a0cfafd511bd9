package admin

import (
	"fmt"
	"slices"
	"time"

	"holon/cmd/internal/terminal"
	"holon/modules/gateway"
	"holon/transport/balance"
)

// CandidateList lists the nodes to which one node could send a call of a module. GET /candidates returns it.
type CandidateList struct {
	Node string `json:"node"`
	// RunsGateway is true if Node receives client requests.
	RunsGateway bool        `json:"gateway"`
	Module      string      `json:"module"`
	Major       int         `json:"major"`
	Candidates  []Candidate `json:"candidates"`
	// Pulled lists the canary versions of the module to which Node has stopped sending traffic.
	Pulled PulledVersions `json:"pulled,omitempty"`
}

// Candidate is a node that runs the module, as rated by the calling node.
type Candidate struct {
	Node    string `json:"node"`
	Boot    string `json:"boot"`
	Place   string `json:"place"`
	Address string `json:"address"`
	State   string `json:"state"`
	// InFlight counts the calling node's running calls to the candidate.
	InFlight     int       `json:"in_flight"`
	EjectedUntil time.Time `json:"ejected_until,omitzero"`
	// Verdict is VerdictFirst, VerdictLast or VerdictNever. Reasons explains the verdict, and lists any other problems.
	Verdict string   `json:"verdict"`
	Reasons []string `json:"why,omitempty"`
}

// The verdicts on a [Candidate]: it is preferred, used as a last resort, or never used.
const (
	VerdictFirst = "first"
	VerdictLast  = "last"
	VerdictNever = "never"
)

// GuardList is the reply of GET /canary. A guard tracks the failures of each version of a route or module on one node.
type GuardList struct {
	Items []balance.GuardState `json:"items"`
}

// CanaryRetryRequest is the body of POST /canary/retry, which gives traffic to a pulled version again. An empty Version means all
// pulled versions.
type CanaryRetryRequest struct {
	Name    string `json:"name"`
	Version string `json:"version,omitempty"`
}

// CanaryRetryReply lists the versions that get traffic again.
type CanaryRetryReply struct {
	EndedPulls PulledVersions `json:"ended"`
}

// PulledVersions lists canary versions to which a node has stopped sending traffic, because they failed too often.
type PulledVersions []balance.Pull

// CurrentPulls returns the versions that the guards have currently taken out of traffic.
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

// ForModule returns the pulled versions of a module.
func (pulls PulledVersions) ForModule(name string) PulledVersions {
	return slices.DeleteFunc(slices.Clone(pulls), func(p balance.Pull) bool { return p.Kind != balance.KindModule || p.Name != name })
}

// ForRoute returns the pulled versions of a route. For a route to a plain module, it includes that module's versions.
func (pulls PulledVersions) ForRoute(r gateway.RouteState) PulledVersions {
	return slices.DeleteFunc(slices.Clone(pulls), func(p balance.Pull) bool {
		if p.Kind == balance.KindModule {
			return !r.Handler || p.Name != r.Service
		}
		return p.Name != r.Name
	})
}

// HasVersion reports whether the list contains the version.
func (pulls PulledVersions) HasVersion(version string) bool {
	return slices.ContainsFunc(pulls, func(p balance.Pull) bool { return p.Version == version })
}

// DescribePulledVersion returns a phrase such as "version 1.2 of module order".
func DescribePulledVersion(p balance.Pull) string {
	if p.Version == "" {
		return fmt.Sprintf("the unnamed version of %s %s", p.Kind, p.Name)
	}
	return fmt.Sprintf("version %s of %s %s", p.Version, p.Kind, p.Name)
}

// RetryCommand returns the command line that gives traffic to a pulled version again.
func RetryCommand(program string, p balance.Pull) string {
	command := program + " canary retry " + terminal.ShellQuote(p.Name)
	if p.Version != "" {
		command += " " + terminal.ShellQuote(p.Version)
	}
	return command
}

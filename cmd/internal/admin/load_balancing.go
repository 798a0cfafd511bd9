package admin

import (
	"fmt"
	"slices"
	"time"

	"holon/cmd/internal/terminal"
	"holon/modules/gateway/runtime/gatewaystatus"
	"holon/transport/runtime/peers/balance"
)

// CandidateNodeList lists the nodes to which one node could send a call of a module. GET /candidates returns it.
type CandidateNodeList struct {
	Node string `json:"node"`
	// RunsGateway is true if Node receives client requests.
	RunsGateway bool            `json:"gateway"`
	Module      string          `json:"module"`
	Major       int             `json:"major"`
	Candidates  []CandidateNode `json:"candidates"`
	// Pulled lists the canary versions of the module to which Node has stopped sending traffic.
	Pulled PulledCanaryVersions `json:"pulled,omitempty"`
}

// CandidateNode is a node that could receive calls to a module, as rated by the caller's load balancer.
type CandidateNode struct {
	Node    string `json:"node"`
	Boot    string `json:"boot"`
	Place   string `json:"place"`
	Address string `json:"address"`
	State   string `json:"state"`
	// InFlight counts the calling node's running calls to the candidate.
	InFlight     int       `json:"in_flight"`
	EjectedUntil time.Time `json:"ejected_until,omitzero"`
	// Verdict says whether the load balancer prefers this node, uses it as a last resort, or never uses it. Reasons explains the
	// verdict, and lists any other problems.
	Verdict string   `json:"verdict"`
	Reasons []string `json:"why,omitempty"`
}

// The values of CandidateNode.Verdict. The load balancer prefers the node, uses it as a last resort, or never uses it.
const (
	VerdictFirst = "first"
	VerdictLast  = "last"
	VerdictNever = "never"
)

// CanaryStatusList is the reply of GET /canary. It has the failure statistics that a node keeps for each version of a route or module.
type CanaryStatusList struct {
	Items []balance.GuardState `json:"items"`
}

// CanaryRetryRequest is the body of POST /canary/retry, which resumes traffic to a canary version that was stopped for failing. An
// empty Version means all stopped versions.
type CanaryRetryRequest struct {
	Name    string `json:"name"`
	Version string `json:"version,omitempty"`
}

// CanaryRetryReply lists the versions that get traffic again.
type CanaryRetryReply struct {
	EndedPulls PulledCanaryVersions `json:"ended"`
}

// PulledCanaryVersions lists canary versions to which a node has stopped sending traffic, because they failed too often.
type PulledCanaryVersions []balance.Pull

// ListPulledCanaryVersions returns the canary versions that currently get no traffic, because they failed too often.
func ListPulledCanaryVersions(guards []balance.GuardState) (out PulledCanaryVersions) {
	for _, g := range guards {
		for _, v := range g.Versions {
			if !v.Pulled.IsZero() {
				out = append(out, balance.Pull{Kind: g.Kind, Name: g.Name, Version: v.Version, At: v.Pulled.UTC(), Why: v.Why})
			}
		}
	}
	return out
}

// ForModule filters the list down to the versions of the named module.
func (pulls PulledCanaryVersions) ForModule(name string) PulledCanaryVersions {
	return slices.DeleteFunc(slices.Clone(pulls), func(p balance.Pull) bool { return p.Kind != balance.KindModule || p.Name != name })
}

// ForRoute filters the list down to the versions of a route. If the route leads to a module's http.Handler, that module's versions are
// kept too.
func (pulls PulledCanaryVersions) ForRoute(r gatewaystatus.RouteState) PulledCanaryVersions {
	return slices.DeleteFunc(slices.Clone(pulls), func(p balance.Pull) bool {
		if p.Kind == balance.KindModule {
			return !r.Handler || p.Name != r.Service
		}
		return p.Name != r.Name
	})
}

// HasVersion reports whether the list contains the version.
func (pulls PulledCanaryVersions) HasVersion(version string) bool {
	return slices.ContainsFunc(pulls, func(p balance.Pull) bool { return p.Version == version })
}

// DescribeCanaryVersion returns a phrase such as "version 1.2 of module order".
func DescribeCanaryVersion(p balance.Pull) string {
	if p.Version == "" {
		return fmt.Sprintf("the unnamed version of %s %s", p.Kind, p.Name)
	}
	return fmt.Sprintf("version %s of %s %s", p.Version, p.Kind, p.Name)
}

// CanaryRetryCommand returns the command line that resumes traffic to a canary version that was stopped for failing.
func CanaryRetryCommand(program string, p balance.Pull) string {
	command := program + " canary retry " + terminal.ShellQuote(p.Name)
	if p.Version != "" {
		command += " " + terminal.ShellQuote(p.Version)
	}
	return command
}

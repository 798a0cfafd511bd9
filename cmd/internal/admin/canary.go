package admin

import (
	"fmt"
	"slices"

	"holon/cmd/internal/terminal"
	"holon/modules/gateway"
	"holon/transport/balance"
)

// GuardList is what GET /canary answers: what this node has seen of the routes and modules that it guards.
type GuardList struct {
	Items []balance.GuardState `json:"items"`
}

// CanaryRetry is what POST /canary/retry takes. An empty Version means all that are pulled.
type CanaryRetry struct {
	Name    string `json:"name"`
	Version string `json:"version,omitempty"`
}

// CanaryRetried is its answer: the pulls that it has ended.
type CanaryRetried struct {
	Ended Pulls `json:"ended"`
}

// Pulls are versions that a node's guards have taken the traffic from.
type Pulls []balance.Pull

// PullsOf returns the versions that are pulled now.
func PullsOf(guards []balance.GuardState) (out Pulls) {
	for _, g := range guards {
		for _, v := range g.Versions {
			if !v.Pulled.IsZero() {
				out = append(out, balance.Pull{Kind: g.Kind, Name: g.Name, Version: v.Version, At: v.Pulled.UTC(), Why: v.Why})
			}
		}
	}
	return out
}

// OfModule returns those of a module.
func (all Pulls) OfModule(name string) Pulls {
	return slices.DeleteFunc(slices.Clone(all), func(p balance.Pull) bool { return p.Kind != balance.KindModule || p.Name != name })
}

// OfRoute returns those of a route, and of the handler module that it goes to.
func (all Pulls) OfRoute(r gateway.RouteState) Pulls {
	return slices.DeleteFunc(slices.Clone(all), func(p balance.Pull) bool {
		if p.Kind == balance.KindModule {
			return !r.Handler || p.Name != r.Service
		}
		return p.Name != r.Name
	})
}

// Has reports whether a version is among them.
func (all Pulls) Has(version string) bool {
	return slices.ContainsFunc(all, func(p balance.Pull) bool { return p.Version == version })
}

// VersionOf names the version of a pull in a sentence.
func VersionOf(p balance.Pull) string {
	if p.Version == "" {
		return fmt.Sprintf("the unnamed version of %s %s", p.Kind, p.Name)
	}
	return fmt.Sprintf("version %s of %s %s", p.Version, p.Kind, p.Name)
}

// RetryCommand is what to type to end a pull.
func RetryCommand(program string, p balance.Pull) string {
	line := program + " canary retry " + terminal.ShellQuote(p.Name)
	if p.Version != "" {
		line += " " + terminal.ShellQuote(p.Version)
	}
	return line
}

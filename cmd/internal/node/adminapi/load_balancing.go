package adminapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/peers/balance"
	"holon/transport/status"
)

// listCandidates serves GET /candidates, which shows how the load balancer rates each node that has a module. It includes nodes with
// which gossip has lost contact.
func (h *ClusterHandler) listCandidates(r *http.Request) (any, error) {
	var module string
	if err := admin.ParseQuery(r.URL.Query(), map[string]*string{"module": &module}); err != nil {
		return nil, err
	}
	p := h.Settings.Program
	at := slices.IndexFunc(kernel.Contracts(p.Modules), func(c contract.Contract) bool { return c.Module == module })
	if at < 0 {
		return nil, status.New(status.NotFound, "", "unknown module %q; this node knows %s", module, strings.Join(p.ModuleNames(), ", "))
	}
	c := kernel.Contracts(p.Modules)[at]
	out := admin.CandidateNodeList{
		Node: h.Node, RunsGateway: h.Settings.RunsModule(string(contract.Gateway)), Module: module, Major: c.Major, Candidates: []admin.CandidateNode{},
		Pulled: admin.ListPulledCanaryVersions(h.Guards.States()).ForModule(module),
	}
	states, v := h.Instances(module), h.Cluster.View()
	readyLocally := moduleState(v.Self, module) != cluster.Starting && h.Ready()
	for i, at := range slices.Concat(v.Nodes, v.Stale) {
		m, has := at.Module(module)
		if !has {
			continue
		}
		candidate := rateCandidateNode(at, m, at.Name == h.Node, readyLocally, c, states)
		if version := cmp.Or(m.Version, at.Version); at.Name != h.Node && out.Pulled.HasVersion(version) {
			setLoadBalancerVerdict(&candidate, admin.VerdictLast, "its version "+version+" is pulled")
		}
		if i >= len(v.Nodes) {
			candidate.State = admin.StateLost
			setLoadBalancerVerdict(&candidate, candidate.Verdict, "it was lost together with all other nodes, and may still be running")
		}
		out.Candidates = append(out.Candidates, candidate)
	}
	return out, nil
}

// rateCandidateNode returns the load balancer's verdict on a node as the target of a module's calls, with the reasons. isLocal is true
// if the given node is the local node. readyLocally is true if the module is ready on the local node.
func rateCandidateNode(node cluster.Node, module cluster.ModuleState, isLocal, readyLocally bool, moduleContract contract.Contract, connections []dispatch.State) admin.CandidateNode {
	out := admin.CandidateNode{Node: node.Name, Boot: node.Boot, Place: "remote", Address: node.Addr, State: module.State.String(), Verdict: admin.VerdictFirst}
	if node.State != cluster.Ready {
		out.State = node.State.String()
	}
	if isLocal {
		out.Place = "local"
		if !readyLocally {
			setLoadBalancerVerdict(&out, admin.VerdictNever, "it is starting or stopping here")
		}
		return out
	}
	if readyLocally {
		setLoadBalancerVerdict(&out, admin.VerdictNever, "the module is ready on this node, so other nodes get no requests")
	}
	i := slices.IndexFunc(connections, func(s dispatch.State) bool { return s.Instance.Node() == node.Name && s.Instance.Boot() == node.Boot })
	// Gossip carries only the newest major version of the module's contract. The other node may still serve the version needed here,
	// which only an open connection shows.
	if module.Major != moduleContract.Major && (i < 0 || connections[i].Major != moduleContract.Major) {
		setLoadBalancerVerdict(&out, admin.VerdictNever, fmt.Sprintf("it runs major version %d, and this node needs %d", module.Major, moduleContract.Major))
	}
	switch out.State {
	case cluster.Starting.String():
		setLoadBalancerVerdict(&out, admin.VerdictNever, "it is starting")
	case cluster.Draining.String():
		setLoadBalancerVerdict(&out, admin.VerdictLast, "it is draining")
	case cluster.Failing.String():
		setLoadBalancerVerdict(&out, admin.VerdictLast, "its health checks fail")
	}
	if i >= 0 {
		rateByConnectionState(&out, connections[i], moduleContract)
	}
	return out
}

// rateByConnectionState updates a node's load-balancing rating from the calls that were sent to that node. It adds the calls in flight, an
// ejection after failures, missing methods and connection errors.
func rateByConnectionState(c *admin.CandidateNode, s dispatch.State, moduleContract contract.Contract) {
	c.InFlight = s.InFlight
	if !s.Until.IsZero() {
		c.EjectedUntil = s.Until.UTC()
		setLoadBalancerVerdict(c, admin.VerdictLast, "it is ejected: calls to it failed")
	}
	if s.Connected {
		var missing []string
		for _, m := range (contract.Contract{Methods: moduleContract.Methods}).Infos() { // leave out the methods of earlier major versions
			if _, has := slices.BinarySearch(s.Methods, m.Name); !has {
				missing = append(missing, m.Name)
			}
		}
		if len(missing) > 0 {
			setLoadBalancerVerdict(c, c.Verdict, "it lacks the methods "+strings.Join(missing, ", "))
		}
	} else if s.Failed != nil {
		setLoadBalancerVerdict(c, c.Verdict, "no connection: "+s.Failed.Error())
	}
}

// setLoadBalancerVerdict records whether the load balancer picks a node first, last or never, and why. Once the verdict is "never", only
// the reason is added.
func setLoadBalancerVerdict(c *admin.CandidateNode, verdict, reason string) {
	c.Reasons = append(c.Reasons, reason)
	if c.Verdict != admin.VerdictNever {
		c.Verdict = verdict
	}
}

// CanaryHandler shows the failure statistics of canary versions. It also resumes traffic to a version that was stopped for failing.
type CanaryHandler struct{ Guards *balance.Guards }

func (h *CanaryHandler) listCanaries(*http.Request) (any, error) {
	return admin.CanaryStatusList{Items: append([]balance.GuardState{}, h.Guards.States()...)}, nil
}

func (h *CanaryHandler) retryCanaryVersion(_ context.Context, r admin.CanaryRetryRequest) (any, error) {
	ended, err := h.Guards.Retry(r.Name, r.Version)
	return admin.CanaryRetryReply{EndedPulls: append(admin.PulledCanaryVersions{}, ended...)}, err
}

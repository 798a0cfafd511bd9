package adminapi

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/livemap"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/configs/runtime/loader"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/encoding/uuidv7"
	"holon/transport/runtime/peers/balance"
	"holon/transport/status"
)

// ClusterHandler serves the routes that list the cluster's nodes and their status. It also shows which nodes the load balancer could
// choose for a module.
type ClusterHandler struct {
	// Node is the node's name.
	Node     string
	Settings *settings.Settings
	Cluster  *cluster.Cluster
	Peers    admin.PeerClient
	// Instances returns this node's connection and load-balancing state for a module's instances on other nodes.
	Instances func(module string) []dispatch.State
	Guards    *balance.Guards
	// Ready reports whether this node is neither starting nor stopping. Status returns this node's status.
	Ready  func() bool
	Status func(context.Context) admin.NodeStatus
	// MissingModules lists the modules that the cluster had or needs, but that no node runs.
	MissingModules func() []admin.ClusterProblem
}

// clusterStatus serves GET /cluster. It fetches the status of all nodes in parallel, even of nodes with which gossip has lost contact.
func (h *ClusterHandler) clusterStatus(r *http.Request) (any, error) {
	ctx, cancel := context.WithTimeout(r.Context(), nodeStatusTimeout)
	defer cancel()
	v := h.Cluster.View()
	out := admin.ClusterStatus{ServedBy: h.Node, MissingModules: h.MissingModules(), Nodes: make([]admin.NodeReport, len(v.Nodes)+len(v.Stale))}
	var wg sync.WaitGroup
	for i, node := range slices.Concat(v.Nodes, v.Stale) {
		wg.Go(func() { out.Nodes[i] = h.nodeReport(ctx, node, i >= len(v.Nodes)) })
	}
	wg.Wait()
	livemap.SuggestMoveCommands(out.MissingModules, out.UnfinishedMoves(), h.CommandSuggester())
	slices.SortFunc(out.Nodes, func(a, b admin.NodeReport) int { return strings.Compare(a.Node, b.Node) })
	for _, n := range out.Nodes {
		if n.Status != nil {
			out.Warnings = append(out.Warnings, h.missingSettingWarnings(n.Status)...)
		}
	}
	return out, nil
}

// missingSettingWarnings returns a warning for each setting that this node has, but another node lacks for its modules. It checks the
// continuous backup, and the connections that send events to a broker.
func (h *ClusterHandler) missingSettingWarnings(s *admin.NodeStatus) (warnings []string) {
	for _, m := range s.Modules {
		if h.Settings.Config.Backup.To != "" && s.ContinuousBackup == nil && m.Store != nil && m.Store.Postgres == nil {
			warnings = append(warnings, fmt.Sprintf("%s has no continuous backup: node %s has no backup.to, unlike node %s", m.Name, s.Node, h.Node))
		}
		for _, own := range admin.ConfiguredBrokers(h.Settings.Placement(), []string{m.Name}).Outlets {
			if !slices.ContainsFunc(s.Outlets, func(o admin.OutletStatus) bool { return o.Name == own.Name }) {
				warnings = append(warnings, fmt.Sprintf("%s sends nothing to outlet %s: node %s lacks it, unlike node %s", m.Name, own.Name, s.Node, h.Node))
			}
		}
	}
	return warnings
}

// nodeStatusTimeout is how long a peer has to return its status. Collecting a status takes up to CheckTimeout.
const nodeStatusTimeout = CheckTimeout + time.Second

// nodeReport fetches the status of one node. If that fails, the report has the reason instead.
func (h *ClusterHandler) nodeReport(ctx context.Context, node cluster.Node, lost bool) admin.NodeReport {
	out := admin.NodeReport{Node: node.Name, Address: node.Addr, State: node.State.String()}
	if lost {
		out.State = admin.StateLost
	}
	if node.Name == h.Node {
		out.Status = new(h.Status(ctx))
		return out
	}
	switch s, err := h.Peers.Status(ctx, node.Name, admin.StatusRequest{}); {
	case err == nil:
		out.Status = &s
	case node.State == cluster.Starting:
		out.Fault = "it is starting, and does not answer yet"
	case status.CodeOf(err) == status.DeadlineExceeded:
		out.Fault = fmt.Sprintf("no answer on %s within %s", node.Addr, nodeStatusTimeout)
	default:
		out.Fault = status.From(err).Message
	}
	return out
}

func (h *ClusterHandler) listMembers(*http.Request) (any, error) { return h.members(), nil }

// members returns the cluster from this node's point of view.
func (h *ClusterHandler) members() admin.MemberList {
	c := h.Cluster
	v := c.View()
	out := admin.MemberList{ServedBy: h.Node, Cluster: v.Cluster, Nodes: []admin.Member{}, Homes: []admin.ModuleDataLocation{}, Seeds: h.Settings.Config.Join}
	if err := c.JoinError(); err != nil && c.HasSeeds() {
		out.JoinFault = err.Error()
	}
	for _, m := range v.Nodes {
		out.Nodes = append(out.Nodes, newMember(m, m.State.String()))
	}
	for _, m := range v.Stale {
		out.Nodes = append(out.Nodes, newMember(m, admin.StateLost))
	}
	slices.SortStableFunc(out.Nodes, func(a, b admin.Member) int { return strings.Compare(a.Node, b.Node) })
	for _, home := range c.Homes() {
		node, inView := v.Node(home.Node)
		out.Homes = append(out.Homes, admin.ModuleDataLocation{Module: home.Module, Store: home.StoreID, Node: home.Node,
			NodePresent: inView && node.Boot == home.Boot, Starting: inView && node.Boot != home.Boot && node.State == cluster.Starting})
	}
	slices.SortFunc(out.Homes, func(a, b admin.ModuleDataLocation) int { return strings.Compare(a.Module, b.Module) })
	return out
}

func newMember(n cluster.Node, state string) admin.Member {
	m := admin.Member{
		Node: n.Name, Boot: n.Boot, State: state, Modules: []admin.MemberModule{}, Address: n.Addr, Gossip: n.Gossip, Version: n.Version,
		Started: uuidv7.Time(n.Boot),
	}
	for _, placed := range n.Modules {
		if placed.Name != admin.NodeContract.Module {
			m.Modules = append(m.Modules, admin.MemberModule{Name: placed.Name, Major: placed.Major, State: placed.State.String()})
		}
	}
	return m
}

// CommandSuggester returns the helper that suggests a shell command to fix each problem of the cluster. The commands use this node's
// data directory and gossip address.
func (h *ClusterHandler) CommandSuggester() livemap.CommandSuggester {
	program := h.Settings.Program.CommandName()
	isDefault := h.Settings.Origin("data.dir").Layer == loader.FromDefault
	return livemap.CommandSuggester{Program: program, Start: func(module string) string {
		command := admin.SuggestStartCommand(h.members(), program, module, h.Settings.Config.Data.Dir, isDefault).Command
		return terminal.AdaptAdvice(command, program, h.Settings.Program.ExplainFlags)
	}}
}

// moduleState returns the state of a module on a node, or cluster.Starting if the node lacks the module.
func moduleState(n cluster.Node, module string) cluster.State {
	m, _ := n.Module(module)
	return m.State
}

// queryNodes calls query for all nodes in parallel. It returns the replies and the errors in the order of the nodes.
func queryNodes[Reply any](nodes []cluster.Node, query func(cluster.Node) (Reply, error)) ([]Reply, []error) {
	replies, errs := make([]Reply, len(nodes)), make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		wg.Go(func() { replies[i], errs[i] = query(node) })
	}
	wg.Wait()
	return replies, errs
}

// nodesWithModule returns the nodes that have the module, whether it is running there or not.
func nodesWithModule(v *cluster.View, module string) []cluster.Node {
	return slices.DeleteFunc(slices.Clone(v.Nodes), func(n cluster.Node) bool {
		_, has := n.Module(module)
		return !has
	})
}

func nodeNames(nodes []cluster.Node) (names []string) {
	for _, n := range nodes {
		names = append(names, n.Name)
	}
	return names
}

package node

import (
	"net/http"
	"slices"
	"strings"

	"holon/cluster"
	"holon/cmd/internal/admin"
)

func (n *node) listMembers(*http.Request) (any, error) { return n.members(), nil }

// members is the cluster as this node sees it.
func (n *node) members() admin.MemberList {
	c := n.in.Network.cluster
	v := c.View()
	out := admin.MemberList{Asked: n.in.Node.Name, Cluster: v.Cluster, Nodes: []admin.ClusterNode{}, Homes: []admin.MemberHome{}, Seeds: n.in.Settings.Config.Join}
	if err := c.JoinError(); err != nil && c.Seeded() {
		out.JoinFault = err.Error()
	}
	for _, m := range v.Nodes {
		out.Nodes = append(out.Nodes, memberOf(m, m.State.String()))
	}
	for _, m := range v.Stale {
		out.Nodes = append(out.Nodes, memberOf(m, admin.StateLost))
	}
	slices.SortStableFunc(out.Nodes, func(a, b admin.ClusterNode) int { return strings.Compare(a.Node, b.Node) })
	for _, h := range c.Homes() {
		at, here := v.Node(h.Node)
		out.Homes = append(out.Homes, admin.MemberHome{Module: h.Module, Store: h.StoreID, Node: h.Node,
			Here: here && at.Boot == h.Boot, Starting: here && at.Boot != h.Boot && at.State == cluster.Starting})
	}
	slices.SortFunc(out.Homes, func(a, b admin.MemberHome) int { return strings.Compare(a.Module, b.Module) })
	return out
}

func memberOf(n cluster.Node, state string) admin.ClusterNode {
	m := admin.ClusterNode{
		Node: n.Name, Boot: n.Boot, State: state, Modules: []admin.MemberModule{}, Address: n.Addr, Gossip: n.Gossip, Version: n.Version,
		Started: admin.BootTime(n.Boot),
	}
	for _, placed := range n.Modules {
		if placed.Name != admin.NodeContract.Module {
			m.Modules = append(m.Modules, admin.MemberModule{Name: placed.Name, Major: placed.Major, State: placed.State.String()})
		}
	}
	return m
}

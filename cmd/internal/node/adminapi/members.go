package adminapi

import (
	"net/http"
	"slices"
	"strings"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/livemap"
	"holon/configs"
)

func (h *ClusterHandler) listMembers(*http.Request) (any, error) { return h.members(), nil }

// members is the cluster as this node sees it.
func (h *ClusterHandler) members() admin.MemberList {
	c := h.Cluster
	v := c.View()
	out := admin.MemberList{ServedBy: h.Node, Cluster: v.Cluster, Nodes: []admin.Member{}, Homes: []admin.MemberHome{}, Seeds: h.Settings.Config.Join}
	if err := c.JoinError(); err != nil && c.HasSeeds() {
		out.JoinFault = err.Error()
	}
	for _, m := range v.Nodes {
		out.Nodes = append(out.Nodes, memberOf(m, m.State.String()))
	}
	for _, m := range v.Stale {
		out.Nodes = append(out.Nodes, memberOf(m, admin.StateLost))
	}
	slices.SortStableFunc(out.Nodes, func(a, b admin.Member) int { return strings.Compare(a.Node, b.Node) })
	for _, home := range c.Homes() {
		at, here := v.Node(home.Node)
		out.Homes = append(out.Homes, admin.MemberHome{Module: home.Module, Store: home.StoreID, Node: home.Node,
			NodePresent: here && at.Boot == home.Boot, Starting: here && at.Boot != home.Boot && at.State == cluster.Starting})
	}
	slices.SortFunc(out.Homes, func(a, b admin.MemberHome) int { return strings.Compare(a.Module, b.Module) })
	return out
}

func memberOf(n cluster.Node, state string) admin.Member {
	m := admin.Member{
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

// Advice is that of this node, with the addresses that it has.
func (h *ClusterHandler) Advice() livemap.Advice {
	program, isDefault := h.Settings.Program.Name, h.Settings.Origin("data.dir").Layer == configs.FromDefault
	return livemap.Advice{Program: program, Start: func(module string) string {
		return admin.AdviseStart(h.members(), program, module, h.Settings.Config.Data.Dir, isDefault).Command
	}}
}

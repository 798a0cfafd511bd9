package livemap

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"holon/cmd/internal/admin"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
)

// layoutColumns returns the modules from left to right, as the diagram of the cluster shows them. The gateway is first, and each other
// module comes before the modules that it needs. Unrelated modules are sorted by name.
func layoutColumns(all []kernel.Module) []string {
	names := slices.Sorted(slices.Values(kernel.Names(all)))
	needs := make(map[string][]string, len(all))
	unplacedDependents := make(map[string]int, len(all)) // how many modules without a column yet need each module
	for _, m := range all {
		needs[m.Name] = slices.Sorted(slices.Values(m.Needs))
		for _, need := range m.Needs {
			unplacedDependents[need]++
		}
	}
	out := make([]string, 0, len(names))
	var place func(name string)
	place = func(name string) {
		if slices.Contains(out, name) || !slices.Contains(names, name) {
			return
		}
		out = append(out, name)
		for _, need := range needs[name] {
			if unplacedDependents[need]--; unplacedDependents[need] == 0 {
				place(need) // directly after the last module that needs it
			}
		}
	}
	place(string(contract.Gateway))
	for _, name := range names {
		if unplacedDependents[name] == 0 {
			place(name)
		}
	}
	for _, name := range names { // only modules in a dependency cycle, or needed by one, are left
		place(name)
	}
	return out
}

// listDependencies returns the declared calls and events between different modules of the program, sorted.
func listDependencies(all []kernel.Module) []admin.Dependency {
	names := kernel.Names(all)
	out := slices.DeleteFunc(admin.DeclaredDependencies(all), func(d admin.Dependency) bool {
		return d.From == d.To || !slices.Contains(names, d.From) || !slices.Contains(names, d.To)
	})
	slices.SortFunc(out, func(a, b admin.Dependency) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To), cmp.Compare(a.Subscriber, b.Subscriber))
	})
	return slices.Compact(out)
}

// maxRows limits the rows in the diagram of the cluster. Up to maxRows nodes get one row each. In a larger cluster, healthy nodes are
// grouped into at most maxGroups rows.
const (
	maxRows   = 12
	maxGroups = 8
)

// These are the IDs of rows that combine several nodes. They cannot clash with a node's name, which has no spaces.
const (
	unhealthyRowID = "unwell nodes"
	otherRowID     = "other nodes"
	noModulesRowID = "nodes without modules"
)

// layoutRows arranges the nodes in rows for the diagram of the cluster. It also returns the ID of each node's row.
//
// Up to maxRows nodes get one row each. In a larger cluster, healthy nodes with the same modules share a row, and unhealthy nodes come
// first.
func layoutRows(nodes []nodeSample) (rows []admin.LiveMapRow, rowByNode map[string]string) {
	rows, rowByNode = []admin.LiveMapRow{}, make(map[string]string, len(nodes))
	nodes = slices.SortedFunc(slices.Values(nodes), func(a, b nodeSample) int { return strings.Compare(a.name, b.name) })
	if len(nodes) <= maxRows {
		for _, n := range nodes {
			rows = append(rows, newMapRow(rowByNode, n.name, n))
		}
		return rows, rowByNode
	}
	var unhealthy []nodeSample
	groups := make(map[string][]nodeSample)
	for _, n := range nodes {
		if n.healthy() {
			groups[joinModuleNames(n)] = append(groups[joinModuleNames(n)], n)
		} else {
			unhealthy = append(unhealthy, n)
		}
	}
	freeRows := maxRows - min(len(groups), maxGroups)
	for i, n := range unhealthy {
		if i >= freeRows-1 && len(unhealthy) > freeRows {
			rows = append(rows, newMapRow(rowByNode, unhealthyRowID, unhealthy[i:]...))
			break
		}
		rows = append(rows, newMapRow(rowByNode, n.name, n))
	}
	return append(rows, rowsForNodeGroups(groups, rowByNode)...), rowByNode
}

// rowsForNodeGroups returns one row for each group of nodes. If there are more than maxGroups groups, the smallest ones share the last row.
func rowsForNodeGroups(groups map[string][]nodeSample, rowByNode map[string]string) (rows []admin.LiveMapRow) {
	names := slices.SortedFunc(maps.Keys(groups), func(a, b string) int {
		return cmp.Or(cmp.Compare(len(groups[b]), len(groups[a])), strings.Compare(a, b))
	})
	var overflow []nodeSample
	for i, name := range names {
		group := groups[name]
		if i >= maxGroups-1 && len(names) > maxGroups {
			overflow = append(overflow, group...)
			continue
		}
		id := name + " nodes"
		switch {
		case len(group) == 1:
			id = group[0].name
		case name == "":
			id = noModulesRowID
		}
		rows = append(rows, newMapRow(rowByNode, id, group...))
	}
	slices.SortFunc(rows, func(a, b admin.LiveMapRow) int { return strings.Compare(a.ID, b.ID) })
	if len(overflow) > 0 {
		rows = append(rows, newMapRow(rowByNode, otherRowID, overflow...))
	}
	return rows
}

func joinModuleNames(n nodeSample) string {
	names := make([]string, len(n.modules))
	for i, m := range n.modules {
		names[i] = m.Name
	}
	return strings.Join(names, ", ")
}

// newMapRow combines the given nodes into one row of the diagram of the cluster. The row has all their modules, and the worst of their
// states. newMapRow also records the row's ID for each node in rowByNode.
func newMapRow(rowByNode map[string]string, id string, nodes ...nodeSample) admin.LiveMapRow {
	for _, n := range nodes {
		rowByNode[n.name] = id
	}
	first := nodes[0]
	row := admin.LiveMapRow{ID: id, Nodes: len(nodes), State: first.state, Since: first.since, NoDataReason: first.noDataReason, Modules: append([]admin.LiveMapModule{}, first.modules...)}
	for _, n := range nodes[1:] {
		if stateSeverity(n.state) > stateSeverity(row.State) {
			row.State, row.Since, row.NoDataReason = n.state, n.since, n.noDataReason
		}
		for _, m := range n.modules {
			known := slices.IndexFunc(row.Modules, func(o admin.LiveMapModule) bool { return o.Name == m.Name })
			switch {
			case known < 0:
				row.Modules = append(row.Modules, m)
			case stateSeverity(m.State) > stateSeverity(row.Modules[known].State):
				row.Modules[known].State = m.State
			}
			if known >= 0 && m.Home {
				row.Modules[known].Home = true
			}
		}
	}
	if len(nodes) > 1 {
		for i := range row.Modules {
			countNodes(&row.Modules[i], nodes)
		}
	}
	return row
}

// countNodes records how many of a row's nodes run a module, and the node's name if there is only one.
func countNodes(m *admin.LiveMapModule, nodes []nodeSample) {
	for _, n := range nodes {
		if n.runsModule(m.Name) {
			m.Nodes++
			m.Node = n.name
		}
	}
	if m.Nodes > 1 {
		m.Node = ""
	}
}

package cluster

import (
	"maps"
	"slices"
	"strings"
)

// View is a snapshot of the cluster as this node sees it. A View never changes, so do not modify its slices.
type View struct {
	// Version grows by one with each view that this process publishes.
	Version uint64
	// Cluster is the cluster id. It is empty while this node has none.
	Cluster string
	// Self is this node, as it describes itself.
	Self Node
	// Nodes lists all nodes, including this one, sorted by name. Each name occurs once.
	Nodes []Node
	// Stale lists the last known peers if this node has lost gossip contact with all of them at once. This node's own gossip has then
	// probably failed, so calls to those peers may still succeed.
	Stale []Node
	// homeNodes maps a module to the node that has the module's data on its disk. Another node that runs the same module has different
	// data.
	homeNodes map[string]string
}

// Node is one process of the cluster.
type Node struct {
	// Name is the node's name. Boot is a UUIDv7 that is new for each start of the node's process.
	Name, Boot string
	// Addr is the host:port for calls to the node, and Gossip is the host:port for gossip.
	Addr, Gossip string
	Version      string
	State        State
	// Modules lists the modules that the node runs, sorted by name.
	Modules []ModuleState
}

// ModuleState describes a module on a node.
type ModuleState struct {
	// Name is the module's name. If this binary does not know the module, Name is # followed by the hash of the name.
	Name  string
	Major int
	State State
	// Version is the module's own version, if it has one apart from the node's.
	Version string
	// Shared is true if the module's data is in PostgreSQL, so that any node with the module may be called.
	Shared bool
}

// Instance is a module on one node, which a caller can choose as the target of a call.
type Instance struct {
	Node, Boot, Addr string
	// Version is the module's own version. It is empty for most modules.
	Version string
	// State is Ready, Draining or Failing.
	State State
}

// String formats the instance for go-kit, as node~boot@addr;state. The state is "ready" or "draining". Callers choose all instances
// that are not ready last, so the other states need no names of their own.
func (i Instance) String() string {
	s := i.State
	if s != Ready {
		s = Draining
	}
	return i.Node + "~" + i.Boot + "@" + i.Addr + ";" + s.String()
}

// Node returns the current member with the given name. It ignores the vanished peers in View.Stale.
func (v *View) Node(name string) (Node, bool) {
	i, ok := slices.BinarySearchFunc(v.Nodes, name, func(n Node, name string) int { return strings.Compare(n.Name, name) })
	if !ok {
		return Node{}, false
	}
	return v.Nodes[i], true
}

// Peers returns the number of nodes other than this one.
func (v *View) Peers() int { return max(len(v.Nodes)-1, 0) }

// Instances returns the instances at which a module can be called, except those that are still starting. If the module's data is on
// one node's disk, only that node is listed. If the data is in PostgreSQL, every node that runs the module is listed. Current members
// come first, followed by the vanished peers in Stale.
func (v *View) Instances(module string) []Instance { return v.instances(module, false) }

// instances returns the instances at which a module can be called. If includeRestarting is true, it also includes a module that is
// restarting inside a running node.
func (v *View) instances(module string, includeRestarting bool) []Instance {
	var found []Instance
	home, has := v.homeNodes[module]
	for _, nodes := range [...][]Node{v.Nodes, v.Stale} {
		for _, n := range nodes {
			m, placed := n.Module(module)
			if has && n.Name != home && !m.Shared {
				continue
			}
			if s := n.effectiveState(module); s != Starting || includeRestarting && placed && n.State != Starting {
				found = append(found, Instance{Node: n.Name, Boot: n.Boot, Addr: n.Addr, Version: m.Version, State: s})
			}
		}
	}
	return found
}

// runsOnPostgres reports whether a member serves the module from PostgreSQL. A starting module does not count, because the cluster may
// still refuse it.
func (v *View) runsOnPostgres(module string) bool {
	return slices.ContainsFunc(v.Nodes, func(n Node) bool {
		m, _ := n.Module(module)
		return m.Shared && n.effectiveState(module) != Starting
	})
}

// effectiveState combines the states of the node and one of its modules into the state that matters to callers. It returns Starting if
// the node lacks the module.
func (n *Node) effectiveState(module string) State {
	m, ok := n.Module(module)
	switch {
	case !ok || n.State == Starting:
		return Starting
	case n.State == Draining && m.State == Ready:
		return Draining
	default:
		return m.State
	}
}

// Module returns the state of a module on the node, and whether the node has that module.
func (n *Node) Module(name string) (ModuleState, bool) {
	i, ok := slices.BinarySearchFunc(n.Modules, name, func(m ModuleState, name string) int { return strings.Compare(m.Name, name) })
	if !ok {
		return ModuleState{}, false
	}
	return n.Modules[i], true
}

func (n *Node) equal(o *Node) bool {
	return n.Name == o.Name && n.Boot == o.Boot && n.Addr == o.Addr && n.Gossip == o.Gossip && n.Version == o.Version &&
		n.State == o.State && slices.Equal(n.Modules, o.Modules)
}

// equal reports whether two views have the same content, ignoring Version.
func (v *View) equal(o *View) bool {
	eq := func(a, b Node) bool { return a.equal(&b) }
	return maps.Equal(v.homeNodes, o.homeNodes) && v.Cluster == o.Cluster && v.Self.equal(&o.Self) && slices.EqualFunc(v.Nodes, o.Nodes, eq) && slices.EqualFunc(v.Stale, o.Stale, eq)
}

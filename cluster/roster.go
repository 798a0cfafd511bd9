package cluster

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
)

// member is one process of the cluster, as gossip describes it. A node that restarts is a new member with a new boot id.
type member struct {
	nodeRecord
	node, boot, gossipAddr string
}

// roster is the member list: this node, and the peers that memberlist considers alive. memberlist's callbacks take its mutex, so code
// that holds the mutex must not block or call memberlist.
type roster struct {
	mu              sync.Mutex
	moduleNames     map[uint32]string // known module names by hash
	self            member
	appliedMetadata []byte // this node's metadata as memberlist currently has it
	peers           map[string]member
	// pages lists the peers' modules that did not fit into their memberlist metadata. The keys are the peer's memberlist name and the
	// number of the list. revision is the version of this node's own lists.
	pages    map[string]map[uint8]moduleListPage
	revision uint32
}

func newRoster(self member, names map[uint32]string) *roster {
	return &roster{moduleNames: names, self: self, peers: make(map[string]member), pages: make(map[string]map[uint8]moduleListPage)}
}

func (r *roster) put(name string, e member) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.peers[name] = e
}

func (r *roster) remove(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.peers, name)
	delete(r.pages, name)
}

// editOwnRecord calls f to change the description that this node gossips about itself. f runs under mu.
func (r *roster) editOwnRecord(f func(*nodeRecord)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(&r.self.nodeRecord)
	r.revision++
}

func (r *roster) ownMember() member {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.self
	e.modules = slices.Clone(e.modules)
	return e
}

// metadata returns this node's encoded metadata.
func (r *roster) metadata() []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.self.metadata()
}

// setMetadataInMemberlist records the metadata that memberlist currently gossips for this node.
func (r *roster) setMetadataInMemberlist(meta []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.appliedMetadata = bytes.Clone(meta)
}

// memberlistHasCurrentMetadata reports whether memberlist has this node's current metadata.
func (r *roster) memberlistHasCurrentMetadata() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return bytes.Equal(r.appliedMetadata, r.self.metadata())
}

// listPeers returns all peers. The result may contain several processes with the same node name, including this node's name.
func (r *roster) listPeers() []member {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.peers))
}

// newerProcessesWithOwnName returns the processes that use this node's name and started later than this process.
func (r *roster) newerProcessesWithOwnName() []member {
	own := r.ownMember()
	return slices.DeleteFunc(r.listPeers(), func(e member) bool { return e.node != own.node || e.boot <= own.boot })
}

func (r *roster) peerCount() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.peers)
}

// hasPeer reports whether the process with this node name and boot id is a peer, even if another process has taken over the name.
func (r *roster) hasPeer(node, boot string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, ok := r.peers[gossipName(node, boot)]
	return ok
}

// KeysOf returns the ids of the gossip encryption keys that the named member accepts. known is false if there is no such member.
func (r *roster) KeysOf(name string) (keys []uint32, known bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e, known := r.peers[name]
	return e.keys, known
}

// SharesKey reports whether the member at a gossip address accepts one of the given encryption keys.
func (r *roster) SharesKey(addr string, keys []uint32) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.peers {
		if e.gossipAddr == addr && slices.ContainsFunc(e.keys, func(key uint32) bool { return slices.Contains(keys, key) }) {
			return true
		}
	}
	return false
}

// peersWithoutSharedKey returns the sorted names of the peers that share no gossip encryption key with this node. The function has
// reports whether this node has the key with the given id.
func (r *roster) peersWithoutSharedKey(has func(key uint32) bool) (names []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.peers {
		if !slices.ContainsFunc(e.keys, has) && !slices.Contains(names, e.node) {
			names = append(names, e.node)
		}
	}
	slices.Sort(names)
	return names
}

// isAlive reports whether the process with this node name and boot id is a member, and no other process has taken over the name.
func (r *roster) isAlive(node, boot string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if node == r.self.node {
		return boot == r.self.boot
	}
	e, ok := r.peers[gossipName(node, boot)]
	if !ok {
		return false
	}
	for _, o := range r.peers {
		if o.node == node && o.supersedes(&e) {
			return false
		}
	}
	return true
}

// supersedes decides between two processes with the same node name, and reports whether e wins. If only one process has announced that
// it owns the name, that process wins. Otherwise the newer process wins.
func (e *member) supersedes(o *member) bool {
	if e.nameClaimed != o.nameClaimed {
		return e.nameClaimed
	}
	return e.boot > o.boot
}

// view returns a snapshot of the members, sorted by name. Each name is listed once: this process for its own name, and otherwise the
// process that has precedence (see member.supersedes). The result does not depend on the order in which the members were added.
func (r *roster) view() *View {
	r.mu.Lock()
	defer r.mu.Unlock()
	chosen := make(map[string]*member, len(r.peers)+1)
	for _, e := range r.peers {
		if c := chosen[e.node]; c == nil || e.supersedes(c) {
			chosen[e.node] = &e
		}
	}
	chosen[r.self.node] = &r.self
	v := &View{Cluster: r.self.clusterID, Self: r.toNode(&r.self), Nodes: make([]Node, 0, len(chosen))}
	for _, e := range chosen {
		v.Nodes = append(v.Nodes, r.toNode(e))
	}
	slices.SortFunc(v.Nodes, func(a, b Node) int { return strings.Compare(a.Name, b.Name) })
	return v
}

// toNode converts a member to a Node, including the modules that did not fit into the member's metadata. The caller holds mu.
func (r *roster) toNode(e *member) Node {
	n := Node{Name: e.node, Boot: e.boot, Addr: e.addr, Gossip: e.gossipAddr, Version: e.version, State: e.state,
		Modules: make([]ModuleState, 0, len(e.modules))}
	modules := withoutRemovedModules(e.modules)
	for _, p := range r.pages[gossipName(e.node, e.boot)] {
		modules = append(slices.Clip(modules), p.modules...)
	}
	for _, m := range modules {
		name, ok := r.moduleNames[m.hash]
		if !ok {
			name = fmt.Sprintf("#%08x", m.hash)
		}
		n.Modules = append(n.Modules, ModuleState{Name: name, Major: int(m.major), State: m.state, Version: m.version, Shared: m.shared})
	}
	slices.SortFunc(n.Modules, func(a, b ModuleState) int { return strings.Compare(a.Name, b.Name) })
	return n
}

func (r *roster) setGossipAddr(addr string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.self.gossipAddr = addr
}

// peerAddrs returns the gossip addresses of all peers.
func (r *roster) peerAddrs() (addrs []string) {
	for _, e := range r.listPeers() {
		addrs = append(addrs, e.gossipAddr)
	}
	return addrs
}

// addOwnModule adds a module to the list that this node gossips. A module that was listed before in the same version gets its old
// position back.
func (r *roster) addOwnModule(name string, m moduleRecord) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if other, ok := r.moduleNames[m.hash]; ok && other != name {
		return fmt.Errorf("modules %q and %q have the same hash: rename one", other, name)
	}
	if r.self.module(name) != nil {
		return nil
	}
	r.moduleNames[m.hash] = name
	r.revision++
	at := slices.IndexFunc(r.self.modules, func(old moduleRecord) bool { return old.hash == m.hash && old.version == m.version })
	if at < 0 {
		r.self.modules = append(r.self.modules, m)
	} else {
		r.self.modules[at] = m
	}
	return nil
}

// mergeModuleListPages stores received lists of the modules that do not fit into a peer's metadata, and returns the lists that were
// new. It drops a list whose node is not a member yet. A later push/pull exchange delivers that list again.
func (r *roster) mergeModuleListPages(pages []moduleListPage) (newPages []moduleListPage) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range pages {
		if _, here := r.peers[p.gossipName]; !here {
			continue
		}
		known := r.pages[p.gossipName]
		if known == nil {
			known = make(map[uint8]moduleListPage)
			r.pages[p.gossipName] = known
		}
		if old, has := known[p.number]; !has || p.revision > old.revision {
			known[p.number] = p
			newPages = append(newPages, p)
		}
	}
	return newPages
}

// ownModuleListPages returns this node's modules that do not fit into its metadata, split into packet-sized lists.
func (r *roster) ownModuleListPages() []moduleListPage {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.self.moduleListPages(gossipName(r.self.node, r.self.boot), r.revision)
}

// allModuleListPages returns, for all nodes, the lists of modules that do not fit into the node's metadata. It returns no more lists
// than one message may carry.
func (r *roster) allModuleListPages() []moduleListPage {
	all := r.ownModuleListPages()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, pages := range r.pages {
		all = slices.AppendSeq(all, maps.Values(pages))
	}
	return all[:min(len(all), maxPages)]
}

package cluster

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
)

// member is a node as gossip tells of it.
type member struct {
	nodeRecord
	node, boot, gossipAddr string
}

// roster holds the nodes that memberlist believes alive, by gossip name, and this node's own record. Its mutex is taken
// inside memberlist's callbacks and held for nothing but these maps.
type roster struct {
	mu              sync.Mutex
	moduleNames     map[uint32]string // known module names by hash
	self            member
	appliedMetadata []byte // this node's metadata as memberlist has it
	peers           map[string]member
	// pages are the pages of others, by gossip name and number; revision is that of this node's own.
	pages    map[string]map[uint8]modulePage
	revision uint32
}

func newRoster(self member, names map[uint32]string) *roster {
	return &roster{moduleNames: names, self: self, peers: make(map[string]member), pages: make(map[string]map[uint8]modulePage)}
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

// editSelf changes this node's own record.
func (r *roster) editSelf(f func(*nodeRecord)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(&r.self.nodeRecord)
	r.revision++
}

func (r *roster) copySelf() member {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.self
	e.modules = slices.Clone(e.modules)
	return e
}

// metadata returns this node's metadata.
func (r *roster) metadata() []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.self.metadata()
}

// setAppliedMetadata notes what memberlist tells others of this node; applied reports whether that is what they should know.
func (r *roster) setAppliedMetadata(meta []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.appliedMetadata = bytes.Clone(meta)
}

func (r *roster) isMetadataApplied() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return bytes.Equal(r.appliedMetadata, r.self.metadata())
}

// listPeers returns the others as they are, doubles included.
func (r *roster) listPeers() []member {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.peers))
}

// newerRuns returns the runs of this node that have a later boot id than this run.
func (r *roster) newerRuns() []member {
	own := r.copySelf()
	return slices.DeleteFunc(r.listPeers(), func(e member) bool { return e.node != own.node || e.boot <= own.boot })
}

func (r *roster) peerCount() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.peers)
}

// hasPeer reports whether another run of a node is there, superseded or not.
func (r *roster) hasPeer(node, boot string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, ok := r.peers[gossipName(node, boot)]
	return ok
}

// KeysOf returns the keys that a run of a node reads; known is false for one that is not in the cluster.
func (r *roster) KeysOf(name string) (keys []uint32, known bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e, known := r.peers[name]
	return e.keys(), known
}

func (r *roster) SharesKey(addr string, keys []uint32) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.peers {
		if e.gossipAddr == addr && slices.ContainsFunc(e.keys(), func(key uint32) bool { return slices.Contains(keys, key) }) {
			return true
		}
	}
	return false
}

// peersWithoutKey returns the nodes whose key this one has not got, sorted.
func (r *roster) peersWithoutKey(has func(key uint32) bool) (names []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.peers {
		if !slices.ContainsFunc(e.keys(), has) && !slices.Contains(names, e.node) {
			names = append(names, e.node)
		}
	}
	slices.Sort(names)
	return names
}

// isAlive reports whether a run of a node is in the cluster and was not superseded.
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

// supersedes reports whether e is to be shown instead of another run of the same node: the one that made sure of the name,
// else the newer one.
func (e *member) supersedes(o *member) bool {
	if e.nameClaimed != o.nameClaimed {
		return e.nameClaimed
	}
	return e.boot > o.boot
}

// view makes a snapshot: each name once, by name, and this node as itself. It depends on what is in the roster and not on
// how it came there.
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

func (r *roster) toNode(e *member) Node {
	n := Node{Name: e.node, Boot: e.boot, Addr: e.addr, Gossip: e.gossipAddr, Version: e.version, State: e.state,
		Modules: make([]ModuleState, 0, len(e.modules))}
	modules := withoutRemoved(e.modules)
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

// peerAddrs returns those of the nodes that are there.
func (r *roster) peerAddrs() (addrs []string) {
	for _, e := range r.listPeers() {
		addrs = append(addrs, e.gossipAddr)
	}
	return addrs
}

// placeModule adds a module to this node's record. A module that was there before gets its old position.
func (r *roster) placeModule(name string, m moduleRecord) error {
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

// mergePages takes pages of nodes that are here, and returns those that were news. A page that comes before its node comes again with a
// push/pull.
func (r *roster) mergePages(pages []modulePage) (newPages []modulePage) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range pages {
		if _, here := r.peers[p.gossipName]; !here {
			continue
		}
		known := r.pages[p.gossipName]
		if known == nil {
			known = make(map[uint8]modulePage)
			r.pages[p.gossipName] = known
		}
		if old, has := known[p.number]; !has || p.revision > old.revision {
			known[p.number] = p
			newPages = append(newPages, p)
		}
	}
	return newPages
}

// ownPages are this node's pages, allPages those of all nodes.
func (r *roster) ownPages() []modulePage {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.self.pages(gossipName(r.self.node, r.self.boot), r.revision)
}

func (r *roster) allPages() []modulePage {
	all := r.ownPages()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, pages := range r.pages {
		all = slices.AppendSeq(all, maps.Values(pages))
	}
	return all[:min(len(all), maxPages)]
}

package cluster

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
)

// entry is a node as gossip tells of it.
type entry struct {
	record
	node, boot, gossip string
}

// roster holds the nodes that memberlist believes alive, by gossip name, and this node's own record. Its mutex is taken
// inside memberlist's callbacks and held for nothing but these maps.
type roster struct {
	mu     sync.Mutex
	names  map[uint32]string // known module names by hash
	self   entry
	shown  []byte // this node's metadata as memberlist has it
	others map[string]entry
	// books are the pages of others, by gossip name and number; revision is that of this node's own.
	books    map[string]map[uint8]page
	revision uint32
}

func newRoster(self entry, names map[uint32]string) *roster {
	return &roster{names: names, self: self, others: make(map[string]entry), books: make(map[string]map[uint8]page)}
}

func (r *roster) put(name string, e entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.others[name] = e
}

func (r *roster) drop(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.others, name)
	delete(r.books, name)
}

// edit changes this node's own record.
func (r *roster) edit(f func(*record)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(&r.self.record)
	r.revision++
}

func (r *roster) own() entry {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.self
	e.modules = slices.Clone(e.modules)
	return e
}

// meta returns this node's metadata.
func (r *roster) meta() []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.self.metadata()
}

// show notes what memberlist tells others of this node; applied reports whether that is what they should know.
func (r *roster) show(meta []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.shown = bytes.Clone(meta)
}

func (r *roster) applied() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return bytes.Equal(r.shown, r.self.metadata())
}

// all returns the others as they are, doubles included.
func (r *roster) all() []entry {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.others))
}

// newerRuns returns the runs of this node that have a later boot id than this run.
func (r *roster) newerRuns() []entry {
	own := r.own()
	return slices.DeleteFunc(r.all(), func(e entry) bool { return e.node != own.node || e.boot <= own.boot })
}

func (r *roster) peers() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.others)
}

// has reports whether another run of a node is there, superseded or not.
func (r *roster) has(node, boot string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, ok := r.others[gossipName(node, boot)]
	return ok
}

// KeysOf returns the keys that a run of a node reads; known is false for one that is not in the cluster.
func (r *roster) KeysOf(name string) (keys []uint32, known bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e, known := r.others[name]
	return e.keys(), known
}

func (r *roster) SharesKey(addr string, keys []uint32) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.others {
		if e.gossip == addr && slices.ContainsFunc(e.keys(), func(key uint32) bool { return slices.Contains(keys, key) }) {
			return true
		}
	}
	return false
}

// strangers returns the nodes whose key this one has not got, sorted.
func (r *roster) strangers(has func(key uint32) bool) (names []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.others {
		if !slices.ContainsFunc(e.keys(), has) && !slices.Contains(names, e.node) {
			names = append(names, e.node)
		}
	}
	slices.Sort(names)
	return names
}

// alive reports whether a run of a node is in the cluster and was not superseded.
func (r *roster) alive(node, boot string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if node == r.self.node {
		return boot == r.self.boot
	}
	e, ok := r.others[gossipName(node, boot)]
	if !ok {
		return false
	}
	for _, o := range r.others {
		if o.node == node && o.over(&e) {
			return false
		}
	}
	return true
}

// over reports whether e is to be shown instead of another run of the same node: the one that made sure of the name,
// else the newer one.
func (e *entry) over(o *entry) bool {
	if e.claimed != o.claimed {
		return e.claimed
	}
	return e.boot > o.boot
}

// view makes a snapshot: each name once, by name, and this node as itself. It depends on what is in the roster and not on
// how it came there.
func (r *roster) view() *View {
	r.mu.Lock()
	defer r.mu.Unlock()
	chosen := make(map[string]*entry, len(r.others)+1)
	for _, e := range r.others {
		if c := chosen[e.node]; c == nil || e.over(c) {
			chosen[e.node] = &e
		}
	}
	chosen[r.self.node] = &r.self
	v := &View{Cluster: r.self.cluster, Self: r.node(&r.self), Nodes: make([]Node, 0, len(chosen))}
	for _, e := range chosen {
		v.Nodes = append(v.Nodes, r.node(e))
	}
	slices.SortFunc(v.Nodes, func(a, b Node) int { return strings.Compare(a.Name, b.Name) })
	return v
}

func (r *roster) node(e *entry) Node {
	n := Node{Name: e.node, Boot: e.boot, Addr: e.addr, Gossip: e.gossip, Version: e.version, State: e.state,
		Modules: make([]ModuleState, 0, len(e.modules))}
	modules := placed(e.modules)
	for _, p := range r.books[gossipName(e.node, e.boot)] {
		modules = append(slices.Clip(modules), p.modules...)
	}
	for _, m := range modules {
		name, ok := r.names[m.hash]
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
	r.self.gossip = addr
}

// present returns those of the nodes that are there.
func (r *roster) present() (addrs []string) {
	for _, e := range r.all() {
		addrs = append(addrs, e.gossip)
	}
	return addrs
}

// place adds a module to this node's record. A module that was there before gets its old position.
func (r *roster) place(name string, m moduleRecord) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if other, ok := r.names[m.hash]; ok && other != name {
		return fmt.Errorf("modules %q and %q have the same hash: rename one", other, name)
	}
	if r.self.module(name) != nil {
		return nil
	}
	r.names[m.hash] = name
	r.revision++
	at := slices.IndexFunc(r.self.modules, func(was moduleRecord) bool { return was.hash == m.hash && was.version == m.version })
	if at < 0 {
		r.self.modules = append(r.self.modules, m)
	} else {
		r.self.modules[at] = m
	}
	return nil
}

// turn takes pages of nodes that are here, and returns those that were news. A page that comes before its node comes again with a
// push/pull.
func (r *roster) turn(pages []page) (news []page) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range pages {
		if _, here := r.others[p.name]; !here {
			continue
		}
		known := r.books[p.name]
		if known == nil {
			known = make(map[uint8]page)
			r.books[p.name] = known
		}
		if old, has := known[p.number]; !has || p.revision > old.revision {
			known[p.number] = p
			news = append(news, p)
		}
	}
	return news
}

// ownPages are this node's pages, everyPage those of all nodes.
func (r *roster) ownPages() []page {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.self.pages(gossipName(r.self.node, r.self.boot), r.revision)
}

func (r *roster) everyPage() []page {
	all := r.ownPages()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, book := range r.books {
		all = slices.AppendSeq(all, maps.Values(book))
	}
	return all[:min(len(all), maxPages)]
}

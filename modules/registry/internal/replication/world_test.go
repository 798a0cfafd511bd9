package replication_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/registry"
	"holon/modules/registry/internal/lease"
	"holon/modules/registry/internal/replication"
)

// world runs several registry nodes in a synctest bubble, and can inject faults into the calls between them.
type world struct {
	t  require.TestingT
	mu sync.Mutex
	// nodes has the running nodes by name.
	nodes map[string]*node
	boots int
	cut   map[string]bool
	// faultFor returns the fault for the nth call between two nodes. It is nil if there are no faults.
	faultFor func(from, to string, nth int) callFault
	between  map[string]int
	calls    int
	// most is the size of the largest call, in records.
	most int
}

// callFault delays a call, loses the request, or loses the reply.
type callFault struct {
	slow       time.Duration
	lost, deaf bool
}

type node struct {
	replication.Peer
	table    *lease.Table
	spreader *replication.Replicator
	stop     func()
}

var errLost = errors.New("lost")

func newWorld(t require.TestingT, names ...string) *world {
	w := &world{t: t, nodes: make(map[string]*node), cut: make(map[string]bool), between: make(map[string]int)}
	for _, name := range names {
		w.start(name, 0)
	}
	return w
}

// start starts a node as Core does, with a wall clock that is off by skew.
func (w *world) start(name string, skew time.Duration) *node {
	w.mu.Lock()
	w.boots++
	n := &node{Peer: replication.Peer{Node: name, Boot: fmt.Sprint(w.boots)}}
	w.mu.Unlock()
	n.table = lease.New(lease.Params{Node: name + "~" + n.Boot, Now: func() time.Time { return time.Now().Add(skew) }, GuardMin: 1_000_000})
	n.spreader = replication.New(replication.Params{
		Table: n.table, Log: slog.New(slog.DiscardHandler),
		Peers: func() []replication.Peer { return w.others(name) },
		Sync: func(ctx context.Context, to string, r registry.SyncRequest) (reply registry.SyncReply, err error) {
			err = w.call(ctx, name, to, len(r.Records), func(at *node) {
				at.table.Merge(r.Records)
				reply = registry.SyncReply{Wanted: at.table.MergeHeartbeats(r.Pulses)}
			})
			return reply, err
		},
		Fetch: func(ctx context.Context, to string, r registry.FetchRequest) (reply registry.FetchReply, err error) {
			err = w.call(ctx, name, to, 0, func(at *node) { reply = replication.ServeFetch(at.table, r) })
			return reply, err
		},
	})
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	n.spreader.Load(ctx)
	n.spreader.Start(ctx)
	swept, sweeping := context.WithCancel(context.Background())
	var group sync.WaitGroup
	group.Go(func() {
		for tick := time.NewTicker(time.Second); ; {
			select {
			case <-swept.Done():
				tick.Stop()
				return
			case <-tick.C:
				n.table.Sweep()
			}
		}
	})
	n.stop = func() { sweeping(); group.Wait(); n.spreader.Stop() }
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes[name] = n
	return n
}

// end stops a node. It sends its pending changes first, unless crash is true.
func (w *world) end(name string, crash bool) {
	w.mu.Lock()
	n := w.nodes[name]
	w.cut[name] = w.cut[name] || crash
	w.mu.Unlock()
	n.stop()
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.nodes, name)
	delete(w.cut, name)
}

func (w *world) endAll() {
	for _, n := range w.all() {
		w.end(n.Node, false)
	}
}

func (w *world) all() (all []*node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.nodes {
		all = append(all, n)
	}
	slices.SortFunc(all, func(a, b *node) int { return slices.Compare([]byte(a.Node), []byte(b.Node)) })
	return all
}

func (w *world) others(name string) (peers []replication.Peer) {
	for _, n := range w.all() {
		if n.Node != name {
			peers = append(peers, n.Peer)
		}
	}
	return peers
}

func (w *world) isolate(name string, cut bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cut[name] = cut
}

func (w *world) setFaults(faultFor func(from, to string, nth int) callFault) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.faultFor = faultFor
}

// callCount returns the number of calls so far.
func (w *world) callCount() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.calls
}

// call makes a call between two nodes. A call to a disconnected node blocks until its context ends.
func (w *world) call(ctx context.Context, from, to string, records int, do func(*node)) error {
	w.mu.Lock()
	w.calls++
	w.most = max(w.most, records)
	at, cut := w.nodes[to], w.cut[from] || w.cut[to]
	var bad callFault
	if w.faultFor != nil {
		w.between[from+to]++
		bad = w.faultFor(from, to, w.between[from+to])
	}
	w.mu.Unlock()
	if cut {
		<-ctx.Done()
		return ctx.Err()
	}
	if at == nil || bad.lost {
		return errLost
	}
	if bad.slow > 0 {
		<-time.After(bad.slow) // The request arrives even if the caller has given up.
	}
	do(at)
	if bad.deaf {
		return errLost
	}
	return ctx.Err()
}

// known returns the part of a node's leases on which all nodes must agree. It omits the remaining time, which shrinks with each hop.
func known(n *node) []lease.State {
	all := n.table.All()
	for i := range all {
		all[i].Left, all[i].Overdue = 0, false
	}
	return all
}

// requireAgreement requires equal tables on all nodes. It ignores leases that are about to expire, because they expire at slightly
// different times.
func (w *world) requireAgreement() {
	const soon = 10 * time.Second
	all := w.all()
	lasts := make(map[string]bool)
	for _, n := range all {
		for _, s := range n.table.All() {
			lasts[s.ID] = lasts[s.ID] || s.Left > soon
		}
	}
	of := func(n *node) []lease.State {
		return slices.DeleteFunc(known(n), func(s lease.State) bool { return !lasts[s.ID] })
	}
	for _, n := range all[1:] {
		require.Equal(w.t, of(all[0]), of(n), "%s and %s", all[0].Node, n.Node)
	}
}

// anonymous is the caller in tests where ownership does not matter.
var anonymous lease.Caller

func drop(t require.TestingT, table *lease.Table, service, id string) bool {
	was, err := table.Drop(anonymous, service, id)
	require.NoError(t, err)
	return was
}

func (w *world) put(at *node, id string, version int) {
	_, err := at.table.Put(anonymous, "shop", id, registration(version))
	require.NoError(w.t, err)
}

func registration(version int) registry.Registration {
	return registry.Registration{Address: "10.0.0.1:80", Version: fmt.Sprintf("%d.0.0", version)}
}

func ids(n *node) (ids []string) {
	for _, s := range n.table.All() {
		ids = append(ids, s.ID)
	}
	return ids
}

// advanceTime lets time go by in a bubble.
func advanceTime(d time.Duration) { <-time.After(d) }

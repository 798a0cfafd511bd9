package replication

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"holon/modules/registry"
	"holon/modules/registry/runtime/registryadmin"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

const (
	// roundInterval is how often local changes are sent to the other nodes.
	roundInterval = 200 * time.Millisecond
	// callTimeout limits one call to another node.
	callTimeout = 3 * time.Second
	// retryDelay is the pause after a failed call, before the next attempt for that node.
	retryDelay = time.Second
	// These constants limit how much one replication call carries. A lease has at most 10 KB, and a call may have 4 MiB.
	maxRecordsPerCall = 250
	maxPulsesPerCall  = 5000
)

// Table is the part of lease.Table that replication needs.
type Table interface {
	TakeChanges() ([]registry.Record, []registry.Pulse)
	Merge([]registry.Record)
	Records([]registry.Pulse) []registry.Record
	Fetch(afterService, afterID string, limit int) ([]registry.Record, bool)
}

// Peer identifies another registry node. Boot is new for each start, so a node that restarts is a new Peer.
type Peer struct{ Node, Boot string }

// Params holds the dependencies of a Replicator.
type Params struct {
	Table Table
	// Peers returns the other registry nodes that accept calls.
	Peers func() []Peer
	Sync  func(ctx context.Context, node string, r registry.SyncRequest) (registry.SyncReply, error)
	Fetch func(ctx context.Context, node string, r registry.FetchRequest) (registry.FetchReply, error)
	Log   *slog.Logger
}

// Replicator sends the local changes of a table to all other registry nodes, and loads their leases at startup.
type Replicator struct {
	params Params
	group  sync.WaitGroup
	cancel context.CancelFunc

	// mu guards peers. It is locked before the lock of a peerSender.
	mu    sync.Mutex
	peers map[Peer]*peerSender
}

// New returns a Replicator, which sends no changes until Start.
func New(p Params) *Replicator { return &Replicator{params: p, peers: make(map[Peer]*peerSender)} }

// Start begins to send changes in the background, until Stop.
func (rep *Replicator) Start(ctx context.Context) {
	ctx, rep.cancel = context.WithCancel(context.WithoutCancel(ctx))
	rep.group.Go(func() { rep.run(ctx) })
}

// Stop sends the pending changes and ends the background work. That takes at most callTimeout.
func (rep *Replicator) Stop() {
	rep.cancel()
	rep.group.Wait()
}

// run sends the local changes to the peers at each interval, and once more when ctx ends. The calls have their own context, so that
// they can finish after ctx has ended.
func (rep *Replicator) run(ctx context.Context) {
	calls, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	wake.Every(ctx, roundInterval, func(context.Context) { rep.sendPendingChanges(calls, false) })

	defer time.AfterFunc(callTimeout, cancel).Stop()
	rep.waitForSends()
	rep.sendPendingChanges(calls, true)
	rep.waitForSends()
}

// waitForSends waits until no send to a current peer is in flight.
func (rep *Replicator) waitForSends() {
	rep.mu.Lock()
	all := slices.Collect(maps.Values(rep.peers))
	rep.mu.Unlock()
	for _, p := range all {
		p.sendDone.Wait()
	}
}

// sendPendingChanges updates the set of peers, queues the latest changes for each, and starts a send to each peer that has none in
// flight.
func (rep *Replicator) sendPendingChanges(ctx context.Context, final bool) {
	records, pulses := rep.params.Table.TakeChanges()
	rep.mu.Lock()
	defer rep.mu.Unlock()
	peers := rep.params.Peers()
	maps.DeleteFunc(rep.peers, func(k Peer, _ *peerSender) bool { return !slices.Contains(peers, k) })
	for _, k := range peers {
		if rep.peers[k] == nil {
			rep.peers[k] = &peerSender{Peer: k, params: &rep.params, group: &rep.group, needsFullSync: true}
		}
		rep.peers[k].enqueue(records, pulses)
		rep.peers[k].startSend(ctx, final)
	}
}

// PeerReply is one node's reply to a Broadcast, or the error of its call.
type PeerReply struct {
	Node  string
	Reply registry.SyncReply
	Err   error
}

// Broadcast sends a request to all other nodes concurrently, and waits at most callTimeout for their replies.
func (rep *Replicator) Broadcast(ctx context.Context, r registry.SyncRequest) []PeerReply {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	peers := rep.params.Peers()
	out := make([]PeerReply, len(peers))
	var all sync.WaitGroup
	for i, p := range peers {
		all.Go(func() {
			reply, err := rep.params.Sync(ctx, p.Node, r)
			out[i] = PeerReply{p.Node, reply, err}
		})
	}
	all.Wait()
	return out
}

// ErrLearning means that the registry node from which leases were loaded has just started, and may itself lack some leases.
var ErrLearning = status.New(status.Unavailable, "still_learning", "this node was started a short while ago and may not know all leases yet")

// Load fetches all leases from another registry node. It tries the nodes in turn, until one has sent a complete table.
//
// On success loaded is true, and coverageSeconds is for how long that node has been receiving leases (0 if it has all leases). On
// failure retry reports whether another attempt may succeed. retry is false if all other nodes have only just started themselves.
func (rep *Replicator) Load(ctx context.Context) (coverageSeconds int, loaded, retry bool) {
	peers := rep.params.Peers()
	retry = len(peers) == 0
	for _, p := range peers {
		coverageSeconds, err := rep.loadFrom(ctx, p.Node)
		if err == nil {
			return coverageSeconds, true, false
		}
		rep.params.Log.Debug("could not get leases from another registry node", "from", p.Node, "err", err)
		retry = retry || !errors.Is(err, ErrLearning)
	}
	return 0, false, retry
}

// loadFrom fetches all pages of one node's table, and merges them into the local table.
func (rep *Replicator) loadFrom(ctx context.Context, node string) (coverageSeconds int, err error) {
	var after registry.FetchRequest
	for {
		callCtx, cancel := context.WithTimeout(ctx, callTimeout)
		reply, err := rep.params.Fetch(callCtx, node, after)
		cancel()
		if err != nil {
			return 0, err
		}
		rep.params.Table.Merge(reply.Records)
		if !reply.More || len(reply.Records) == 0 {
			if reply.Learning {
				return 0, ErrLearning
			}
			return reply.Hears, nil
		}
		last := reply.Records[len(reply.Records)-1]
		after = registry.FetchRequest{AfterService: last.Service, AfterID: last.ID}
	}
}

// ServeFetch returns one page of the leases and tombstones in t, for a starting registry node that is loading them.
func ServeFetch(t Table, r registry.FetchRequest) registry.FetchReply {
	records, more := t.Fetch(r.AfterService, r.AfterID, maxRecordsPerCall)
	return registry.FetchReply{Records: records, More: more}
}

// States returns the status of replication to each other registry node, sorted by name.
func (rep *Replicator) States() []registryadmin.PeerState {
	rep.mu.Lock()
	defer rep.mu.Unlock()
	out := []registryadmin.PeerState{}
	for _, p := range rep.peers {
		p.mu.Lock()
		out = append(out, registryadmin.PeerState{Node: p.Node, Behind: p.needsFullSync || p.sendingAll})
		p.mu.Unlock()
	}
	slices.SortFunc(out, func(a, b registryadmin.PeerState) int { return strings.Compare(a.Node, b.Node) })
	return out
}

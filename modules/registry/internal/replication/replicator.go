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
	"holon/transport/status"
	"holon/transport/wake"
)

const (
	// roundInterval is the time between two rounds: what a node has written, the others know after that.
	roundInterval = 200 * time.Millisecond
	// callTimeout bounds one call.
	callTimeout = 3 * time.Second
	// retryDelay is how long a node is left alone that did not answer.
	retryDelay = time.Second
	// records and pulses are how many go in one call: a record has 10 KB at the most, a call 4 MiB.
	maxRecordsPerCall = 250
	maxPulsesPerCall  = 5000
)

// Table is the leases of this node.
type Table interface {
	TakeChanges() ([]registry.Record, []registry.Pulse)
	Merge([]registry.Record)
	Records([]registry.Pulse) []registry.Record
	Fetch(afterService, afterID string, limit int) ([]registry.Record, bool)
}

// Peer is another registry node: its name and the run of it.
type Peer struct{ Node, Boot string }

// Params are what a spreader needs.
type Params struct {
	Table Table
	// Peers are the other registry nodes that take calls.
	Peers func() []Peer
	Sync  func(ctx context.Context, node string, r registry.SyncRequest) (registry.SyncReply, error)
	Fetch func(ctx context.Context, node string, r registry.FetchRequest) (registry.FetchReply, error)
	Log   *slog.Logger
}

// Replicator tells the others while it runs.
type Replicator struct {
	params Params
	group  sync.WaitGroup
	cancel context.CancelFunc

	mu    sync.Mutex
	peers map[Peer]*peerSender
}

// New returns a spreader that tells nobody until Start.
func New(p Params) *Replicator { return &Replicator{params: p, peers: make(map[Peer]*peerSender)} }

// Start begins to tell the others. Stop ends it.
func (rep *Replicator) Start(ctx context.Context) {
	ctx, rep.cancel = context.WithCancel(context.WithoutCancel(ctx))
	rep.group.Go(func() { rep.run(ctx) })
}

// Stop tells the others what they have not been told yet, which takes a call's time at most, and returns.
func (rep *Replicator) Stop() {
	rep.cancel()
	rep.group.Wait()
}

func (rep *Replicator) run(ctx context.Context) {
	calls, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	wake.Every(ctx, roundInterval, func(context.Context) { rep.round(calls, false) })

	defer time.AfterFunc(callTimeout, cancel).Stop()
	rep.waitForSends()
	rep.round(calls, true)
	rep.waitForSends()
}

// waitForSends returns when nobody is being told anything.
func (rep *Replicator) waitForSends() {
	rep.mu.Lock()
	all := slices.Collect(maps.Values(rep.peers))
	rep.mu.Unlock()
	for _, p := range all {
		p.sendDone.Wait()
	}
}

// round gives what is new to each peer, and has those told that are not being told just now.
func (rep *Replicator) round(ctx context.Context, final bool) {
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

// PeerReply is what another node has said, or why it has said nothing.
type PeerReply struct {
	Node  string
	Reply registry.SyncReply
	Err   error
}

// Broadcast asks all others at once, and waits for the time of a call at most.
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

// ErrLearning is the answer of a node to Fetch that may not know all leases itself.
var ErrLearning = status.New(status.Unavailable, "still_learning", "this node was started a short while ago and may not know all leases yet")

// Load asks the others, one after the other, for all they have. It reports whether one has told all of it, and for how many
// seconds that one has heard of leases; if not, whether another attempt may help: it does not where all the others are still
// learning themselves.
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

// ServeFetch answers another node's Learn.
func ServeFetch(t Table, r registry.FetchRequest) registry.FetchReply {
	records, more := t.Fetch(r.AfterService, r.AfterID, maxRecordsPerCall)
	return registry.FetchReply{Records: records, More: more}
}

// States are those of all other registry nodes, by name.
func (rep *Replicator) States() []registry.PeerState {
	rep.mu.Lock()
	defer rep.mu.Unlock()
	out := []registry.PeerState{}
	for _, p := range rep.peers {
		p.mu.Lock()
		out = append(out, registry.PeerState{Node: p.Node, Behind: p.needsFullSync || p.sendingAll})
		p.mu.Unlock()
	}
	slices.SortFunc(out, func(a, b registry.PeerState) int { return strings.Compare(a.Node, b.Node) })
	return out
}

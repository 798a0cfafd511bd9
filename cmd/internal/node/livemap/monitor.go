package livemap

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/modules"
	"holon/transport/status"
	"holon/transport/wake"
	"holon/transport/web"
)

const (
	// pulseEvery is how often the nodes are asked, pulseMany how often from manyNodes on.
	pulseEvery = time.Second
	pulseMany  = 2 * time.Second
	manyNodes  = 20
	// pulseWithin is how long a node has to answer.
	pulseWithin = 800 * time.Millisecond
	// pulseLingers is for how long nodes are asked after somebody has looked: who looks now and then finds rates.
	pulseLingers = 10 * time.Second
	// maxFeeds is how many follow at once: the connections of the admin port are few, and an operator needs one.
	maxFeeds = 8
	// stillHere is how often a feed says something when nothing changes.
	stillHere = 15 * time.Second
)

// Monitor makes the map of the cluster while somebody looks at it, once for all who do.
type Monitor struct {
	Node    modules.Node
	Modules []modules.Module
	Cluster *cluster.Cluster
	// Own returns the counts of this node, Ask those of another.
	Own    func() admin.NodeCounters
	Ask    func(ctx context.Context, node string, r admin.CountersRequest) (admin.NodeCounters, error)
	Advice Advice
	Log    *slog.Logger

	roster roster
	// unwatch ends what Start began.
	unwatch func()

	mu     sync.Mutex
	feeds  int
	looked time.Time
	// cancel ends the asking; it is nil while nobody looks.
	cancel  context.CancelFunc
	running sync.WaitGroup
	closed  bool
	// picture is the last one, nil before the first; turned tells of the next.
	picture *picture
	turned  wake.Signal
}

// Start begins to note which modules the cluster has, so that one is missed even if nobody looked when it ended.
func (d *Monitor) Start(context.Context) error {
	views, stop := d.Cluster.Watch()
	d.unwatch = stop
	d.running.Go(func() {
		for v := range views {
			d.roster.note(v, time.Now().UTC())
		}
	})
	return nil
}

// Nowhere lists the modules that are missing, without asking other nodes.
func (d *Monitor) Nowhere() []admin.ClusterProblem {
	nodes := new(seen).take(d.Cluster.View(), d.Cluster.Homes(), nil, time.Now().UTC())
	return nowhere(d.Modules, d.roster.had(), nodes, nil, d.Advice)
}

// look returns the picture and what tells of the next one. It has the nodes asked for a while.
func (d *Monitor) look() (*picture, <-chan struct{}, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return nil, nil, status.New(status.Unavailable, "node_not_ready", "the node is stopping")
	}
	d.looked = time.Now()
	if d.cancel == nil {
		// It is for nobody's request: others may look when the first one has gone.
		ctx, cancel := context.WithCancel(context.Background())
		d.cancel, d.picture = cancel, nil
		d.running.Go(func() { d.run(ctx) })
	}
	return d.picture, d.turned.Next(), nil
}

// over ends the asking when nobody has looked for a while.
func (d *Monitor) over() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.feeds > 0 || time.Since(d.looked) < pulseLingers {
		return false
	}
	d.cancel()
	d.cancel, d.picture = nil, nil
	return true
}

// Close ends it for good.
func (d *Monitor) Close() {
	d.mu.Lock()
	d.closed = true
	if d.cancel != nil {
		d.cancel()
	}
	d.mu.Unlock()
	if d.unwatch != nil {
		d.unwatch()
	}
	d.running.Wait()
}

// run asks the nodes again and again.
func (d *Monitor) run(ctx context.Context) {
	var all seen
	for first := true; ctx.Err() == nil && !d.over(); first = false {
		began := time.Now()
		p := d.draw(ctx, &all)
		p.rates = !first
		d.show(p)
		_ = wake.Sleep(ctx, time.Duration(p.IntervalMS)*time.Millisecond-time.Since(began))
	}
}

// show has a picture seen by those who follow, unless it is the one before.
func (d *Monitor) show(p *picture) {
	text, err := json.Marshal(p.LiveMap)
	if err != nil {
		d.Log.Error("could not encode the pulse", "err", err)
		return
	}
	p.event = fmt.Appendf(nil, "event: map\ndata: %s\n\n", text)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.picture != nil && d.picture.rates && string(d.picture.event) == string(p.event) {
		return
	}
	d.picture = p
	d.turned.Send()
}

// draw asks all nodes at once and draws what they say.
func (d *Monitor) draw(ctx context.Context, all *seen) *picture {
	v, homes := d.Cluster.View(), d.Cluster.Homes()
	replies := d.ask(ctx, v)
	now := time.Now().UTC()
	nodes := all.take(v, homes, replies, now)
	p := &picture{LiveMap: admin.LiveMap{
		ServedBy: d.Node.Name, Version: d.Node.Version, Cluster: v.Cluster, IntervalMS: pulseEvery.Milliseconds(), Modules: columnsOf(d.Modules),
	}}
	if len(v.Nodes) >= manyNodes {
		p.IntervalMS = pulseMany.Milliseconds()
	}
	var rows map[string]string
	p.Rows, rows = rowsOf(nodes)
	p.Edges = linesOf(nodes, rows, now)
	p.Brokers = brokersOf(nodes)
	moves := movesOf(nodes)
	p.Moves = underWay(moves)
	p.Problems = slices.Concat(troublesOf(d.Modules, d.roster.had(), nodes, p.Edges, d.Advice),
		moveTroubles(moves, d.Advice), pullTroubles(nodes, d.Advice), brokerTroubles(p.Brokers, d.Advice))
	AdviseMoving(p.Problems, moves, d.Advice)
	return p
}

// ask has every node of the view tell what it has counted.
func (d *Monitor) ask(ctx context.Context, v *cluster.View) map[string]reply {
	ctx, cancel := context.WithTimeout(ctx, pulseWithin)
	defer cancel()
	nodes := slices.Concat(v.Nodes, v.Stale)
	replies := make([]reply, len(nodes))
	var all sync.WaitGroup
	for i, at := range nodes {
		if at.Name == d.Node.Name {
			own := d.Own()
			replies[i] = reply{counts: &own}
			continue
		}
		all.Go(func() {
			counts, err := d.Ask(ctx, at.Name, admin.CountersRequest{})
			replies[i] = replyOf(counts, err)
		})
	}
	all.Wait()
	out := make(map[string]reply, len(nodes))
	for i, at := range nodes {
		out[at.Name] = replies[i]
	}
	return out
}

// ServeMap answers with the map as it is, with rates.
func (d *Monitor) ServeMap(r *http.Request) (any, error) {
	for {
		p, turned, err := d.look()
		if err != nil {
			return nil, err
		}
		if p != nil && p.rates {
			return p.LiveMap, nil
		}
		select {
		case <-turned:
		case <-r.Context().Done():
			return nil, status.From(r.Context().Err())
		}
	}
}

// ServeFeed sends the map as it is, and then whenever it has changed.
func (d *Monitor) ServeFeed(w http.ResponseWriter, r *http.Request) {
	if !d.enter() {
		web.WriteProblem(w, r, status.New(status.Unavailable, "too_many_feeds", "%d feeds of the map are open already", maxFeeds).
			With(status.DetailRetryAfter, "5").With(status.DetailHint, "GET /pulse has the map as it is"))
		return
	}
	defer d.leave()
	s := web.OpenStream(w, r, "text/event-stream")
	if _, err := s.Write([]byte("retry: 1000\n\n")); err != nil {
		return
	}
	var last *picture
	told := time.Now()
	for {
		p, turned, err := d.look()
		if err != nil {
			return
		}
		var piece []byte
		if p != nil && p != last {
			piece, last = p.event, p
		} else if time.Since(told) >= stillHere {
			piece = []byte(": still here\n\n")
		}
		if piece == nil {
			if s.Wait(turned, stillHere) != nil {
				return
			}
			continue
		}
		if _, err := s.Write(piece); err != nil {
			return
		}
		told = time.Now()
	}
}

// enter begins a feed, if there is room.
func (d *Monitor) enter() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.feeds >= maxFeeds {
		return false
	}
	d.feeds++
	return true
}

func (d *Monitor) leave() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.feeds--
}

// The map shows the modules of a program as columns, the nodes as rows, and what goes between modules as lines. Everything here is
// computed from what is given, so that whoever looks sees the same picture.

// picture is a map, with its event for those who follow.
type picture struct {
	admin.LiveMap

	event []byte
	// rates says that there was an interval to take rates from.
	rates bool
}

package cluster

import (
	"context"
	"fmt"
	"sync"
	"time"

	"holon/cluster/internal/gossiplog"
	"holon/cluster/internal/gossipnet"
	"holon/transport/wake"
)

// nodeEnv holds what all parts of a Cluster share: the parameters, the roster, the log and the signals. It refers to none of those parts.
type nodeEnv struct {
	p      Params
	name   string // node~boot, the gossip name
	roster *roster
	life   *lifecycle
	lines  *gossiplog.Logger

	// news wakes what makes views out of the roster.
	news wake.Signal
	// changed wakes what acts upon views, homes and joins.
	changed wake.Signal
	// newHome has the next view made at once: calls may be waiting for it.
	newHome wake.Signal
	// again has the cluster joined anew at once.
	again wake.Signal
}

// await returns when done does, which it asks after each change and once a second.
func (c *nodeEnv) await(ctx context.Context, done func() bool) error {
	for {
		changed := c.changed.Next()
		if done() {
			return nil
		}
		if err := c.life.pause(ctx, changed, time.Second); err != nil {
			return err
		}
	}
}

// refusal is why a node was not let in; reason is a label of the metric.
type refusal struct{ reason, text string }

func (r refusal) Error() string { return r.text }

const (
	reasonForeign    = "other_cluster"
	reasonUnreadable = "unreadable"
	reasonUnjoined   = "not_joined"
	reasonGarbage    = "garbage"
	reasonUnproved   = gossipnet.ReasonUnproved
	reasonLoopback   = "loopback"
)

// foreign is for a node of another cluster than this one's.
func (c *nodeEnv) foreign(id string) refusal {
	return refusal{reasonForeign, fmt.Sprintf("it belongs to cluster %s, and this node's data dir to cluster %s: use another data dir, or another seed",
		id, c.roster.own().cluster)}
}

// refuse counts a refusal and says so, seldom.
func (c *nodeEnv) refuse(err error, from string) {
	reason := reasonUnreadable
	if r, ok := err.(refusal); ok { //nolint:errorlint // never wrapped
		reason = r.reason
	}
	c.p.Metrics.refused.WithLabelValues(reason).Inc()
	if reason == reasonUnjoined {
		return // usual when nodes start together, and the next join mends it
	}
	attrs := []any{"reason", err.Error(), "from", from, "release", c.p.Version}
	if reason == reasonUnproved {
		attrs = append(attrs, "audit", "refusal")
	}
	c.lines.Warn("refused "+reason, "refused a node", attrs...)
}

// answer is what comes of asking whether a run is alive.
type answer int

const (
	gone   answer = iota // nobody is there, or somebody else
	silent               // nothing came in time: it may be suspended, or cut off
	alive
)

// probe asks whether a run is alive. At this node's own address it is not: the port is this one's now.
func (c *nodeEnv) probe(ctx context.Context, e entry) (is answer) {
	if c.p.Probe == nil || e.addr == c.p.Addr {
		return gone
	}
	over := time.Now().Add(probeTimeout)
	ctx, cancel := context.WithDeadline(ctx, over)
	defer cancel()
	defer func() {
		if p := recover(); p != nil {
			c.lines.Warn("probe", "probe panicked", "panic", p)
			is = gone
		}
	}()
	switch {
	case c.p.Probe(ctx, e.addr, e.node, e.boot):
		return alive
	case time.Until(over) <= 0: // a connection may know of its deadline before the context does
		return silent
	default:
		return gone
	}
}

// probeAll asks all of them at once. It returns the best answer, and the error for one that is alive.
func (c *nodeEnv) probeAll(ctx context.Context, runs []entry) (best answer, double error) {
	answers := make([]answer, len(runs))
	var group sync.WaitGroup
	for i, e := range runs {
		group.Go(func() { answers[i] = c.probe(ctx, e) })
	}
	group.Wait()
	for i, e := range runs {
		if best = max(best, answers[i]); answers[i] == alive {
			double = &DoubleError{Node: e.node, Boot: e.boot, Addr: e.addr}
		}
	}
	return best, double
}

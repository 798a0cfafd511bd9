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
	params     Params
	gossipName string // node~boot, the gossip name
	roster     *roster
	life       *lifecycle
	log        *gossiplog.Logger

	// viewOutdated wakes what makes views out of the roster.
	viewOutdated wake.Signal
	// stateChanged wakes what acts upon views, homes and joins.
	stateChanged wake.Signal
	// homeMoved has the next view made at once: calls may be waiting for it.
	homeMoved wake.Signal
	// rejoinNow has the cluster joined anew at once.
	rejoinNow wake.Signal
}

// waitUntil returns when done does, which it asks after each change and once a second.
func (env *nodeEnv) waitUntil(ctx context.Context, done func() bool) error {
	for {
		changed := env.stateChanged.Next()
		if done() {
			return nil
		}
		if err := env.life.wait(ctx, changed, time.Second); err != nil {
			return err
		}
	}
}

// refusalError is why a node was not let in; reason is a label of the metric.
type refusalError struct{ reason, text string }

func (r refusalError) Error() string { return r.text }

const (
	reasonOtherCluster = "other_cluster"
	reasonUnreadable   = "unreadable"
	reasonNotJoined    = "not_joined"
	reasonGarbage      = "garbage"
	reasonUnproved     = gossipnet.ReasonUnproved
	reasonLoopback     = "loopback"
)

// foreignClusterError is for a node of another cluster than this one's.
func (env *nodeEnv) foreignClusterError(id string) refusalError {
	return refusalError{reasonOtherCluster, fmt.Sprintf("it belongs to cluster %s, and this node's data dir to cluster %s: use another data dir, or another seed",
		id, env.roster.copySelf().clusterID)}
}

// reportRefusal counts a refusal and says so, seldom.
func (env *nodeEnv) reportRefusal(err error, from string) {
	reason := reasonUnreadable
	if r, ok := err.(refusalError); ok { //nolint:errorlint // never wrapped
		reason = r.reason
	}
	env.params.Metrics.refused.WithLabelValues(reason).Inc()
	if reason == reasonNotJoined {
		return // usual when nodes start together, and the next join mends it
	}
	attrs := []any{"reason", err.Error(), "from", from, "release", env.params.Version}
	if reason == reasonUnproved {
		attrs = append(attrs, "audit", "refusal")
	}
	env.log.Warn("refused "+reason, "refused a node", attrs...)
}

// probeResult is what comes of asking whether a run is alive.
type probeResult int

const (
	probeGone     probeResult = iota // nobody is there, or somebody else
	probeTimedOut                    // nothing came in time: it may be suspended, or cut off
	probeAlive
)

// probe asks whether a run is alive. At this node's own address it is not: the port is this one's now.
func (env *nodeEnv) probe(ctx context.Context, e member) (result probeResult) {
	if env.params.Probe == nil || e.addr == env.params.Addr {
		return probeGone
	}
	deadline := time.Now().Add(probeTimeout)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	defer func() {
		if p := recover(); p != nil {
			env.log.Warn("probe", "probe panicked", "panic", p)
			result = probeGone
		}
	}()
	switch {
	case env.params.Probe(ctx, e.addr, e.node, e.boot):
		return probeAlive
	case time.Until(deadline) <= 0: // a connection may know of its deadline before the context does
		return probeTimedOut
	default:
		return probeGone
	}
}

// probeAll asks all of them at once. It returns the best answer, and the error for one that is alive.
func (env *nodeEnv) probeAll(ctx context.Context, runs []member) (best probeResult, duplicateErr error) {
	results := make([]probeResult, len(runs))
	var group sync.WaitGroup
	for i, e := range runs {
		group.Go(func() { results[i] = env.probe(ctx, e) })
	}
	group.Wait()
	for i, e := range runs {
		if best = max(best, results[i]); results[i] == probeAlive {
			duplicateErr = &DoubleError{Node: e.node, Boot: e.boot, Addr: e.addr}
		}
	}
	return best, duplicateErr
}

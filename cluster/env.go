package cluster

import (
	"context"
	"time"

	"holon/cluster/internal/gossiplog"
	"holon/cluster/internal/gossipnet"
	"holon/transport/runtime/wake"
)

// nodeEnv holds what all components of a Cluster share: the parameters, the log, the lifecycle, the wake-up signals and the member
// list. A component that depends on another component refers to it directly, never through nodeEnv.
type nodeEnv struct {
	params     Params
	gossipName string // node~boot
	roster     *roster
	life       *lifecycle
	log        *gossiplog.Logger

	// viewOutdated signals that the View must be rebuilt, because the members have changed or a module is on another node.
	viewOutdated wake.Signal
	// stateChanged wakes all goroutines that wait for a change in the cluster: a new View, an update about a module's node, or
	// progress in joining.
	stateChanged wake.Signal
	// homeMoved signals that a module has moved to another node. The View is then rebuilt without the usual delay, because calls may
	// be waiting for the module.
	homeMoved wake.Signal
	// rejoinNow makes this node dial its seed addresses and some vanished peers at once.
	rejoinNow wake.Signal
}

// waitUntil blocks until done returns true, ctx ends or the cluster stops. It calls done after each stateChanged signal, and once a
// second.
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

// refusalError explains why a node or its message was refused. reason is the label under which the metrics count the refusal.
type refusalError struct{ reason, text string }

func (r refusalError) Error() string { return r.text }

// The reasons for which this node refuses another node or its message. They are values of a metric's label.
const (
	reasonOtherCluster = "other_cluster"
	reasonUnreadable   = "unreadable"
	reasonNotJoined    = "not_joined"
	reasonGarbage      = "garbage"
	reasonUnproved     = gossipnet.ReasonUnproved
	reasonLoopback     = "loopback"
)

// reportRefusal counts and logs that this node has refused another node or its message. The warnings are throttled. An error other
// than a refusalError counts as unreadable input.
func (env *nodeEnv) reportRefusal(err error, from string) {
	reason := reasonUnreadable
	if r, ok := err.(refusalError); ok { //nolint:errorlint // never wrapped
		reason = r.reason
	}
	env.params.Metrics.refused.WithLabelValues(reason).Inc()
	if reason == reasonNotJoined {
		return // normal when nodes start together, and resolved by the next join
	}
	attrs := []any{"reason", err.Error(), "from", from, "release", env.params.Version}
	if reason == reasonUnproved {
		attrs = append(attrs, "audit", "refusal")
	}
	env.log.Warn("refused "+reason, "refused a node", attrs...)
}

// probeResult is the result of checking whether a particular process is alive.
type probeResult int

const (
	probeGone     probeResult = iota // no process, or a different one, listens at the address
	probeTimedOut                    // no response in time: the process may be suspended or cut off
	probeAlive
)

// probe checks whether a member's process responds at its address. If that is this node's own address, the member counts as gone,
// because this process now has the port.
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
	case time.Until(deadline) <= 0: // a connection can reach its deadline before the context reports it
		return probeTimedOut
	default:
		return probeGone
	}
}

package lifecycle

import (
	"context"
	"errors"
	"time"

	"holon/cluster"
	"holon/cmd/internal/node/telemetry"
	"holon/transport/status"
)

// DrainingSince returns when an operator drained the node, or the zero time if the node is not drained.
func (s *State) DrainingSince() time.Time {
	if began := s.drainingSince.Load(); began != nil {
		return *began
	}
	return time.Time{}
}

// announceTimeout limits how long a drain command waits for peers to confirm the new state. Gossip reaches the remaining peers later.
const announceTimeout = 2 * time.Second

// SetDrainState drains the node (cluster.Draining) or returns it to normal service (cluster.Ready). A drained node still serves
// requests, but delivers no events. The peers are notified of the new state. The call fails while the node is starting or stopping.
func (s *State) SetDrainState(ctx context.Context, to cluster.State) error {
	s.drainMu.Lock()
	defer s.drainMu.Unlock()
	c := s.Cluster
	if !s.ready.Load() {
		return status.New(status.Unavailable, "node_not_ready", "node %s is starting or stopping: only a ready node can be drained; try again when it is ready", s.Node)
	}
	if draining := s.drainingSince.Load() != nil; draining == (to == cluster.Draining) {
		return nil
	}
	c.SetState(to)
	if !s.ready.Load() { // a stop has begun meanwhile, and its state must not be overwritten
		c.SetState(cluster.Draining)
		return nil
	}
	if to == cluster.Draining {
		now := time.Now().UTC().Truncate(time.Microsecond)
		s.drainingSince.Store(&now)
		s.Host.PauseRelays()
	} else {
		s.drainingSince.Store(nil)
		s.Host.ResumeRelays()
	}
	s.Log.Info("node state changed", telemetry.AuditKey, "drain", "state", to.String())
	if c.View().Peers() == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	if err := c.Announce(ctx); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return status.From(err)
	}
	return nil
}

package lifecycle

import (
	"context"
	"errors"
	"time"

	"holon/cluster"
	"holon/cmd/internal/node/telemetry"
	"holon/transport/status"
)

// DrainingSince is when the node began to drain, zero where it does not.
func (s *State) DrainingSince() time.Time {
	if began := s.began.Load(); began != nil {
		return *began
	}
	return time.Time{}
}

// announceWithin bounds how long a verb waits for the others to be told; they hear of it later all the same.
const announceWithin = 2 * time.Second

// Turn changes the node's state and tells everybody.
func (s *State) Turn(ctx context.Context, to cluster.State) error {
	s.drainMu.Lock()
	defer s.drainMu.Unlock()
	c := s.Cluster
	if !s.ready.Load() {
		return status.New(status.Unavailable, "node_not_ready", "node %s is starting or stopping: only one that is ready can drain", s.Node)
	}
	if draining := s.began.Load() != nil; draining == (to == cluster.Draining) {
		return nil
	}
	c.SetState(to)
	if !s.ready.Load() { // a stop has begun meanwhile, and has the last word
		c.SetState(cluster.Draining)
		return nil
	}
	if to == cluster.Draining {
		now := time.Now().UTC().Truncate(time.Microsecond)
		s.began.Store(&now)
		s.Host.PauseRelays()
	} else {
		s.began.Store(nil)
		s.Host.ResumeRelays()
	}
	s.Log.Info("node state changed", telemetry.AuditKey, "drain", "state", to.String())
	if c.View().Peers() == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, announceWithin)
	defer cancel()
	if err := c.Announce(ctx); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return status.From(err)
	}
	return nil
}

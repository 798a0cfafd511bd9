package relay

import (
	"context"
	"sync/atomic"
	"time"

	"holon/transport/events/internal/model"
)

const (
	// standInDelay is how long a node of release 0.5 may leave a delivery untouched, before this node delivers its shards too.
	standInDelay = 3 * time.Second
	// standInSample is how many of the oldest deliveries are watched.
	standInSample = 256
)

// standIn decides whether this node delivers the shards that a node of release 0.5 takes too.
//
// Such a node does not say whether it can deliver to a subscriber. Usually it can, and a second sender would only slow it down. So this
// node watches the log, and stands in once a delivery has made no progress. It then continues until that node has gone.
type standIn struct {
	cfg        *Config
	subscriber string
	// contested has the shards to watch. It is nil if there are none.
	contested atomic.Pointer[[]int64]
	isActive  atomic.Bool
	// untouched has the deliveries that were ready for a first attempt at the last check. Only the method check uses it.
	untouched map[int64]bool
}

// claim sets the shards to watch, and returns those that this node must deliver.
func (s *standIn) claim(contested []int64) []int64 {
	if len(contested) == 0 {
		s.contested.Store(nil)
		s.isActive.Store(false)
		return nil
	}
	s.contested.Store(&contested)
	if s.isActive.Load() {
		return contested
	}
	return nil
}

// check looks for a delivery that was ready at the last check too. It is called every standInDelay.
func (s *standIn) check(ctx context.Context) {
	before, contested := s.untouched, s.contested.Load()
	s.untouched = nil
	if contested == nil || s.isActive.Load() {
		return
	}
	open, _, err := s.cfg.Ports.Poller.Poll(ctx, model.Poll{Subscriber: s.subscriber, Shards: *contested, Limit: standInSample})
	if err != nil {
		return // the next heartbeat logs the failure
	}
	s.untouched = make(map[int64]bool)
	seenKeys := make(map[string]bool)
	for _, d := range open {
		isReady := !seenKeys[d.Key] && d.Attempts == 0 && d.Due.IsZero()
		seenKeys[d.Key] = true
		s.untouched[d.ID] = isReady
		if isReady && before[d.ID] {
			s.isActive.Store(true)
			s.cfg.Log.InfoContext(ctx, "events wait for a replica of holon 0.5 or earlier, so this node delivers them too", "subscriber", s.subscriber)
			return
		}
	}
}

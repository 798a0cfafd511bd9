package relay

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"holon/transport/contract"
	"holon/transport/runtime/delivery/jobs"
	"holon/transport/runtime/delivery/model"
)

const (
	// standInDelay is how long a node of release 0.5 may do nothing, before this node delivers its shards too. It outlasts that node's
	// backoff after an outage of the subscriber.
	standInDelay         = maxPause * 6 / 5
	standInCheckInterval = 2 * time.Second
	// standInSample is how many of the oldest deliveries are watched.
	standInSample = 256
)

// standIn decides whether this node delivers the shards that a node of release 0.5 takes too.
//
// Such a node does not say whether it can deliver to a subscriber. Usually it can, and a second sender would then repeat the retries of
// failed jobs. So this node watches the log, and stands in only if nothing else explains why those shards make no progress. It then
// continues until that node has gone.
type standIn struct {
	cfg        *Config
	subscriber string
	queue      *queue
	// contested has the shards to watch. It is nil if there are none.
	contested atomic.Pointer[[]int64]
	isActive  atomic.Bool
	// stalled has the deliveries that were due at stalledSince, and have not changed since. Only the method check uses these fields.
	stalled      []dueDelivery
	stalledSince time.Time
}

// dueDelivery changes with each result that a relay saves.
type dueDelivery struct {
	id, due  int64
	event    string
	attempts int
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

// check is called every standInCheckInterval.
func (s *standIn) check(ctx context.Context) {
	due := s.readDue(ctx)
	hasProgressed := slices.ContainsFunc(s.stalled, func(d dueDelivery) bool { return !slices.Contains(due, d) })
	if len(s.stalled) == 0 || hasProgressed || s.subscriberExplainsWait(ctx, due) {
		s.stalled = due
		s.stalledSince = time.Now()
		return
	}
	if time.Since(s.stalledSince) >= standInDelay {
		s.isActive.Store(true)
		s.cfg.Log.InfoContext(ctx, "events wait for a replica of holon 0.5 or earlier, so this node delivers them too", "subscriber", s.subscriber)
	}
}

// readDue returns the oldest deliveries of the watched shards that could be sent now.
func (s *standIn) readDue(ctx context.Context) (due []dueDelivery) {
	contested := s.contested.Load()
	if contested == nil || s.isActive.Load() {
		return nil
	}
	open, _, err := s.cfg.Ports.Poller.Poll(ctx, model.Poll{Subscriber: s.subscriber, Shards: *contested, Limit: standInSample})
	if err != nil {
		return nil // the next heartbeat logs the failure
	}
	seenKeys := make(map[string]bool)
	for _, d := range open {
		if !seenKeys[d.Key] && d.Due.Before(time.Now()) {
			due = append(due, dueDelivery{id: d.ID, due: d.Due.Unix(), event: d.EventID, attempts: d.Attempts})
		}
		seenKeys[d.Key] = true
	}
	return due
}

// subscriberExplainsWait reports whether the subscriber accepts no events, runs the job of a due delivery, or may have no slot for it.
func (s *standIn) subscriberExplainsWait(ctx context.Context, due []dueDelivery) bool {
	if s.queue.isBackingOff() {
		return true
	}
	declared := slices.IndexFunc(s.cfg.Subscribers, func(other contract.Subscriber) bool { return other.Name == s.subscriber })
	limits := jobs.LimitsOf(s.cfg.Subscribers[declared])
	if limits.IsBatched() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, standInCheckInterval)
	defer cancel()
	running, err := model.AskForJobs(ctx, s.cfg.Publisher, s.subscriber, model.JobRequest{})
	isDue := func(j model.RunningJob) bool {
		return slices.ContainsFunc(due, func(d dueDelivery) bool { return d.event == j.Event })
	}
	return err != nil || slices.ContainsFunc(running, isDue) || len(running) >= cmp.Or(limits.PerTopic, limits.Total)
}

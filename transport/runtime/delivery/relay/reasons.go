package relay

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"holon/transport/runtime/delivery/model"
)

// pausedPrefix begins the reason of a delivery that waits because the relay backs off from its subscriber, topic or tenant. On PostgreSQL,
// the sender saves such a reason for a delivery that has met the failure, and other nodes conclude that the rest waits too.
const pausedPrefix = "paused: "

// waitReasons finds out why the deliveries to one subscriber wait. The log has the reason only for a delivery that has been sent.
type waitReasons struct {
	relay      *Relay
	subscriber string
	// first has the oldest open delivery of each event key.
	first map[string]model.Delivery
	// pauses has the reasons for which the relay backs off.
	pauses map[pauseScope]string
}

// pauseScope says which deliveries a pause holds. The empty topic stands for all. tenant counts only if isOneTenant is true.
type pauseScope struct {
	topic, tenant string
	isOneTenant   bool
}

// scopesOf returns the scopes that include a delivery, the narrowest first.
func scopesOf(topic, key string) []pauseScope {
	tenant := tenantOfKey(key)
	return []pauseScope{{topic, tenant, true}, {"", tenant, true}, {topic: topic}, {}}
}

// reason returns the reason of the deliveries that a pause holds.
func (s pauseScope) reason(cause string) string {
	if s.isOneTenant {
		cause = describeTenant(s.tenant) + ": " + cause
	}
	return pausedPrefix + withTopic(s.topic, cause)
}

// ExplainWaits sets the reason of each waiting or retrying delivery in a list, unless its own last failure is the reason. It gives the
// same reason on each of the module's nodes.
func (r *Relay) ExplainWaits(ctx context.Context, entries []model.Entry) {
	waiting := make(map[string][]*model.Entry)
	for i, e := range entries {
		if e.State == model.Waiting || e.State == model.Retrying {
			waiting[e.Subscriber] = append(waiting[e.Subscriber], &entries[i])
		}
	}
	for subscriber, list := range waiting {
		w := waitReasons{relay: r, subscriber: subscriber, first: make(map[string]model.Delivery), pauses: make(map[pauseScope]string)}
		w.explain(ctx, list)
	}
}

func (w *waitReasons) explain(ctx context.Context, entries []*model.Entry) {
	keys := make(map[string]bool)
	for _, e := range entries {
		keys[e.Event.Key] = true
	}
	obstacle := w.relay.coordinator.obstacle(w.subscriber)
	_, hasStarted := w.relay.coordinator.replicas()
	switch {
	case obstacle != "" || !hasStarted:
	case !w.relay.cfg.Ports.Shared:
		w.readQueue(keys)
	default:
		if err := w.readLog(ctx, slices.Collect(maps.Keys(keys))); err != nil { // the relay reads the log in the same way
			obstacle = "could not read deliveries: " + model.FirstLine(err.Error(), MaxPauseReasonLength)
		}
	}
	for _, e := range entries {
		switch reason := cmp.Or(obstacle, w.reasonFor(e)); {
		case reason == "" || reason == e.Reason:
		case e.State == model.Retrying && e.Reason != "":
			e.Reason = reason + "; last error: " + e.Reason
		default:
			e.Reason = reason
		}
	}
}

// readLog fills w from a log on PostgreSQL, because any node may be the one that delivers.
func (w *waitReasons) readLog(ctx context.Context, keys []string) error {
	poller := w.relay.cfg.Ports.Poller
	page, err := poller.Next(ctx, w.subscriber, keys)
	if err != nil {
		return err
	}
	for _, d := range slices.Backward(page.Open) {
		w.first[d.Key] = d
	}
	query := model.Poll{Subscriber: w.subscriber, Limit: ReadBatchSize}
	for shard := range int64(model.Shards) {
		query.Shards = append(query.Shards, shard)
	}
	oldest, _, err := poller.Poll(ctx, query)
	for _, d := range oldest {
		scopes := scopesOf(d.Topic, d.Key)
		if i := slices.IndexFunc(scopes, func(s pauseScope) bool { return strings.HasPrefix(d.Reason, s.reason("")) }); i >= 0 {
			w.pauses[scopes[i]] = d.Reason
		}
	}
	if s := w.relay.subscribers[w.subscriber]; s != nil {
		w.readPauses(s)
	}
	return err
}

// readQueue fills w from the memory of this node, which is the only one on SQLite.
func (w *waitReasons) readQueue(keys map[string]bool) {
	s := w.relay.subscribers[w.subscriber]
	w.readPauses(s)
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	for key := range keys {
		if queued := s.queue.keys.byKey[key]; len(queued) > 0 {
			w.first[key] = queued[0].Delivery
		}
	}
}

// readPauses adds the pauses of this node, if it delivers to the subscriber.
func (w *waitReasons) readPauses(s *subscriberRelay) {
	state := s.stateOfStore()
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	if !s.reader.deliversAnyKeys() {
		return
	}
	for _, g := range s.queue.keys.groups {
		if !g.isAside {
			w.addPause(pauseScope{topic: g.topic}, &g.backoff)
			for tenant, l := range g.failing {
				w.addPause(pauseScope{g.topic, tenant, true}, &l.backoff)
			}
		}
	}
	switch {
	case state.IsPaused:
		w.pauses[pauseScope{}] = pausedPrefix + state.Reason
	case s.publisher.sends.Closed():
		w.pauses[pauseScope{}] = pausedPrefix + errHeld.Error()
	case s.publisher.draining.Load():
		w.pauses[pauseScope{}] = pausedPrefix + errDraining.Error()
	}
}

func (w *waitReasons) addPause(scope pauseScope, b *backoff) {
	if b.isActive() {
		w.pauses[scope] = scope.reason(b.reason)
	}
}

// reasonFor returns why a delivery waits although some node can deliver it. It returns "" if the stored reason applies.
func (w *waitReasons) reasonFor(e *model.Entry) string {
	first, hasFirst := w.first[e.Event.Key]
	hasOwnReason := e.Reason != "" && !isPauseReason(e.Reason)
	var pause string
	for _, scope := range scopesOf(e.Event.Topic, e.Event.Key) {
		pause = cmp.Or(pause, w.pauses[scope])
	}
	switch {
	case hasFirst && (first.EventID != e.Event.ID || first.Replay != e.Replay):
		return "behind event " + first.EventID + " of its key"
	case e.Due.After(time.Now()), hasOwnReason && e.State == model.Waiting:
		return ""
	case pause != "":
		return pause
	case e.Reason != "" || time.Since(e.Event.Time) <= RecheckInterval:
		return ""
	default:
		return "the subscriber is busy with this event or with others"
	}
}

// withTopic names the topic before a reason, if there is one.
func withTopic(topic, reason string) string {
	if topic == "" {
		return reason
	}
	return topic + ": " + reason
}

func describeTenant(id string) string {
	if id == "" {
		return "no tenant"
	}
	return "tenant " + id
}

func isPauseReason(reason string) bool { return strings.HasPrefix(reason, pausedPrefix) }

// unreachableReason is the reason of the deliveries to a subscriber that none of the publisher's nodes can reach.
func unreachableReason(publisher, subscriber string) string {
	return fmt.Sprintf("no node of %s reaches a node with %s: start one, or check that it has joined (holon members)", publisher, subscriber)
}

// unknownReason is the reason of the deliveries to a subscriber that none of the publisher's nodes has.
func unknownReason(publisher, subscriber string) string {
	return fmt.Sprintf("no running node of %s knows %s: deploy a release or settings that have it, or drop its events", publisher, subscriber)
}

package delivery

import (
	"context"
	"fmt"

	"holon/transport/contract"
	"holon/transport/runtime/delivery/model"
)

// Watcher is a callback that every running instance of a module calls for the events of a topic. modules.Watch and
// modules.Missed create watchers for a module.
type Watcher struct {
	topic contract.TopicInfo
	call  func(context.Context, *model.Event) error
}

// Watch returns a Watcher that calls fn for each event of a topic, after the event's commit. Nothing is stored or retried.
// docs/reference/delivery.md has the guarantees.
func Watch[E any](t contract.Topic[E], fn func(ctx context.Context, e E)) Watcher {
	return Watcher{topic: t.Info(), call: withDecodedPayload(func(ctx context.Context, e E) error {
		if fn != nil {
			fn(ctx, e)
		}
		return nil
	})}
}

// Missed returns a Watcher that calls fn when this instance has missed events of the topics that it watches. fn is called in these cases,
// of which the first three are reasons in the metric holon_watch_dropped_total:
//
//   - "full": 4,096 events or 16 MiB were waiting for the instance, so the oldest events of the busiest tenant were dropped.
//   - "unreachable": the publishing node could not reach the instance for 3 seconds, or lost the connection while sending. fn is called
//     when the instance is reachable again.
//   - "failed": a watcher panicked, or the event has a later schema than this release knows.
//   - The cluster considered the instance's node dead. fn is called with the next event, if the node returns within an hour.
//   - A node of the publishing module has crashed, and the instance's node does not read that module's log on PostgreSQL.
//   - The publisher's log on PostgreSQL was not read for 30 seconds, or the database has restarted, failed over or been restored.
//
// In a module with tenants, fn is called for each tenant that has lost events, with that tenant in its context. If the context has no
// tenant, any tenant may have lost events.
//
// If the instance's node does not run the publishing module, the instance also misses events in these cases, and fn is not called:
//
//   - The other nodes have not yet seen that the instance's node is ready.
//   - The publishing nodes run a release of the program that does not declare the watcher.
func Missed(fn func(ctx context.Context)) Watcher {
	return Watcher{call: func(ctx context.Context, _ *model.Event) error {
		if fn != nil {
			fn(ctx)
		}
		return nil
	}}
}

// Topic describes the topic that is watched. Its name is empty if [Missed] has created the watcher, because such a watcher has no
// topic.
func (w Watcher) Topic() contract.TopicInfo { return w.topic }

// Call decodes an event and passes it to the watcher's function. It fails if the event cannot be decoded. Pass nil as the event if
// [Missed] has created the watcher. Modules do not need Call.
func (w Watcher) Call(ctx context.Context, e *model.Event) error {
	if e == nil {
		return w.call(ctx, nil)
	}
	if e.Schema > w.topic.Schema {
		return fmt.Errorf("%s has schema %d, and this release knows schema %d: upgrade this node", e.Topic, e.Schema, w.topic.Schema)
	}
	return w.call(model.ContextOf(ctx, e), e)
}

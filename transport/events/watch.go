package events

import (
	"context"
	"fmt"

	"holon/transport/contract"
)

// Watcher is a function that every running instance of a module calls for the events of a topic. [Watch] and [Missed] make one,
// and modules.Watches takes a list of them.
type Watcher struct {
	topic contract.TopicInfo
	call  func(context.Context, *Event) error
}

// Watch calls fn for each event of a topic, on every running instance of the module, after the event's commit. Nothing is stored
// and nothing is retried: an instance gets an event at most once, and does not catch up on earlier ones. Use it to feed streams
// and to empty caches. Use [On] for work that must be done.
//
// An instance calls its watchers one after the other. A slow one delays only these, and loses events when 4,096 are waiting.
// The context has no user and no transaction, and ends when the module stops.
func Watch[E any](t contract.Topic[E], fn func(ctx context.Context, e E)) Watcher {
	return Watcher{topic: t.Info(), call: decoding(func(ctx context.Context, e E) error {
		fn(ctx, e)
		return nil
	})}
}

// Missed calls fn when this instance learns that it has missed events of the topics that it watches, because it was too slow,
// could not be reached, or a watcher failed. It does not learn of events that a node had not sent yet when it crashed.
func Missed(fn func(ctx context.Context)) Watcher {
	return Watcher{call: func(ctx context.Context, _ *Event) error {
		fn(ctx)
		return nil
	}}
}

// Topic describes the topic that is watched. Its name is empty for a watcher from [Missed].
func (w Watcher) Topic() contract.TopicInfo { return w.topic }

// Hear calls the watcher's function; modules do not need it. It fails for an event that it cannot read. A watcher from [Missed]
// takes nil.
func (w Watcher) Hear(ctx context.Context, e *Event) error {
	if e == nil {
		return w.call(ctx, nil)
	}
	if e.Schema > w.topic.Schema {
		return fmt.Errorf("%s has schema %d, and this release knows schema %d: upgrade this node", e.Topic, e.Schema, w.topic.Schema)
	}
	return w.call(withTrace(ctx, e.Trace), e)
}

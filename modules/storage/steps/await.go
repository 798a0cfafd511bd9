package steps

import (
	"time"

	"holon/modules/runtime/work/flow"
	"holon/transport/contract"
)

// ErrTimeout is the error of [Await] and [AwaitFirst]. Test for it with errors.Is.
var ErrTimeout error = flow.ErrTimeout

// Await returns the run's next event of a topic, which needs a modules.Signal. The event may have come earlier, even before the start. If none
// comes within timeout, Await returns [ErrTimeout]. A timeout of 0 leaves only the flow's Deadline.
func Await[E any](r *Run, topic contract.Topic[E], timeout time.Duration) (event E, err error) {
	_, err = AwaitFirst(r, timeout, Event(topic, &event))
	return event, err
}

// AwaitFirst is like [Await], for the first to arrive of several events. It returns the name of that event's topic. Each topic may appear once.
func AwaitFirst(r *Run, timeout time.Duration, events ...Awaitable) (topic string, err error) {
	choices := make([]flow.Choice, len(events))
	for i, e := range events {
		choices[i] = e.choice()
	}
	return (*flow.Execution)(r).Await(timeout, choices...)
}

// Awaitable is an [Awaited] of any type of event.
type Awaitable interface{ choice() flow.Choice }

// Awaited is the result of [Event].
type Awaited[E any] struct{ wanted flow.Choice }

func (a Awaited[E]) choice() flow.Choice { return a.wanted }

// Event selects the events of a topic for [AwaitFirst], which stores the chosen event in the variable that into points to. into may be nil.
func Event[E any](topic contract.Topic[E], into *E) Awaited[E] {
	receive := func(event any) {
		if into != nil {
			*into = *event.(*E)
		}
	}
	return Awaited[E]{flow.Choice{Topic: topic.Name, New: func() any { return new(E) }, Receive: receive}}
}

// Since discards the events that have arrived before t. Take t from [Run.Now], before the step that asks for the event.
func (a Awaited[E]) Since(t time.Time) Awaited[E] {
	a.wanted.Since = t
	return a
}

// If selects only the events for which accept returns true. The others stay for a later await.
func (a Awaited[E]) If(accept func(E) bool) Awaited[E] {
	a.wanted.Accept = func(event any) bool { return accept(*event.(*E)) }
	return a
}

package contract

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"time"
)

// Topic describes a kind of event that a module publishes. The event type E must survive encoding without loss; docs/reference/calls.md has
// the rules.
//
// A subscriber may run another release, and may get events again that are days old. So add fields freely, but to rename or retype one, give E
// a method ConvertFromV1(old) E that takes the old type. Without it such events wait.
type Topic[E any] struct {
	// Name has the form "<module>.<past participle>" in snake_case, such as "order.created". It must be unique in the program.
	Name string
	// Schema is the version number of the event type's structure. It starts at 1.
	Schema int
	// Key returns what an event is about, such as the ID of an order. A subscriber gets the events with the same key in order.
	//
	// Key may be nil if the topic's events come only from external brokers or webhooks. Each event then uses the key of the broker's
	// message, or else the message's id.
	Key func(E) string
	// Version returns the version of the changed entity, such as an order, after the event. Subscribers use it to recognise outdated
	// events. The version must increase with every event for the same key, across all topics.
	//
	// Version may be nil if each key has only one event, or if the topic's events come from external brokers or webhooks. The version is
	// then 0.
	Version func(E) int64
	// Staged lets events.PublishIn publish the topic in an application's own transaction. On PostgreSQL, all events that the module
	// publishes then pass through a staging table, so that they stay in order.
	Staged bool
	// ConcernsAllTenants declares that each event is about something that all tenants share, such as an account. In a program with tenants,
	// the topic's handlers and jobs then get a context from [ContextValue.All], whatever the tenant of the publisher. The topic's module
	// must have the part modules.SharedByTenants.
	ConcernsAllTenants bool
}

// Info returns the topic's description without type parameters.
func (t Topic[E]) Info() TopicInfo {
	return TopicInfo{Name: t.Name, Schema: t.Schema, Event: reflect.TypeFor[E](), Staged: t.Staged, ConcernsAllTenants: t.ConcernsAllTenants}
}

// Fact wraps e as an event of this topic, ready to be passed to events.Outbox.Publish.
func (t Topic[E]) Fact(e E) Fact {
	f := Fact{Topic: t.Name, Schema: t.Schema, Event: e, Staged: t.Staged}
	if t.Key != nil {
		f.Key = t.Key(e)
	}
	if t.Version != nil {
		f.Version = t.Version(e)
	}
	return f
}

// Decode parses the JSON of an event that has arrived from a broker or webhook, and returns the event ready to be published. It
// returns an error if the JSON does not fit E, or if Key returns an empty key. A panic in a function of the topic or in a method of E
// becomes an error too.
func (t Topic[E]) Decode(data []byte) (Fact, error) { return t.DecodeWith(json.Unmarshal, data) }

// DecodeWith is like [Topic.Decode], but parses the JSON with the function unmarshal.
func (t Topic[E]) DecodeWith(unmarshal func(data []byte, to any) error, data []byte) (f Fact, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	var e E
	if err := unmarshal(data, &e); err != nil {
		return Fact{}, err
	}
	if f = t.Fact(e); t.Key != nil && f.Key == "" {
		return Fact{}, errors.New("the field that the topic takes its key from is missing or empty")
	}
	return f, nil
}

// TopicInfo describes a [Topic] without type parameters, so that different topics can be kept in one list.
type TopicInfo struct {
	Name   string
	Schema int
	Event  reflect.Type
	Staged bool

	ConcernsAllTenants bool
}

// Module returns the name of the module that owns the topic, which is the part of Name before the dot.
func (i TopicInfo) Module() string { return modulePrefix(i.Name) }

// AnyTopic is a [Topic] of any event type.
type AnyTopic interface{ Info() TopicInfo }

// Fact is an event that a module is about to publish. Create one with [Topic.Fact].
type Fact struct {
	Topic   string
	Schema  int
	Key     string
	Version int64
	Event   any
	Staged  bool
}

// Subscriber declares a named consumer of topics, which may belong to other modules or to its own. Each subscriber of a topic gets its
// own delivery of every event. Pass it to modules.Subscribe, which fills in Topics, Forgets and HasJobs.
type Subscriber struct {
	// Name has the form "<module>.<purpose>" in snake_case. A handler that gets another subscriber can keep its waiting events; see
	// modules.TakeHandler.
	Name   string
	Topics []AnyTopic
	// Replayable allows an operator to deliver past events to the subscriber again.
	Replayable bool
	// Forgets declares that the subscriber can delete its data about an entity, with a modules.Forget handler. holon can then repair
	// the subscriber's data automatically after either the subscriber or the publisher is restored from a backup.
	Forgets bool
	// Timeout limits each attempt of a job (modules.Job). 0 means the setting delivery.timeout, which always limits the transaction of a
	// modules.On handler.
	//
	// Concurrency is the number of jobs that a node runs at once, up to 1024. 0 means 64 for each topic, or 64 in all if Timeout is set.
	// The events are spread over all nodes of the subscriber's module. A subscriber that sets Forgets cannot set either field.
	Timeout     time.Duration
	Concurrency int
	// Retry lists the pauses after failed attempts: up to 20, each from 1 ms to 24 h. If the attempt after the last pause fails too, the
	// delivery is parked. nil means the setting delivery.retry, and an empty list parks after the first failure.
	Retry []time.Duration
	// Optional leaves the subscriber out of a program in which no module publishes any of its topics. Such a program can then use the
	// topics' names for events of its own.
	Optional bool
	// HasJobs is true if one of the subscriber's handlers is a modules.Job. Each event is then delivered separately, and does not delay
	// events with other keys. A Timeout or a Concurrency has the same effect. All other subscribers, and those that set Forgets, get
	// their events in batches.
	HasJobs bool
}

// Module returns the name of the module that owns the subscriber, which is the part of Name before the dot.
func (s Subscriber) Module() string { return modulePrefix(s.Name) }

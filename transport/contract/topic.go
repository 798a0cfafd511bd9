package contract

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"time"
)

// Topic describes a kind of event that a module announces. E is a plain type, like a request. Only add to it: a subscriber may be a release
// behind, and may get replays of events that are days old.
type Topic[E any] struct {
	// Name is "<module>.<past participle>" in snake_case, unique in the binary.
	Name string
	// Schema is the version of E's structure, from 1.
	Schema int
	// Key returns what the event is about. A subscriber gets the events of one key in order. A topic that only inlets feed
	// may leave it nil: the key is then that of the broker's message, or else the message's id.
	Key func(E) string
	// Version returns the key's version after the change. It must grow with every event of a key, over all topics, so that a subscriber can
	// tell an old event from a new one. A topic that only inlets feed may leave it nil: the version is then 0.
	Version func(E) int64
}

// Info returns the description in a form without type parameters.
func (t Topic[E]) Info() TopicInfo {
	return TopicInfo{Name: t.Name, Schema: t.Schema, Event: reflect.TypeFor[E]()}
}

// Fact returns e as an event of this topic, for events.Outbox.Announce.
func (t Topic[E]) Fact(e E) Fact {
	f := Fact{Topic: t.Name, Schema: t.Schema, Event: e}
	if t.Key != nil {
		f.Key = t.Key(e)
	}
	if t.Version != nil {
		f.Version = t.Version(e)
	}
	return f
}

// Decode returns the fact of an event in JSON, as inlets get it. It fails if the JSON does not fit E, if Key returns an empty key, and if
// a function of the topic or of E panics.
func (t Topic[E]) Decode(data []byte) (f Fact, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	var e E
	if err := json.Unmarshal(data, &e); err != nil {
		return Fact{}, err
	}
	if f = t.Fact(e); t.Key != nil && f.Key == "" {
		return Fact{}, errors.New("the field that the topic takes its key from is missing or empty")
	}
	return f, nil
}

// TopicInfo is a topic's description in a form that all topics share.
type TopicInfo struct {
	Name   string
	Schema int
	Event  reflect.Type
}

// Module returns the part of the name before the dot.
func (i TopicInfo) Module() string { return modulePrefix(i.Name) }

// AnyTopic is a [Topic] of any event type.
type AnyTopic interface{ Info() TopicInfo }

// Fact is an event that a module is about to announce. [Topic.Fact] makes one.
type Fact struct {
	Topic   string
	Schema  int
	Key     string
	Version int64
	Event   any
}

// Subscriber is a named consumer of topics, of other modules or of its own. Each subscriber of a topic gets its own delivery of every
// event.
type Subscriber struct {
	// Name is "<module>.<purpose>" in snake_case. Waiting deliveries are stored under it, so a rename loses them.
	Name   string
	Topics []AnyTopic
	// Replayable lets an operator deliver old events again.
	Replayable bool
	// Forgets says that the subscriber has an events.Forget handler. Its data is then corrected automatically when its own module, or the
	// module that it subscribes to, was restored from a backup.
	Forgets bool
	// Timeout is how long the preparation of one event (events.OnPrepared) may take; 0 means the setting delivery.timeout.
	// Concurrency is how many events a node prepares at once: up to 1024; 0 means 64 if there is a Timeout. They are divided among all
	// nodes of the subscriber's module.
	//
	// Declare one of them for work that takes more than a moment. Each event then travels by itself and delays no other key, and only
	// one node works on it. Without both, events travel in batches, and a node prepares up to 512 of each publishing node at once.
	// A subscriber that Forgets can declare neither.
	Timeout     time.Duration
	Concurrency int
}

// Module returns the part of the name before the dot.
func (s Subscriber) Module() string { return modulePrefix(s.Name) }

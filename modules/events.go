package modules

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"

	"holon/modules/broker"
	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/contract"
	"holon/transport/runtime/delivery"
)

// On subscribes the module to a topic. The function handle takes a context.Context and the event, and returns an error. Its other
// parameters are like those of a constructor, so it can be a method such as (*service).orderPlaced.
//
// handle runs in a transaction of the module's database, and its changes take effect exactly once. It cannot call other modules. Several
// functions for one topic run in the order of the parts, in one transaction. Without [SharedCommits], no other event shares that transaction,
// and handle runs again only after its own failure, a conflict or a crash.
//
// Outside of [Subscribe], all functions of On belong to the subscriber <module>.events, which gets the events with the same event key in
// order. So that order also holds across topics, and renaming a function loses no events. But a slow event delays the others of its batch.
func On[E any](topic contract.Topic[E], handle any) Option {
	newHandler := func(f func(context.Context, E) error) delivery.Handler { return delivery.On(topic, f) }
	return addNamedHandler("On for "+topic.Name, "events", topic, handle, newHandler)
}

// Job is like [On], for work that does not fit into one transaction, such as sending a mail or calling other modules. After an error, run
// is repeated as the setting delivery.retry says, and then parked. It can return events.Permanent or events.RetryAfter instead, and
// events.AttemptOf tells it which attempt this is. After a crash it may run again for the same event.
//
// The module needs no [Database]: holon then adds one for its record of the handled events. Outside of [Subscribe], all jobs belong to
// the subscriber <module>.jobs, and have the time limit delivery.timeout. A node then runs up to 64 jobs of each topic at once.
func Job[E any](topic contract.Topic[E], run any) Option {
	newHandler := func(f func(context.Context, E) error) delivery.Handler { return delivery.OnPrepared(topic, f, nil) }
	addJob := addNamedHandler("Job for "+topic.Name, "jobs", topic, run, newHandler)
	return func(m kernel.Module) kernel.Module {
		name := cmp.Or(m.EnclosingSubscriber, m.Name+".jobs")
		own := kernel.FindOrAddSubscriber(&m.Subscribers, contract.Subscriber{Name: name})
		own.HasJobs = true
		return addJob(m)
	}
}

// OnParked calls handle when the [Job] for a topic has failed for the last time, or was canceled. handle is like the function of [On], and
// runs in a transaction. events.AttemptOf gives it the job's error. It runs at least once each time that the event is parked.
//
// If the job is in [Subscribe], put OnParked there too. There it also applies to a function of On.
func OnParked[E any](topic contract.Topic[E], handle any) Option {
	newHandler := func(f func(context.Context, E) error) delivery.Handler { return delivery.OnParked(topic, f) }
	return addHandler("OnParked for "+topic.Name, "jobs", topic, handle, newHandler)
}

// Subscribe gives the results of [On], [Job], [OnParked] and [Forget] a subscriber of their own, which has its own queue of events. In s,
// set the Name, and any of Timeout, Concurrency, Retry, Replayable and Optional. The other fields follow from the handlers.
//
// A subscriber has at most one job for a topic, so that a failing job never repeats or holds back another. If it also has a function of On
// for that topic, this function runs after the job has succeeded.
func Subscribe(s contract.Subscriber, handlers ...Option) Option {
	hasOptions := func(s contract.Subscriber) bool {
		return !reflect.DeepEqual(s, contract.Subscriber{Name: s.Name, Topics: s.Topics, Forgets: s.Forgets, HasJobs: s.HasJobs})
	}
	return func(m kernel.Module) kernel.Module {
		if s.Module() != m.Name || s.Name == m.Name {
			return withError(m, "modules.Subscribe needs a Name such as %q, not %q", m.Name+".exports", s.Name)
		}
		own := kernel.FindOrAddSubscriber(&m.Subscribers, contract.Subscriber{Name: s.Name})
		earlier := *own
		if hasOptions(s) {
			if hasOptions(earlier) {
				return withError(m, "subscriber %q gets its options from modules.Subscribe twice: give the second one only the Name", s.Name)
			}
			*own = s
		}
		own.Topics = kernel.AddTopics(earlier.Topics, s.Topics...)
		own.Forgets = earlier.Forgets || s.Forgets
		own.HasJobs = earlier.HasJobs || s.HasJobs
		outer := m.EnclosingSubscriber
		m.EnclosingSubscriber = s.Name
		for _, h := range handlers {
			m = add(m, h)
		}
		m.EnclosingSubscriber = outer
		return m
	}
}

// Forget, in [Subscribe], lets holon correct the subscriber's data after either its module or the publisher is restored from a backup.
// The function forget takes a context.Context and a []string of event keys, and is otherwise like that of [Job].
//
// forget must delete all that the subscriber keeps about these keys. The subscriber then gets the current state of each key that still
// exists. It must be Replayable, and all its topics must belong to one module, which has the part [ProvideState].
func Forget(forget any) Option { return addHandler("Forget", "events", nil, forget, delivery.Forget) }

// ProvideState lets the subscribers of the module's events correct their data after a restore from a backup; see [Forget]. The
// constructor returns an events.StateProvider, which reads the current state of entities, such as orders, by their event keys. The module
// also needs a [Database].
func ProvideState(constructor any) Option {
	return adding(wiring.Contribute(kernel.StateProviders, constructor))
}

// DeletesAccounts declares that each event of a topic in the module's contract reports a deleted account. The event's key is the Subject of
// the account's contract.Principal, which no later account may get. Every module of the program then erases the replies that
// idempotency.Do has stored for that account, in all tenants. The module user has this part.
func DeletesAccounts[E any](topic contract.Topic[E]) Option {
	newJob := func(erase func(context.Context, string) error) delivery.Handler {
		return delivery.OnPrepared(topic, func(ctx context.Context, e E) error { return erase(ctx, topic.Key(e)) }, nil)
	}
	isTopic := func(t contract.AnyTopic) bool { return t != nil && t.Info() == topic.Info() }
	return func(m kernel.Module) kernel.Module {
		switch {
		case topic.Key == nil || !slices.ContainsFunc(m.Contract.Topics, isTopic):
			return withError(m, "modules.DeletesAccounts takes a topic of the module whose Key is the account's ID, not %s", topic.Name)
		case m.AccountDeletion != nil:
			return withError(m, "modules.DeletesAccounts is given twice: keep one")
		}
		m.AccountDeletion = &kernel.AccountDeletion{Topic: topic, NewJob: newJob}
		return m
	}
}

// addNamedHandler is like addHandler, and lets a later release recognize the handler by the name of fn.
func addNamedHandler[E any](part, purpose string, topic contract.Topic[E], fn any, newHandler func(func(context.Context, E) error) delivery.Handler) Option {
	return func(m kernel.Module) kernel.Module {
		h := release.Handler{Topic: topic.Name, Subscriber: cmp.Or(m.EnclosingSubscriber, m.Name+"."+purpose), Function: fn}
		return add(m, addHandler(part, purpose, topic, fn, newHandler), wiring.Note(h))
	}
}

// addHandler adds the function fn to the enclosing subscriber, or else to <module>.<purpose>. part describes the public function, for
// errors. topic is nil for [Forget].
func addHandler[E any](part, purpose string, topic contract.AnyTopic, fn any, newHandler func(func(context.Context, E) error) delivery.Handler) Option {
	return func(m kernel.Module) kernel.Module {
		own := kernel.FindOrAddSubscriber(&m.Subscribers, contract.Subscriber{Name: cmp.Or(m.EnclosingSubscriber, m.Name+"."+purpose)})
		if topic == nil {
			own.Forgets = true
		} else {
			own.Topics = kernel.AddTopics(own.Topics, topic)
		}
		subscriber := own.Name
		args := []reflect.Type{reflect.TypeFor[context.Context](), reflect.TypeFor[E]()}
		constructor, ok := wiring.Inject(fn, args, []reflect.Type{reflect.TypeFor[error]()}, func(call wiring.Call) []kernel.EventHandler {
			return []kernel.EventHandler{{Subscriber: subscriber, Handler: newHandler(func(ctx context.Context, e E) error {
				err, _ := reflect.TypeAssert[error](call(reflect.ValueOf(&ctx).Elem(), reflect.ValueOf(&e).Elem())[0])
				return err
			})}}
		})
		if !ok {
			return withError(m, "modules.%s takes a function such as func(context.Context, %v) error, not a %T", part, args[1], fn)
		}
		return add(m, wiring.Contribute(kernel.EventHandlers, constructor))
	}
}

// Public lets the configuration send these topics of the module's contract to brokers and webhooks. No other topic leaves the program.
func Public(topics ...contract.AnyTopic) Option {
	return func(m kernel.Module) kernel.Module { m.Public = kernel.AddTopics(m.Public, topics...); return m }
}

// Inbound lets the configuration publish messages from brokers and webhooks on these topics of the module's contract. A topic cannot be
// both inbound and [Public].
func Inbound(topics ...contract.AnyTopic) Option {
	return func(m kernel.Module) kernel.Module { m.Inbound = kernel.AddTopics(m.Inbound, topics...); return m }
}

// InboundAdapter adds a function that rewrites messages from brokers and webhooks into the shape of the [Inbound] topics. The setting
// inlets.NAME.adapters selects it by its name.
func InboundAdapter(name string, adapt broker.Adapter) Option {
	return func(m kernel.Module) kernel.Module {
		if m.InboundAdapters[name] != nil {
			return withError(m, "two inbound adapters are named %q", name)
		}
		all := map[string]broker.Adapter{name: adapt}
		maps.Copy(all, m.InboundAdapters)
		m.InboundAdapters = all
		return m
	}
}

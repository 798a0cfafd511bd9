package modules

import (
	"context"
	"fmt"
	"reflect"
	"slices"

	"go.uber.org/fx"

	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/delivery"
)

// Watch calls a function for each event of a topic, on every running instance of the module. That suits caches. The function is like
// that of [On], but returns nothing and has no transaction. The module needs no [Database].
//
// Nothing is stored or retried, so an instance can miss events; see [Missed]. docs/reference/delivery.md has the exact guarantees.
func Watch[E any](topic contract.Topic[E], watch any) Option {
	args := []reflect.Type{reflect.TypeFor[context.Context](), reflect.TypeFor[E]()}
	constructor, ok := wiring.Inject(watch, args, nil, func(call wiring.Call) []delivery.Watcher {
		return []delivery.Watcher{delivery.Watch(topic, func(ctx context.Context, e E) { call(reflect.ValueOf(ctx), reflect.ValueOf(&e).Elem()) })}
	})
	return func(m kernel.Module) kernel.Module {
		if !ok {
			return withError(m, "modules.Watch for %s takes a function such as func(context.Context, %v), not a %T", topic.Name, args[1], watch)
		}
		m.Watches = kernel.AddTopics(m.Watches, topic)
		return add(m, wiring.Contribute(kernel.Watchers, constructor))
	}
}

// Missed calls a function when this instance has missed events of the topics of [Watch]. The function takes a context.Context, and any
// parameters of a constructor. If the context has a tenant, only that tenant's events were missed.
// docs/reference/delivery.md lists the cases.
func Missed(missed any) Option {
	constructor, ok := wiring.Inject(missed, []reflect.Type{reflect.TypeFor[context.Context]()}, nil, func(call wiring.Call) []delivery.Watcher {
		return []delivery.Watcher{delivery.Missed(func(ctx context.Context) { call(reflect.ValueOf(ctx)) })}
	})
	if !ok {
		return adding(fx.Error(fmt.Errorf("modules.Missed takes a function such as func(context.Context), not a %T", missed)))
	}
	return adding(wiring.Contribute(kernel.Watchers, constructor))
}

// Feed provides an *events.Feed[E] with the events of these topics, for streaming them to clients. The functions of [Routes] can take it,
// and so can the module's constructors, such as that of its [Handler]. Each node on which such a function runs has a feed of its own.
func Feed[E any](topics ...contract.Topic[E]) Option {
	return func(m kernel.Module) kernel.Module {
		feed := kernel.OnDemand{Key: wiring.KeyOf[*events.Feed[E]](), Constructor: func() *events.Feed[E] { return new(events.Feed[E]) }}
		if i := slices.IndexFunc(m.OnDemand, func(earlier kernel.OnDemand) bool { return earlier.Key == feed.Key }); i >= 0 {
			feed.Topics = m.OnDemand[i].Topics
		}
		for _, t := range topics {
			feed.Topics = kernel.AddTopics(feed.Topics, t)
		}
		feed.Watchers = func(f *events.Feed[E]) (watchers []delivery.Watcher) {
			for _, t := range feed.Topics {
				watchers = append(watchers, delivery.Watch(t.(contract.Topic[E]), f.Send))
			}
			return append(watchers, delivery.Missed(f.Disconnect))
		}
		return withOnDemand(m, feed)
	}
}

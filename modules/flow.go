package modules

import (
	"context"
	"reflect"
	"slices"

	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/runtime/work/flow"
	"holon/modules/storage/steps"
	"holon/transport/contract"
)

// Flow adds work in several steps that either finishes or is undone; see package steps. The function run takes a *steps.Run and the flow's
// input, and returns an error, or a result and an error. Its other parameters are like those of a constructor, so it can be a method such as
// (*service).buy.
//
// The module's constructors can then take a *steps.Store. The module needs no [Database]: holon then adds one for the runs.
func Flow[In any](f steps.Flow[In], run any, signals ...FlowSignal) Option {
	return func(m kernel.Module) kernel.Module {
		d := flow.Definition{Name: f.Name, Input: reflect.TypeFor[In](), Version: f.Version, Timeout: f.Timeout, Keep: f.Keep, Retry: f.Retry}
		topic := flow.Topic(f.Name)
		args := []reflect.Type{reflect.TypeFor[*steps.Run](), d.Input}
		results := flowResults(run)
		constructor, ok := wiring.Inject(run, args, results, func(call wiring.Call) []flow.Definition {
			bound := d
			bound.Body = func(e *flow.Execution) (result any, err error) {
				input := new(In)
				e.Input(input)
				returned := call(reflect.ValueOf((*steps.Run)(e)), reflect.ValueOf(input).Elem())
				if len(returned) > 1 {
					result = returned[0].Interface()
				}
				err, _ = reflect.TypeAssert[error](returned[len(returned)-1])
				return result, err
			}
			return []flow.Definition{bound}
		})
		isNamedAfterModule := topic.Info().Module() == m.Name && f.Name != m.Name
		hasNegativeValue := f.Deadline < 0 || f.Keep < 0 || f.Version < 0
		switch {
		case !ok || takesContext(run): // only its steps get a context
			return withError(m, "modules.Flow for %s takes a function such as func(*steps.Run, %v) error, not a %T", f.Name, args[1], run)
		case !isNamedAfterModule || f.Key == nil || hasNegativeValue:
			return withError(m, "flow %q needs a Name such as %q and a Key, and no negative time or Version", f.Name, m.Name+".checkout")
		case slices.ContainsFunc(m.Contract.Topics, func(t contract.AnyTopic) bool { return t != nil && t.Info().Name == f.Name }):
			return withError(m, "flow %q has the name of another flow, or of a topic: give it its own", f.Name)
		}
		err := flow.CheckType(args[1], "input", f.Name)
		if err == nil && len(results) > 1 {
			err = flow.CheckType(results[0], "result", f.Name)
		}
		if err != nil {
			return withError(m, "%w", err)
		}
		keys := release.Flow{Input: contract.Topic[In]{Name: f.Name, Key: f.Key}}
		for _, s := range signals {
			if s.handler == nil || slices.Contains(d.Signals, s.topic) {
				return withError(m, "flow %q takes one modules.Signal for %s, with a function that returns the key of the event's run", f.Name, s.topic)
			}
			d.Signals = append(d.Signals, s.topic)
			keys.Signals = append(keys.Signals, s.runKey)
			m.Tenants.Signals = append(slices.Clip(m.Tenants.Signals), s.runKey.Info())
			m = add(m, Subscribe(contract.Subscriber{Name: flow.SignalSubscriber(f.Name)}, s.handler(f.Name)))
		}
		m.Contract.Topics = append(slices.Clip(m.Contract.Topics), topic)
		return add(m, wiring.Contribute(kernel.Flows, constructor), wiring.Note(keys),
			Subscribe(contract.Subscriber{Name: f.Name, Timeout: flow.JobTimeout(f.Timeout), Concurrency: f.Concurrency},
				Job(topic, func(ctx context.Context, w flow.Wake, s *flow.Store) error {
					return flow.Execute(ctx, s, f.Name, w.Key)
				}),
				OnParked(topic, func(ctx context.Context, w flow.Wake, s *flow.Store) error { return s.Park(ctx, f.Name, w.Key) })))
	}
}

// flowResults returns the results that a flow's function must have.
func flowResults(fn any) []reflect.Type {
	errorType := reflect.TypeFor[error]()
	if f := reflect.ValueOf(fn); f.Kind() == reflect.Func && f.Type().NumOut() == 2 {
		return []reflect.Type{f.Type().Out(0), errorType}
	}
	return []reflect.Type{errorType}
}

func takesContext(fn any) bool {
	return slices.Contains(slices.Collect(reflect.TypeOf(fn).Ins()), reflect.TypeFor[context.Context]())
}

// FlowSignal is the result of [Signal].
type FlowSignal struct {
	topic   string
	runKey  contract.AnyTopic
	handler func(flowName string) Option
}

// Signal, in [Flow], lets the flow wait for the events of a topic with steps.Await. runKey returns the key of the run that an event is for,
// or "" for none. It is often the topic's own Key.
func Signal[E any](topic contract.Topic[E], runKey func(E) string) FlowSignal {
	if runKey == nil {
		return FlowSignal{topic: topic.Name}
	}
	return FlowSignal{topic.Name, contract.Topic[E]{Name: topic.Name, Key: runKey}, func(flowName string) Option {
		return On(topic, func(ctx context.Context, e E, s *flow.Store) error {
			return s.Signal(ctx, flowName, runKey(e), topic.Name, e)
		})
	}}
}

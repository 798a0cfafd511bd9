package release

import (
	"context"
	"fmt"
	"net/url"
	"slices"

	"holon/modules/runtime/work/flow"
	"holon/modules/runtime/work/storedwork"
	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
)

// valueJudge compares the context values of the work in one database with those that the modules need.
type valueJudge struct{ workCounter }

// valuesFunc gets the encoded context values of a piece of work, and the field of a Finding that counts such work.
type valuesFunc = func(values string, countIn func(*Finding) *int)

// reportMissing refuses each newly needed value that work lacks. The plan must have its findings about moved handlers.
func (j valueJudge) reportMissing(ctx context.Context) error {
	declared := j.plan.own.declared
	for _, module := range sortedKeys(declared.Values) {
		for _, v := range declared.Modules[module].values {
			if v.Name == string(j.plan.db.Tenant()) { // reportTenantChange judges it
				continue
			}
			f := Finding{Name: module + ":" + v.Name, Level: Refused, Module: j.plan.Module(),
				Change: fmt.Sprintf("module %s needs the context value %s of type %s, which work of module %s lacks", module, v.Name, v.Type, j.plan.Module()),
				Remedy: "First deploy a release that sets the value, and copes without it. Add it to modules.NeedsValues when the older work has finished."}
			if err := j.countMissing(ctx, module, v, &f); err != nil {
				return err
			}
			if f.hasWork() {
				j.plan.report(f)
			}
		}
	}
	return nil
}

// countMissing counts the work that lacks a value, for those of a module's handlers and flows that have not needed it before.
func (j valueJudge) countMissing(ctx context.Context, module string, v contract.ContextValueInfo, f *Finding) error {
	p := j.plan
	count := func(values string, countIn func(*Finding) *int) {
		if !v.IsIn(callctx.WithEncodedValues(ctx, values)) {
			*countIn(f)++
		}
	}
	for _, topic := range p.topics {
		for _, subscriber := range p.own.declared.Topics[topic].Subscribers {
			if moduleOf(subscriber) != module || j.passesSignals(subscriber) {
				continue
			}
			before := j.predecessorOf(topic, subscriber)
			hadHandler := slices.Contains(p.lastTopic(topic).Subscribers, before)
			if hadHandler && p.last.declared.Values[moduleOf(before)][v.Name] == p.own.declared.Values[module][v.Name] {
				continue
			}
			if err := j.forEach(ctx, topic, before, count); err != nil {
				return err
			}
		}
	}
	return nil
}

// passesSignals reports whether a subscriber only passes events to a flow, whose steps get the values of their run instead.
func (j valueJudge) passesSignals(subscriber string) bool {
	flows := sortedKeys(j.plan.own.declared.RunKeys)
	return slices.ContainsFunc(flows, func(name string) bool { return flow.SignalSubscriber(name) == subscriber })
}

// predecessorOf returns the subscriber from which a handler has moved, or else its own.
func (j valueJudge) predecessorOf(topic, subscriber string) string {
	for _, f := range j.plan.findings {
		if f.kind == handlerMoved && f.subject == topic && f.successor == subscriber {
			return f.subscriber
		}
	}
	return subscriber
}

// reportUndeclared adds a finding for each value that work has, and that no module declares.
func (j valueJudge) reportUndeclared(ctx context.Context) error {
	p := j.plan
	found := make(map[string]*Finding)
	count := func(values string, countIn func(*Finding) *int) {
		byName, _ := url.ParseQuery(values) // package contract has written it
		for name := range byName {
			if found[name] == nil {
				found[name] = &Finding{Name: p.Module() + ":" + name, Level: Unchecked, Module: p.Module(),
					Change: "work has the context value " + name + ", which is not compared unless a module lists it in modules.NeedsValues"}
			}
			*countIn(found[name])++
		}
	}
	for _, topic := range p.topics {
		if err := j.forEach(ctx, topic, "", count); err != nil {
			return err
		}
	}
	for _, name := range slices.DeleteFunc(sortedKeys(found), p.own.declared.needsValue) {
		p.report(*found[name])
	}
	return nil
}

// forEach calls fn for the open runs of a flow, or else for the events and timers of a topic that wait for a subscriber, or for any. It
// leaves out the messages of inlets, which never have values.
func (j valueJudge) forEach(ctx context.Context, topic, subscriber string, fn valuesFunc) error {
	if j.plan.own.declared.isFlow(topic) {
		return j.runs().ForEach(ctx, topic, 0, func(run flow.StoredRun) {
			if run.IsOpen {
				fn(run.Values, runsOf)
			}
		})
	}
	return j.plan.work.forEachEvent(ctx, j.data(), j.plan.selectStored(topic, subscriber), func(kind workKind, event storedwork.Payload) {
		if !event.IsForeign {
			fn(event.Values, kind.countIn)
		}
	})
}

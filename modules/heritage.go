package modules

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/runtime/formats"
)

// RenamedFrom declares that the module had another name in earlier releases of the program. At its first start the module takes over the
// database of that name, with its waiting events, timers and schedules. An earlier release takes it back. On an empty database the part
// does nothing, so it can stay.
func RenamedFrom(name string) Option {
	return func(m kernel.Module) kernel.Module {
		if !formats.IsModuleName(name) || name == m.Name || m.Heritage.RenamedFrom != "" {
			return withError(m, "a module takes modules.RenamedFrom once, with its last other name, not %q", name)
		}
		m.Heritage.RenamedFrom = name
		return m
	}
}

// TakeTables declares that some tables belonged to another module in earlier releases of the program. This module's migrations must create
// them, empty and with all their columns. At its first start it copies their rows, before the other module's migrations may drop them. From
// then on, earlier releases cannot start. On an empty database the part does nothing, so it can stay.
func TakeTables(from string, tables ...string) Option {
	return func(m kernel.Module) kernel.Module {
		isOtherModule := formats.IsModuleName(from) && from != m.Name
		areTableNames := len(tables) > 0 && !strings.ContainsAny(strings.Join(tables, ""), `"{}`)
		if !isOtherModule || !areTableNames {
			return withError(m, "modules.TakeTables takes the name of another module and those of its tables, not %q and %q", from, tables)
		}
		all := map[string][]string{}
		maps.Copy(all, m.Heritage.Tables)
		all[from] = slices.Compact(slices.Sorted(slices.Values(slices.Concat(all[from], tables))))
		m.Heritage.Tables = all
		return m
	}
}

// TakeHandler declares that the module's [On] or [Job] for a topic belonged to the subscriber from in earlier releases of the program, such
// as "fee.events" or "fee.jobs". The handler gets the events that wait for that subscriber, and none that it has handled. Inside
// [Subscribe], TakeHandler applies to that subscriber's handler.
//
// A handler that stays in its module needs no declaration if it keeps its function, and that is neither a closure nor generic.
func TakeHandler(from string, topic contract.AnyTopic) Option {
	return func(m kernel.Module) kernel.Module {
		if module, purpose, _ := strings.Cut(from, "."); !formats.IsModuleName(module) || purpose == "" || topic == nil {
			return withError(m, "modules.TakeHandler takes a subscriber, such as %q, and a topic, not %q", "fee.events", from)
		}
		p := release.Predecessor{Topic: topic.Info().Name, From: from, To: cmp.Or(m.EnclosingSubscriber, m.Name)}
		m.Heritage.Handlers = append(slices.Clip(m.Heritage.Handlers), p)
		return m
	}
}

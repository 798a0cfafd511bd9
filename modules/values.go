package modules

import (
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/contract"
)

// NeedsValues declares that the module's handlers, jobs and flows need these context values. A release that adds, renames or retypes one
// does not start while events, timers or runs without that value wait for the module. The part checks nothing while the module runs.
func NeedsValues(values ...contract.AnyContextValue) Option {
	return func(m kernel.Module) kernel.Module {
		for _, v := range values {
			if v == nil || v.Info().Name == "" {
				return withError(m, "modules.NeedsValues takes context values that have a Name")
			}
			m = add(m, wiring.Note(v.Info()))
		}
		return m
	}
}

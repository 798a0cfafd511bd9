package kernel

import (
	"context"
	"errors"
	"slices"

	"go.uber.org/fx"

	authors "holon/modules/erasure"
	"holon/modules/runtime/erasure"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/contract"
	"holon/transport/runtime/calls/dispatch"
)

// ErasureHooks is the kind of the parts modules.OnErase.
var ErasureHooks = newListKind[erasure.Hook]("modules.OnErase")

// takesPartInErasures reports whether a module keeps a record of each erased tenant.
func takesPartInErasures(all []Module, m Module) bool {
	return ProgramTenants(all).Name() != "" && m.hasDatabase()
}

func newErasureHub(p Placement, d *dispatch.Dispatcher) *erasure.Hub {
	participants := slices.DeleteFunc(slices.Clone(p.All), func(m Module) bool { return !takesPartInErasures(p.All, m) })
	exporters := slices.DeleteFunc(slices.Clone(participants), func(m Module) bool { return !m.mayTakeEraser() })
	return erasure.NewHub(d, ProgramTenants(p.All).Value, Names(participants), Names(exporters))
}

// mayTakeEraser reports whether the module's own code takes an eraser, or has fx options that could hide that.
func (m Module) mayTakeEraser() bool {
	usage := wiring.InspectOptions(m.Implementation)
	return usage.HasRaw || slices.Contains(usage.Takes, wiring.KeyOf[*authors.Eraser]())
}

func newAuthorsEraser(hub *erasure.Hub, name enclosingModuleName) *authors.Eraser {
	return (*authors.Eraser)(hub.For(contract.Caller(name)))
}

// erasureParticipant returns the worker that applies erasures to a module, or nil if the module needs none.
func erasureParticipant(all []Module, m Module) fx.Option {
	if !takesPartInErasures(all, m) {
		return nil
	}
	return wiring.List(
		wiring.Contribute(ErasureHooks, func() []erasure.Hook { return nil }), // so that the list exists
		wiring.Provide(erasure.NewParticipant),
		wiring.ProvideToGroup("runners", func(name enclosingModuleName, p *erasure.Participant) moduleRunner {
			return moduleRunner{string(name), p}
		}))
}

// loadErasures closes the erased tenants in all modules, before any of them does work. That includes the tenants that only other modules
// know of, as after a restore. A module that moves here has all records, and its callers wait.
func (runs moduleRunList) loadErasures(ctx context.Context) error {
	participants := collectFromModules(runs, runnersOfType[*erasure.Participant])
	if err := errors.Join(mapConcurrently(participants, func(p *erasure.Participant) error { return p.Load(ctx) })...); err != nil {
		return err
	}
	if slices.ContainsFunc(runs, func(run *moduleRun) bool { return run.hidden }) {
		return nil
	}
	return errors.Join(mapConcurrently(participants, func(p *erasure.Participant) error {
		p.CatchUp(ctx)
		return ctx.Err()
	})...)
}

// unloadErasures undoes loadErasures, so that requests go to the node that runs the module now.
func (runs moduleRunList) unloadErasures() {
	for _, p := range collectFromModules(runs, runnersOfType[*erasure.Participant]) {
		p.Unload()
	}
}

// Eraser returns an operator's access to the erasures of all modules, also on other nodes.
func (h *Host) Eraser() *erasure.Eraser { return h.erasures.For(contract.Node) }

// UnfinishedErasures returns the tenants whose erasure a module on this node works on or waits for. It reads only memory.
func (h *Host) UnfinishedErasures() (tenants []string) {
	for _, p := range activeRunners[*erasure.Participant](h.runs) {
		tenants = append(tenants, p.Unfinished()...)
	}
	return tenants
}

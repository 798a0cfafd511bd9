package kernel

import (
	"log/slog"
	"time"

	"go.uber.org/fx"

	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/runtime/work/flow"
	"holon/modules/storage/steps"
	"holon/transport/runtime/delivery"
)

// Flows is the kind of the parts modules.Flow. Only a module with such a part gets their tables and their worker.
var Flows = newListKind[flow.Definition]("modules.Flow",
	wiring.Provide(newFlowStore, flow.NewUpkeep, func(s *flow.Store) *steps.Store { return (*steps.Store)(s) }),
	wiring.Invoke((*flow.Store).Register),
	wiring.ProvideToGroup("runners", func(name enclosingModuleName, u *flow.Upkeep) moduleRunner { return moduleRunner{string(name), u} }))

// flowTestHooks holds what only package modulestest provides.
type flowTestHooks struct {
	fx.In

	Test flow.TestHooks `optional:"true"`
}

func newFlowStore(db recordsDB, o *delivery.Outbox, releases *release.Store, p Placement, c *ScheduleClock, log *slog.Logger, hooks flowTestHooks) *flow.Store {
	now := func() time.Time { return c.Now().UTC() }
	releases.Flows = flow.NewStore(flow.Params{
		DB: db.DB, Outbox: o, Delivery: p.Delivery, Now: now, Log: log, Release: releases.Number, Test: hooks.Test,
	})
	return releases.Flows
}

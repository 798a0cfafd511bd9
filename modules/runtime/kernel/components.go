package kernel

import (
	"context"
	"net/http"

	"go.uber.org/fx"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/runtime/messaging/inlets"
	"holon/modules/runtime/messaging/watching"
	"holon/transport/rpc"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/consumer"
	"holon/transport/runtime/http/httpapi"
)

// moduleComponents holds the objects of a module that holon starts and stops, such as its database and its workers. Each field is an
// fx value group, which the parts of parts.go fill. fx reports no error for a misspelled group, which just stays empty.
type moduleComponents struct {
	fx.In

	Stores       []*moduledb.DB         `group:"stores"`
	Releases     []*release.Store       `group:"releases"`
	Methods      []moduleMethods        `group:"offers"`
	Runners      []moduleRunner         `group:"runners"`
	Outboxes     []*delivery.Outbox     `group:"outboxes"`
	Consumers    []*consumer.Consumer   `group:"consumers"`
	HTTPHandlers []moduleHandler        `group:"handlers"`
	Receivers    []*watching.Receiver   `group:"receivers"`
	SharedLogs   []sharedLog            `group:"logs"`
	Inlets       []*inlets.ModuleInlets `group:"inlets"`
}

// byModule groups the components by the name of their module. This is needed for the modules that share the node's fx.App, because fx
// collects their components in the same lists.
func (c moduleComponents) byModule() map[string]*moduleComponents {
	all := make(map[string]*moduleComponents)
	splitByModule(all, c.Stores, (*moduledb.DB).Module, func(p *moduleComponents) *[]*moduledb.DB { return &p.Stores })
	splitByModule(all, c.Releases, (*release.Store).Module, func(p *moduleComponents) *[]*release.Store { return &p.Releases })
	splitByModule(all, c.Methods, func(o moduleMethods) string { return o.module }, func(p *moduleComponents) *[]moduleMethods { return &p.Methods })
	splitByModule(all, c.Runners, func(r moduleRunner) string { return r.module }, func(p *moduleComponents) *[]moduleRunner { return &p.Runners })
	splitByModule(all, c.Outboxes, (*delivery.Outbox).Module, func(p *moduleComponents) *[]*delivery.Outbox { return &p.Outboxes })
	splitByModule(all, c.Consumers, (*consumer.Consumer).Module, func(p *moduleComponents) *[]*consumer.Consumer { return &p.Consumers })
	splitByModule(all, c.HTTPHandlers, func(a moduleHandler) string { return a.module }, func(p *moduleComponents) *[]moduleHandler { return &p.HTTPHandlers })
	splitByModule(all, c.Receivers, (*watching.Receiver).HostModule, func(p *moduleComponents) *[]*watching.Receiver { return &p.Receivers })
	splitByModule(all, c.SharedLogs, func(l sharedLog) string { return l.module }, func(p *moduleComponents) *[]sharedLog { return &p.SharedLogs })
	splitByModule(all, c.Inlets, (*inlets.ModuleInlets).ModuleName, func(p *moduleComponents) *[]*inlets.ModuleInlets { return &p.Inlets })
	return all
}

// splitByModule sorts the items in group into one list per module. moduleOf returns the name of an item's module. field selects the
// list in byModule[name] to which the item is appended.
func splitByModule[T any](byModule map[string]*moduleComponents, group []T, moduleOf func(T) string, field func(*moduleComponents) *[]T) {
	for _, member := range group {
		module := moduleOf(member)
		if byModule[module] == nil {
			byModule[module] = new(moduleComponents)
		}
		list := field(byModule[module])
		*list = append(*list, member)
	}
}

// moduleMethods holds the handlers of a module's methods, together with the module's name.
type moduleMethods struct {
	module   string
	handlers []rpc.Handler
}

// moduleHandler holds the http.Handler of a handler module, together with the module's name.
type moduleHandler struct {
	module  string
	handler http.Handler
}

// Runner has the methods of modules.Runner.
type Runner interface {
	Start(ctx context.Context) error
	Stop()
}

// runnerPair starts two workers in order, and stops them in reverse order.
type runnerPair struct{ first, second Runner }

func (p runnerPair) Start(ctx context.Context) error {
	if err := p.first.Start(ctx); err != nil {
		return err
	}
	err := wiring.RunHook(context.WithoutCancel(ctx), func(context.Context) error { return p.second.Start(ctx) }) // a panic is an error too
	if err != nil {
		p.first.Stop()
	}
	return err
}

func (p runnerPair) Stop() {
	p.second.Stop()
	p.first.Stop()
}

// moduleRunner is a background worker together with the name of its module.
type moduleRunner struct {
	module string
	Runner
}

// Surfaces is the fx parameter through which the gateway gets the HTTP routes of all modules.
type Surfaces struct {
	fx.In

	All []httpapi.Surface `group:"surfaces"`
}

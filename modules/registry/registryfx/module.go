// Package registryfx declares the registry module, so that a program can include it with [Module].
//
// The rest of the package is wiring: view.go adapts the node's module statuses and the cluster's gossip for the registry's core, and
// runs.go handles restarts of the module within one process.
package registryfx

import (
	"cmp"
	"errors"
	"log/slog"
	"syscall"

	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/internal/unchecked"
	"holon/modules/registry"
	"holon/modules/registry/internal/api"
	"holon/modules/registry/internal/core"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/user"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/http/check"
	"holon/transport/web"
)

// Module returns the registry module.
func Module() modules.Module {
	return modules.New(registry.Contract, newCore, newView, (*Settings).readPolicy, new(moduleStartIDGenerator).next,
		modules.SharedByTenants(),
		modules.About("services, their instances and their health"),
		modules.Settings(defaultSettings),
		modules.Serve(api.NewClient, api.Methods),
		// The routes check who may read, and only registry nodes replicate.
		unchecked.Declare(registry.List, registry.Get, registry.Nodes, registry.Graph, registry.Changes, registry.Sync, registry.Fetch),
		modules.Routes(addRoutes),
		modules.Uses[user.Service]("user"),
		modules.Run(func(c *core.Core) modules.Runner { return c }),
		wiring.Invoke(exposeAdmin))
}

// optionalSettings injects the registry's settings if the node has them. A node may have only the settings of the modules that run on
// it.
type optionalSettings struct {
	fx.In
	*Settings `optional:"true"`
}

func addRoutes(a *web.API, s registry.Service, n modules.Node, own optionalSettings) {
	api.AddRoutes(a, s, n, cmp.Or(own.Settings, defaultSettings()).readPolicy())
}

// errOwnPort is the health check error for an instance whose host name resolves to a port of the registry's own node. The check is
// skipped, so that it cannot be used to scan the node's ports.
var errOwnPort = errors.New("its address is a port of a registry node itself, so it is not checked")

// dialControl returns the filter for the addresses of health checks. It rejects what check.Reachable rejects, and this node's own
// ports.
func dialControl(ports *kernel.Ports) check.Control {
	return func(network, address string, c syscall.RawConn) error {
		if err := check.Reachable(network, address, c); err != nil {
			return err
		}
		if ports.Control(network, address, c) != nil {
			return errOwnPort
		}
		return nil
	}
}

// optionalUserModule injects the user module if the program has it. Without that module, revoking an API key or an account does not remove
// leases.
type optionalUserModule struct {
	fx.In
	user.Service `optional:"true"`
}

func newCore(v core.View, n modules.Node, run moduleStartID, s *Settings, l rpc.Link, u optionalUserModule, log *slog.Logger) *core.Core {
	p := core.Params{
		Node: n.Name, Boot: string(run), View: v, Sync: dispatch.BindAt(l, registry.Sync), Fetch: dispatch.BindAt(l, registry.Fetch),
		Control: dialControl(n.Ports), Roots: n.Roots, MaxLeases: s.MaxLeases, GuardMin: s.GuardMin, Log: log,
		Withdrawn: l.Withdrawn,
	}
	if census, ok := u.Service.(user.Census); ok {
		p.FindRevoked = census.Gone
	}
	return core.New(p)
}

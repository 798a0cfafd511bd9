// Package registryfx declares the registry module to the kernel and shows it what the kernel knows of this node and the
// cluster of the others.
package registryfx

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"syscall"
	"time"

	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/registry"
	"holon/modules/registry/internal/api"
	"holon/modules/registry/internal/core"
	"holon/modules/user"
	"holon/transport/check"
	"holon/transport/rpc"
	"holon/transport/web"
)

// Module is the registry module. Its graph also gives the node a *Desk, but a node that takes it cannot restart or move the registry. A node
// that supplies an *atomic.Pointer[Interface] instead finds the Desk of the present run there, and nil while the registry does not run.
// An *atomic.Pointer[registry.Admin] works the same way, for a node that must not import this package.
func Module() modules.Module {
	return modules.Module{
		Name:     "registry",
		About:    "which services there are, where they run and how they are",
		Contract: registry.Contract,
		Uses:     []string{"user"},
		Settings: func() any { return defaultSettings() },
		Client:   api.NewClient,
		Surface:  newSurface,
		Offer: fx.Options(
			modules.Methods(api.Methods),
			modules.Run(func(c *core.Core) modules.Runner { return c }),
			fx.Provide(fx.Private, newCore, newView, (*Settings).readers, new(runIDs).next),
			fx.Provide(newAdmin),
			fx.Invoke(exposeAdmin),
		),
	}
}

// optionalSettings are absent in a Placement that has those of its placed modules only.
type optionalSettings struct {
	fx.In
	*Settings `optional:"true"`
}

func newSurface(s registry.Service, n modules.Node, own optionalSettings) web.Surface {
	return api.NewSurface(s, n, cmp.Or(own.Settings, defaultSettings()).readers())
}

// errOwnPort is why an instance is not checked whose name has come to stand for a port of holon: a check is to tell nobody whether it
// answers.
var errOwnPort = errors.New("its address is a port of a registry node itself, so it is not checked")

// dialControl refuses what no service has for an address.
func dialControl(ports *modules.Ports) check.Control {
	return func(network, address string, c syscall.RawConn) error {
		if err := registry.Reachable(network, address, c); err != nil {
			return err
		}
		if ports.Control(network, address, c) != nil {
			return errOwnPort
		}
		return nil
	}
}

// optionalUsers is absent in a binary without that module; then leases end by themselves only.
type optionalUsers struct {
	fx.In
	user.Service `optional:"true"`
}

func newCore(v core.View, n modules.Node, run runID, s *Settings, l rpc.Link, u optionalUsers, log *slog.Logger) *core.Core {
	p := core.Params{
		Node: n.Name, Boot: string(run), View: v, Sync: rpc.BindAt(l, registry.Sync), Fetch: rpc.BindAt(l, registry.Fetch),
		Control: dialControl(n.Ports), Roots: n.Roots, MaxLeases: s.MaxLeases, GuardMin: s.GuardMin, Log: log, Now: time.Now,
		Withdrawn: l.Withdrawn,
	}
	if census, ok := u.Service.(user.Census); ok {
		p.FindRevoked = census.Gone
	}
	return core.New(p)
}

// Admin is the registry of this node, for those who operate it.
type Admin struct{ core *core.Core }

func newAdmin(c *core.Core) *Admin { return &Admin{c} }

// State is how the registry of this node is.
type State = registry.State

// State looks at it.
func (a *Admin) State() State { return a.core.State() }

// Released is what came of a release.
type Released = registry.Released

// Release ends the leases that the guards keep, on all registry nodes.
func (a *Admin) Release(ctx context.Context) Released { return a.core.Release(ctx) }

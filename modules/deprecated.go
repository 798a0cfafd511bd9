package modules

import (
	"io/fs"

	"github.com/Masterminds/semver/v3"
	"go.uber.org/fx"

	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/contract"
)

// FromHTTP declares the module h.Name, whose contract has the major of h.Version.
//
// Deprecated: Use [New] with [Handler].
func FromHTTP(h HTTP) Module {
	c := contract.Contract{Module: h.Name}
	if v, err := semver.StrictNewVersion(h.Version); err == nil {
		c.Major = int(v.Major())
	}
	m := New(c, Handler(h))
	m.HTTP = &h
	m.Needs = h.Needs
	return m
}

// Methods takes a constructor that returns []rpc.Handler, with one handler for each method of the contract.
//
// Deprecated: Use [Serve].
func Methods(constructor any) fx.Option { return wiring.Contribute(kernel.Methods, constructor) }

// Storage is like [Database], but provides no *sql.DB.
//
// Deprecated: Use [Database].
func Storage(migrations func() (fs.FS, error)) fx.Option { return kernel.Storage(migrations, "") }

// Subscriptions takes a constructor that returns []events.Subscription, for subscribers in Module.Subscribers.
//
// Deprecated: Use [Subscribe].
func Subscriptions(constructor any) fx.Option {
	return wiring.Contribute(kernel.Subscriptions, constructor)
}

// Watches takes a constructor that returns []events.Watcher, for the topics in Module.Watches.
//
// Deprecated: Use [Watch] or [Feed].
func Watches(constructor any) fx.Option { return wiring.Contribute(kernel.Watchers, constructor) }

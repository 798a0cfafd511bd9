package modules

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/fx"

	"holon/modules/internal/watching"
	"holon/modules/internal/wiring"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
)

// watches is how the two parts of a module that can watch differ.
type watches struct {
	watching.Declaration

	// title names the part in errors, and field is where the module declares its topics.
	title, field string
}

func offerWatches(m Module) watches {
	return watches{watching.Declaration{Name: m.Name, Host: m.Name, Topics: m.Watches}, "module " + m.Name, "Module.Watches"}
}

func surfaceWatches(m Module) watches {
	w := watches{watching.Declaration{Name: m.Name + ".surface", Host: gateway}, "the Surface of module " + m.Name, "Module.SurfaceWatches"}
	if m.Surface != nil { // a program may remove a module's routes
		w.Topics = m.SurfaceWatches
	}
	return w
}

func (w watches) receiver(hub *watching.Hub, watchers []events.Watcher) (*watching.Receiver, error) {
	return hub.NewReceiver(w.Name, w.title, w.field, watchers)
}

// newHub knows the watchers of every module of the program, because those on other nodes get events too.
func newHub(p Placement, d *rpc.Dispatcher, o outside, log *slog.Logger, metrics prometheus.Registerer) (*watching.Hub, error) {
	params := watching.Params{Dispatcher: d, Remote: o.Remote, Log: log, Metrics: metrics}
	for _, m := range p.All {
		for _, w := range []watches{offerWatches(m), surfaceWatches(m)} {
			if len(w.Topics) > 0 {
				params.Declarations = append(params.Declarations, w.Declaration)
			}
		}
	}
	return watching.NewHub(params)
}

func newReceiver(name partName, p Placement, hub *watching.Hub, watchers []events.Watcher) (*watching.Receiver, error) {
	m, err := find(p.All, string(name))
	if err != nil {
		return nil, err
	}
	return offerWatches(m).receiver(hub, watchers)
}

// surfaceWatchers installs the watchers that a module's Surface constructor returns.
func surfaceWatchers(m Module) fx.Option {
	w := surfaceWatches(m)
	switch {
	case slices.Contains(wiring.Inspect(fx.Provide(m.Surface)).Provides, wiring.KeyOf[[]events.Watcher]()):
		return receiving(w.receiver)
	case len(w.Topics) > 0:
		return fx.Error(fmt.Errorf("%s has no watchers for the topics in %s: let its constructor return (web.Surface, []events.Watcher)", w.title, w.field))
	default:
		return fx.Options()
	}
}

// checkWatches refuses a watched topic that its module does not announce. That module may be missing from the program.
func checkWatches(all []Module) error {
	for _, m := range all {
		for _, t := range slices.Concat(m.Watches, m.SurfaceWatches) {
			info := t.Info()
			owner, err := find(all, info.Module())
			if err == nil && !slices.ContainsFunc(owner.Contract.Topics, func(own contract.AnyTopic) bool { return own.Info() == info }) {
				return fmt.Errorf("module %q watches %q, which module %q does not announce with this type and schema: use the topic of its contract",
					m.Name, info.Name, owner.Name)
			}
		}
	}
	return nil
}

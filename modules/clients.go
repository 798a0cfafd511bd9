package modules

import (
	"fmt"
	"log/slog"
	"slices"

	"go.uber.org/fx"

	"holon/modules/internal/clients"
	"holon/modules/internal/wiring"
)

func (m Module) clients() clients.Constructors {
	return clients.Constructors{Client: m.Client, Base: m.BaseClient}
}

// gives reports whether a constructor that takes the key gets the module's client.
func (m Module) gives(k wiring.Key) bool {
	return k.Name == "" && k.Type != nil && m.clients().CanProvide(k.Type)
}

// interfaces provides the further interfaces of the needed contracts that a scope takes.
func interfaces(needed []Module, scope []fx.Option) fx.Option {
	var options []fx.Option
	for _, k := range wiring.Inspect(scope...).ExternalKeys() {
		if i := slices.IndexFunc(needed, func(m Module) bool { return m.gives(k) }); i >= 0 {
			options = append(options, needed[i].clients().Provide(k.Type))
		}
	}
	return fx.Options(options...)
}

// surfaceClients are the modules whose clients a Surface gets: its own, and those of its module's Needs and Uses that it takes.
func (p Placement) surfaceClients(m Module) (names []string) {
	if m.Client != nil {
		names = []string{m.Name}
	}
	taken := slices.DeleteFunc(wiring.Inspect(fx.Provide(m.Surface)).Takes, m.gives)
	for _, other := range p.All {
		if slices.Contains(p.clients(m), other.Name) && slices.ContainsFunc(taken, other.gives) {
			names = append(names, other.Name)
		}
	}
	return names
}

// warnOfUnbound names the methods of hand-written clients that would fail at a request. The node starts all the same: a program may
// leave out a method that it never calls, or set its function later.
func warnOfUnbound(log *slog.Logger, all []Module) {
	for _, m := range all {
		if unbound := m.clients().UnboundMethods(); unbound != nil {
			log.Warn("a module's Client does not bind all of its methods: a call of these will panic", "module", m.Name, "methods", unbound,
				"hint", "add rpc.Bind to its constructor, or generate it with holon/cmd/generate")
		}
	}
}

// missingClient says why a part does not get a type of another module's contract. It returns "" for any other type.
func (l *layout) missingClient(p *part, k wiring.Key) string {
	for _, m := range l.place.All {
		switch {
		case m.gives(k):
			return fmt.Sprintf("%s takes %v: add %q to its Needs", p.title, k, m.Name)
		case k.Name == "" && m.clients().IsContractInterface(k.Type) && slices.Contains(p.use.Provides, wiring.Key{Type: m.clients().ClientType()}):
			return fmt.Sprintf("%s takes %v, which the Client of module %s does not implement: run go generate ./..., or add the methods to "+
				"a hand-written client. If the interface is not for calls, provide it with fx.Provide", p.title, k, m.Name)
		}
	}
	return ""
}

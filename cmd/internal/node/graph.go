package node

import (
	"crypto/tls"
	"log/slog"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/dig"
	"go.uber.org/fx"
	"go.uber.org/fx/fxevent"

	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/telemetry"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/registry"
	"holon/modules/registry/registryfx"
	"holon/modules/user"
	"holon/transport/adapter"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/web"
)

// graph is what a node takes from the fx graph. Its parts get single values, never all of it.
type graph struct {
	fx.In

	Gatherer prometheus.Gatherer
	Metrics  prometheus.Registerer
	Host     *modules.Host
	Board    *modules.Board
	Network  *network
	Calls    *rpc.Dispatcher
	Handlers *adapter.Adapter
	Operator *operator
	// API and Limits exist where the gateway runs.
	API    *web.API   `optional:"true"`
	Limits web.Limits `optional:"true"`
	// Recorder keeps the failed and the slow requests there.
	Recorder *web.Recorder `optional:"true"`
	// Routes are those to services outside, TLS is the public port's, nil for none.
	Routes *gatewayfx.Routes `optional:"true"`
	TLS    *tls.Config       `optional:"true"`
	// Registry is that of this node, nil where none runs.
	Registry *registryfx.Desk `optional:"true"`
}

// assemble makes the one graph of a process. Constructors only validate and allocate, so this opens no file and no
// port; extra options decide whether the graph is run or only looked at.
func assemble(s *settings.Settings, n modules.Node, log *slog.Logger, extra ...fx.Option) (*fx.App, error) {
	placed, err := s.Placement().Options()
	if err != nil {
		return nil, err
	}
	if slices.Contains(s.Placed, string(contract.Gateway)) {
		// The API is optional to the node, and to fx an optional value is absent also when something in it is missing.
		extra = append(extra, fx.Invoke(func(*web.API) {}))
	}
	app := fx.New(
		fx.WithLogger(func() fxevent.Logger { return telemetry.QuietFx(log) }),
		fx.Supply(s, n, log),
		fx.Provide(newMetrics),
		placed,
		fx.Options(extra...),
	)
	return app, plainly(app.Err(), log)
}

// plainly leaves of an error of wiring what is wrong. The way there, through constructors that nobody wrote by hand, is
// for the log at debug level.
func plainly(err error, log *slog.Logger) error {
	if err == nil {
		return nil
	}
	log.Debug("wiring failed", "err", err)
	return dig.RootCause(err)
}

// operator has the clients that the admin API uses. A client is nil where the program has no such module.
type operator struct {
	users    user.Service
	registry registry.Service
}

// operatorPart gives the operator's verbs the clients they need, under the name of the node. A program may lack their modules.
func operatorPart(p program.Program) (fx.Option, error) {
	needs := slices.DeleteFunc([]string{"registry", "user"}, func(name string) bool { return !p.Has(name) })
	type clients struct {
		fx.In

		Users    user.Service     `optional:"true"`
		Registry registry.Service `optional:"true"`
	}
	return modules.Part(p.Modules, "node", contract.Node, needs,
		fx.Provide(func(c clients) *operator { return &operator{users: c.Users, registry: c.Registry} }))
}

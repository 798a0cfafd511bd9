package node

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"go.uber.org/fx"

	"holon/cluster"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/registry"
	"holon/modules/storage"
	"holon/modules/user"
	"holon/transport/adapter"
	"holon/transport/balance"
	"holon/transport/capacity"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/trust"
	"holon/transport/web"
)

// graph is what a node takes from the fx graph. Its parts get single values, never all of it.
type graph struct {
	fx.In

	Gatherer     prometheus.Gatherer
	Metrics      prometheus.Registerer
	Host         *modules.Host
	StatusTable  *modules.StatusTable
	Network      *network
	Calls        *rpc.Dispatcher
	Guards       *balance.Guards
	Handlers     *adapter.Adapter
	AdminClients *adminClients
	// Cluster and Door are for modules that move here, which get only values that the node has taken.
	Cluster  *cluster.Cluster
	PeerAuth *trust.PeerAuth
	// API and Limits exist where the gateway runs.
	API    *web.API   `optional:"true"`
	Limits web.Limits `optional:"true"`
	// Recorder keeps the failed and the slow requests there.
	Recorder *web.Recorder `optional:"true"`
	// Routes are those to services outside, TLS is the public port's, nil for none.
	Routes *gatewayfx.Routes `optional:"true"`
	TLS    *tls.Config       `optional:"true"`
	// Registry has that of this node, nil while none runs.
	Registry *atomic.Pointer[registry.Admin]
}

// buildGraph makes the graph of a node. Constructors only validate and allocate, so this opens no file and no port. Extra options take
// from it what they need; the modules are wired if they take the Host.
func buildGraph(s *settings.Settings, n modules.Node, log *slog.Logger, extra ...fx.Option) error {
	if slices.Contains(s.Placed, string(contract.Gateway)) {
		// The API is optional to the node, and to fx an optional value is absent also when something in it is missing.
		extra = append(extra, fx.Invoke(func(*web.API) {}))
	}
	return s.Placement().Wire(log, fx.Supply(s, n, new(atomic.Pointer[registry.Admin])), fx.Provide(newMetricsRegistry), fx.Options(extra...))
}

// adminClients has the clients that the admin API uses. A client is nil where the program has no such module.
type adminClients struct {
	users    user.Service
	mail     user.MailAdmin
	accounts user.Operators
	registry registry.Service
}

// provideAdminClients gives the operator's verbs the clients they need, under the name of the node. A program may lack their modules.
func provideAdminClients(p program.Program) (fx.Option, error) {
	needs := slices.DeleteFunc([]string{"registry", "user"}, func(name string) bool { return !p.HasModule(name) })
	type clients struct {
		fx.In

		Users    user.Service     `optional:"true"`
		Mail     user.MailAdmin   `optional:"true"`
		Accounts user.Operators   `optional:"true"`
		Registry registry.Service `optional:"true"`
	}
	return modules.Part(p.Modules, "node", contract.Node, needs,
		fx.Provide(func(c clients) *adminClients {
			return &adminClients{users: c.Users, mail: c.Mail, accounts: c.Accounts, registry: c.Registry}
		}))
}

func newMetricsRegistry() (*prometheus.Registry, prometheus.Registerer, prometheus.Gatherer) {
	r := prometheus.NewRegistry()
	r.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return r, r, r
}

// registerNodeMetrics adds what belongs to the whole node and to no module.
func registerNodeMetrics(to prometheus.Registerer, p program.Program, n modules.Node, stores func() []*storage.DB) error {
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "holon_build_info", Help: "Always 1; the labels are the name and the version of the program.",
		ConstLabels: prometheus.Labels{"program": p.Name, "version": p.Version},
	})
	build.Set(1)
	return errors.Join(to.Register(build), to.Register(capacity.Collector(func() []capacity.Use { return databasePoolUse(n, stores()) })))
}

// databasePoolUse is that of the pool, which all modules of the node share.
func databasePoolUse(n modules.Node, stores []*storage.DB) []capacity.Use {
	for _, d := range stores {
		if d.Shared() {
			used, limit := n.Server(d.Module()).Database.Connections()
			return []capacity.Use{{Resource: "database_connections", Used: used, Limit: limit}}
		}
	}
	return nil
}

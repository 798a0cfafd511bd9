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
	"holon/cmd/internal/node/adminapi"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/modules"
	"holon/modules/gateway/runtime/edge"
	"holon/modules/order"
	"holon/modules/org"
	"holon/modules/registry"
	"holon/modules/registry/runtime/registryadmin"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/user"
	"holon/transport/capacity"
	"holon/transport/contract"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/peers/trust"
)

// injectedDependencies holds the objects that fx, the dependency injector, builds for the node. Each component gets only the fields that it
// needs, never the whole struct.
type injectedDependencies struct {
	fx.In

	Gatherer     prometheus.Gatherer
	Metrics      prometheus.Registerer
	Host         *kernel.Host
	StatusTable  *kernel.StatusTable
	Network      *clusterNetwork
	Calls        *dispatch.Dispatcher
	Guards       *balance.Guards
	Handlers     *adapter.Adapter
	AdminClients *adminClients
	// Listing Cluster and PeerAuth here makes fx build them at the start. A module that moves to this node later may need them, and fx
	// builds nothing new by then.
	Cluster  *cluster.Cluster
	PeerAuth *trust.PeerAuth
	// API and Limits are set only if the gateway runs on this node.
	API    *httpapi.API   `optional:"true"`
	Limits httpapi.Limits `optional:"true"`
	// Recorder records the gateway's failed and slow requests.
	Recorder *httpapi.Recorder `optional:"true"`
	// Routes are the gateway's routes to external services. TLS is the public port's configuration, or nil for plain HTTP.
	Routes *edge.Routes `optional:"true"`
	TLS    *tls.Config  `optional:"true"`
	// Registry points to the local registry module, which lists external services. The pointer that it holds is nil while that module
	// does not run here.
	Registry *atomic.Pointer[registryadmin.Admin]
}

// buildFxGraph runs a node's constructors through fx, the dependency injector. It opens no file and no port, because the constructors
// only validate and allocate.
//
// To get the constructed values, pass an option such as wiring.Populate in extra. The modules are constructed only if such an option
// requires the *kernel.Host.
func buildFxGraph(s *settings.Settings, n modules.Node, log *slog.Logger, extra ...fx.Option) error {
	if slices.Contains(s.Placed, string(contract.Gateway)) {
		// Require the API here, so that a missing dependency of the API is an error. Elsewhere the API is optional, and fx silently
		// omits an optional value whose dependencies are missing.
		extra = append(extra, wiring.Invoke(func(*httpapi.API) {}))
	}
	return s.Placement().Wire(log, wiring.ExportValues(s, n, new(atomic.Pointer[registryadmin.Admin])), wiring.Export(newMetricsRegistry), wiring.Group(extra...))
}

// adminClients has the module clients that the admin API calls. A client is nil if the program does not have its module.
type adminClients struct {
	users     user.Service
	mail      user.MailAdmin
	accounts  user.Operators
	registry  registry.Service
	customers order.Customers
	orgs      adminapi.OrgHandler
}

// provideAdminClients returns the fx option that provides *adminClients. Modules see the calls of these clients as coming from a
// caller named "node".
func provideAdminClients(p program.Program) (fx.Option, error) {
	needs := slices.DeleteFunc([]string{"registry", "user"}, func(name string) bool { return !p.HasModule(name) })
	if p.HasExampleShop() {
		needs = append(needs, "order")
	}
	if p.HasOrgModule() {
		needs = append(needs, "org")
	}
	type optionalClients struct {
		fx.In

		Users     user.Service     `optional:"true"`
		Mail      user.MailAdmin   `optional:"true"`
		Accounts  user.Operators   `optional:"true"`
		Registry  registry.Service `optional:"true"`
		Customers order.Customers  `optional:"true"`
		Orgs      org.Service      `optional:"true"`
		OrgAdmin  org.Operators    `optional:"true"`
	}
	return kernel.Part(p.Modules, "node", contract.Node, needs,
		wiring.Export(func(c optionalClients) *adminClients {
			return &adminClients{users: c.Users, mail: c.Mail, accounts: c.Accounts, registry: c.Registry, customers: c.Customers,
				orgs: adminapi.OrgHandler{Orgs: c.Orgs, Operators: c.OrgAdmin}}
		}))
}

// newMetricsRegistry creates a Prometheus registry with the Go and process collectors. It returns that one registry three times,
// because fx matches dependencies by type.
func newMetricsRegistry() (*prometheus.Registry, prometheus.Registerer, prometheus.Gatherer) {
	r := prometheus.NewRegistry()
	r.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return r, r, r
}

// registerNodeMetrics registers the metrics that belong to no module: the program's version, and the number of PostgreSQL connections
// in use.
func registerNodeMetrics(to prometheus.Registerer, p program.Program, n modules.Node, stores func() []*moduledb.DB) error {
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "holon_build_info", Help: "Always 1; the labels are the name and the version of the program.",
		ConstLabels: prometheus.Labels{"program": p.Name, "version": p.Version},
	})
	build.Set(1)
	return errors.Join(to.Register(build), to.Register(capacity.Collector(func() []capacity.Use { return postgresConnectionUsage(n, stores()) })))
}

// postgresConnectionUsage returns how many PostgreSQL connections are in use, and how many are allowed. All modules of the node share one
// connection pool. The result is nil if no module is on PostgreSQL.
func postgresConnectionUsage(n modules.Node, stores []*moduledb.DB) []capacity.Use {
	for _, d := range stores {
		if d.Shared() {
			used, limit := n.Server(d.Module()).Database.Connections()
			return []capacity.Use{{Resource: "database_connections", Used: used, Limit: limit}}
		}
	}
	return nil
}

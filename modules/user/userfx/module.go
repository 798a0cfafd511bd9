package userfx

import (
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/modules"
	"holon/modules/internal/roles"
	"holon/modules/internal/unchecked"
	"holon/modules/order"
	"holon/modules/org"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/kernel"
	"holon/modules/user"
	"holon/modules/user/internal/api"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/factors"
	"holon/modules/user/internal/links"
	"holon/modules/user/internal/pages"
	"holon/modules/user/internal/providers"
	"holon/modules/user/internal/store"
	"holon/transport/capacity"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/web"
)

// Module is the user module without options.
func Module() modules.Module { return With(Options{}) }

// With returns the user module with options:
//
//	userfx.With(userfx.Options{NoRoutes: true}).Grant(user.Register, "profile").Grant(user.Login, "profile")
func With(o Options) modules.Module {
	var database any = modules.Database(store.Migrations)
	if o.Sender != nil { // a Sender that takes a *sql.DB means one that its program provides, and must not get the accounts instead
		database = kernel.Storage(store.Migrations, "") // it provides no *sql.DB
	}
	m := modules.New(user.Contract, database, store.New, newCore, o.newSender(), newMailQueue, newLinkService, newSites,
		func() Options { return o },
		func(c *core.Core, l *links.Service, p *providers.Service, f *factors.Service, s *Settings, mails *links.Queue,
		) (contractImplementation, *core.OrderTotals) {
			offer := &pages.Offer{Policy: s.coreSettings().AccountPolicy, Mails: mails, Providers: p, Factors: f}
			return contractImplementation{c, l, p, publicURL{s}, f, f, offer}, c.OrderTotals
		},
		func(c *core.Core) (*core.SignIns, *core.Tickets) { return c.SignIns, c.Tickets },
		modules.About("accounts, sign-in, API keys and the keys of access tokens"),
		modules.Settings(defaultSettings),
		roles.Declare(append([]string{contract.RoleAdmin}, o.Roles...)),
		unchecked.Declare(user.Exists, user.Gone, user.ListRevocations, user.FindProfiles, user.GetPublicURL),
		modules.Uses[org.Owners]("org"),
		modules.Uses[org.Hosts]("org"),
		modules.Serve(api.NewClient, api.Methods[contractImplementation]),
		modules.SharedCommits(),
		modules.SharedByTenants(),
		modules.Public(user.WasCreated, user.WasUpdated, user.WasDeleted),
		modules.DeletesAccounts(user.WasDeleted),
		modules.ProvideState(func(c *core.Core) events.StateProvider { return c.CurrentState }),
		modules.Run(newSigningKeyInitializer),
		modules.Run(newMailRunner),
		newProviders, modules.Run(newProviderRunner),
		newFactors, modules.Run(newFactorCheck),
		// In a program with the example shop, the module counts each user's orders. A repeated event changes nothing.
		modules.Subscribe(contract.Subscriber{Name: "user.orders", Replayable: true, Optional: true},
			modules.On(order.WasCreated, (*core.OrderTotals).OrderChanged),
			modules.On(order.WasConfirmed, (*core.OrderTotals).OrderChanged),
			modules.On(order.WasCancelled, (*core.OrderTotals).OrderChanged),
			modules.Forget((*core.OrderTotals).ForgetOrders)))
	if !o.NoRoutes {
		m = m.With(modules.Routes(addRoutes), modules.Routes(o.addPages))
	}
	return m
}

// addRoutes shows the order totals of accounts only in a program with the example shop.
func addRoutes(a *web.API, program kernel.Placement, service user.Service, sessions user.Sessions, passwords user.Passwords,
	roles user.Roles, links user.Links, checker user.LinkChecker, support user.Support, devices user.Devices, owners org.Owners,
	providers user.Providers, factors user.Factors,
) {
	clients := api.Clients{
		Service: service, Sessions: sessions, Passwords: passwords, Roles: roles,
		Links: links, LinkChecker: checker, Support: support, Devices: devices, Owners: owners, Providers: providers,
	}
	if kernel.IsPublished(program.All, order.WasCreated) {
		api.AddRoutesWithOrders(a, clients)
	} else {
		api.AddRoutes(a, clients)
	}
	api.AddFactorRoutes(a, factors, devices)
}

// contractImplementation implements all methods of the module's contract, by embedding core.Core and the service that handles the
// links in mails.
type contractImplementation struct {
	*core.Core
	*links.Service
	user.Providers
	publicURL
	user.Factors
	user.FactorAdmin
	user.SignInOffer
}

func newCore(s core.Stores, mails *links.Queue, db *moduledb.DB, o *events.Outbox, settings *Settings, options Options, log *slog.Logger, metrics prometheus.Registerer,
	owners org.Owners,
) (*core.Core, error) {
	coreSettings := settings.coreSettings()
	coreSettings.HasReplicas, coreSettings.Roles, coreSettings.Log, coreSettings.MailQueue = db.Shared(), options.Roles, log, mails
	coreSettings.Owners = owners
	c, err := core.New(s, o, coreSettings, time.Now)
	if err != nil {
		return nil, err
	}
	return c, metrics.Register(capacity.Of("password_hashes", "", c.HasherUsage))
}

package userfx

import (
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/storage"
	"holon/modules/user"
	"holon/modules/user/internal/api"
	"holon/modules/user/internal/core"
	"holon/modules/user/internal/links"
	"holon/modules/user/internal/store"
	"holon/transport/capacity"
	"holon/transport/contract"
	"holon/transport/events"
)

// Module is the user module without options.
func Module() modules.Module { return With(Options{}) }

// With returns the user module with options:
//
//	userfx.With(userfx.Options{NoRoutes: true}).Grant(user.Register, "profile").Grant(user.Login, "profile")
func With(o Options) modules.Module {
	m := modules.Module{
		Name:        "user",
		About:       "accounts, sign-in, API keys and the keys of access tokens",
		Contract:    user.Contract,
		Subscribers: []contract.Subscriber{api.OrdersSubscriber},
		Public:      []contract.AnyTopic{user.WasCreated, user.WasUpdated, user.WasDeleted},
		Settings:    func() any { return defaultSettings() },
		Client:      api.NewClient,
		BaseClient:  api.NewClient,
		Offer: fx.Options(
			modules.Storage(store.Migrations),
			modules.Methods(api.Methods[contractImplementation]),
			modules.Subscriptions(api.Subscriptions),
			modules.ProvideState(api.StateProvider),
			modules.Run(newSigningKeyInitializer),
			mailProviders(o),
			fx.Provide(fx.Private,
				func(c *core.Core, l *links.Service) contractImplementation { return contractImplementation{c, l} },
				func() Options { return o },
				store.New,
				newCore),
		),
	}
	if !o.NoRoutes {
		m.Surface = api.NewSurface
	}
	return m
}

// contractImplementation implements all methods of the module's contract, by embedding core.Core and the service that handles the
// links in mails.
type contractImplementation struct {
	*core.Core
	*links.Service
}

func newCore(s core.Stores, mails *links.Queue, db *storage.DB, o *events.Outbox, settings *Settings, options Options, log *slog.Logger, metrics prometheus.Registerer) (*core.Core, error) {
	coreSettings := settings.coreSettings()
	coreSettings.HasReplicas, coreSettings.Roles, coreSettings.Log, coreSettings.MailQueue = db.Shared(), options.Roles, log, mails
	c, err := core.New(s, o, coreSettings, time.Now)
	if err != nil {
		return nil, err
	}
	return c, metrics.Register(capacity.Of("password_hashes", "", c.HasherUsage))
}

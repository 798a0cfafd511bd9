package payment

import (
	"embed"
	"io/fs"
	"net/http"
	"time"

	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/order"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/events"
)

// Settings is the section `payment` of the configuration.
type Settings struct {
	Bank  string        `yaml:"bank" help:"base URL of the bank's API"`
	Limit time.Duration `yaml:"limit" help:"how long an order waits for its payment before it is cancelled"`
}

// becameOverdue gets an event when an order's time limit for payment has passed, whether or not the order was paid.
var becameOverdue = contract.Topic[order.Order]{Name: "payment.overdue", Schema: 1,
	Key: func(o order.Order) string { return o.ID }, Version: func(o order.Order) int64 { return o.Version }}

// The module has two event subscribers, so that an order can time out while its payment still waits for the bank.
var (
	chargeSubscriber  = contract.Subscriber{Name: "payment.charges", Topics: []contract.AnyTopic{order.WasCreated, order.WasCancelled}}
	timeoutSubscriber = contract.Subscriber{Name: "payment.limits", Topics: []contract.AnyTopic{order.WasCreated, becameOverdue}}
)

//go:embed migrations
var migrations embed.FS

// Module returns the payment module, for a program's list of modules.
func Module() modules.Module {
	return modules.Module{
		Name: "payment", About: "what customers pay for their orders",
		Contract:    contract.Contract{Module: "payment", Major: 1, Topics: []contract.AnyTopic{becameOverdue}},
		Needs:       []string{"order"},
		Subscribers: []contract.Subscriber{chargeSubscriber, timeoutSubscriber},
		Settings:    func() any { return &Settings{Bank: "http://127.0.0.1:9090", Limit: 15 * time.Minute} },
		Offer: fx.Options(
			modules.Storage(func() (fs.FS, error) { return fs.Sub(migrations, "migrations") }),
			modules.Subscriptions((*service).subscriptions),
			fx.Provide(fx.Private, func(db *storage.DB, settings *Settings, orders order.Service, outbox *events.Outbox) *service {
				client := &http.Client{Timeout: bankTimeout}
				return &service{orders: orders, bank: bankClient{settings.Bank, client}, store: paymentStore{storage.SQL(db)}, outbox: outbox, timeout: settings.Limit}
			}),
		),
	}
}

package payment

import (
	"database/sql"
	"embed"
	"net/http"
	"time"

	"holon/modules"
	"holon/modules/order"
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

//go:embed migrations
var migrations embed.FS

// Module returns the payment module, for a program's list of modules.
//
// Events of different publishers do not wait for each other, so an order can time out while its payment still waits for the bank.
func Module() modules.Module {
	return modules.New(contract.Contract{Module: "payment", Major: 1, Topics: []contract.AnyTopic{becameOverdue}}, newService,
		modules.About("what customers pay for their orders"),
		modules.Settings(func() *Settings { return &Settings{Bank: "http://127.0.0.1:9090", Limit: 15 * time.Minute} }),
		modules.Database(migrations),
		// A job may call the bank and other modules. A function of On runs in a transaction.
		modules.Job(order.WasCreated, (*service).pay),
		modules.Job(order.WasCancelled, (*service).refund),
		modules.On(order.WasCreated, (*service).scheduleTimeout),
		modules.Job(becameOverdue, (*service).cancelIfUnpaid))
}

func newService(db *sql.DB, settings *Settings, orders order.Service, outbox *events.Outbox) *service {
	bank := bankClient{settings.Bank, &http.Client{Timeout: bankTimeout}}
	return &service{orders: orders, bank: bank, store: paymentStore{db}, outbox: outbox, timeout: settings.Limit}
}

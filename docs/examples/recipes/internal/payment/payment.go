// Package payment is a module that receives payments from a message broker. docs/brokers.md quotes its code.
package payment

import (
	"context"
	"database/sql"
	"embed"
	"io/fs"

	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/events"
)

//go:embed migrations
var migrations embed.FS

// Payment is the JSON that the bank sends.
type Payment struct {
	Account string `json:"account"`
	Cents   int64  `json:"cents"`
}

// WasSettled gets an event for each message from the broker. The payments of one account are handled in order.
var WasSettled = contract.Topic[Payment]{Name: "payment.settled", Schema: 1, Key: func(p Payment) string { return p.Account }}

var balanceSubscriber = contract.Subscriber{Name: "payment.balances", Topics: []contract.AnyTopic{WasSettled}}

// Module returns the payment module, for a program's list of modules.
func Module() modules.Module {
	return modules.Module{
		Name: "payment", About: "what each account has paid",
		Contract:    contract.Contract{Module: "payment", Major: 1, Topics: []contract.AnyTopic{WasSettled}},
		Inbound:     []contract.AnyTopic{WasSettled},
		Subscribers: []contract.Subscriber{balanceSubscriber},
		Offer: fx.Options(
			modules.Storage(func() (fs.FS, error) { return fs.Sub(migrations, "migrations") }),
			fx.Provide(storage.SQL),
			fx.Invoke(storage.MayRepeat),
			modules.Subscriptions(subscriptions),
		),
	}
}

func subscriptions(db *sql.DB) []events.Subscription {
	return []events.Subscription{events.Subscribe(balanceSubscriber,
		events.On(WasSettled, func(ctx context.Context, p Payment) error {
			_, err := db.ExecContext(ctx, `INSERT INTO balances (account, cents) VALUES ($1, $2)
				ON CONFLICT (account) DO UPDATE SET cents = balances.cents + excluded.cents`, p.Account, p.Cents)
			return err
		}),
	)}
}

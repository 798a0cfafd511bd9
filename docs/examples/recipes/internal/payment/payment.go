// Package payment is a module that receives payments from a message broker. docs/brokers.md quotes its code.
package payment

import (
	"context"
	"database/sql"
	"embed"
	"encoding/json"
	"errors"
	"strings"

	"holon/modules"
	"holon/modules/broker"
	"holon/transport/contract"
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

// Module returns the payment module, for a program's list of modules.
func Module() modules.Module {
	return modules.New(contract.Contract{Module: "payment", Major: 1, Topics: []contract.AnyTopic{WasSettled}},
		modules.Database(migrations), modules.Inbound(WasSettled), modules.On(WasSettled, addToBalance),
		modules.InboundAdapter("ledger", adaptLedgerLine))
}

// adaptLedgerLine turns a line of the bank's old ledger, such as "p-17;ada;500", into a Payment.
func adaptLedgerLine(m broker.Message) (broker.Message, error) {
	fields := strings.Split(string(m.Body), ";")
	if len(fields) != 3 {
		return m, errors.New("the line is not ID;ACCOUNT;CENTS")
	}
	body, err := json.Marshal(map[string]any{"account": fields[1], "cents": json.Number(fields[2])})
	m.ID, m.Body = fields[0], body
	return m, err
}

func addToBalance(ctx context.Context, p Payment, db *sql.DB) error {
	_, err := db.ExecContext(ctx, `INSERT INTO balances (account, cents) VALUES ($1, $2)
		ON CONFLICT (account) DO UPDATE SET cents = balances.cents + excluded.cents`, p.Account, p.Cents)
	return err
}

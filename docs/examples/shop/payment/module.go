package payment

import (
	"context"
	"time"

	"holon/modules"
	"holon/modules/order"
	"holon/modules/storage/steps"
	"holon/transport/contract"
)

// Settings is the section `payment` of the configuration.
type Settings struct {
	Bank  string        `yaml:"bank" help:"base URL of the bank's API"`
	Limit time.Duration `yaml:"limit" help:"how long an order waits for its payment before it is cancelled"`
}

var payFlow = steps.Flow[order.Order]{Name: "payment.pay", Key: func(o order.Order) string { return o.ID }}

// Module returns the payment module, for a program's list of modules.
func Module() modules.Module {
	return modules.New(contract.Contract{Module: "payment", Major: 1}, newBankClient,
		modules.About("what customers pay for their orders"),
		modules.Settings(func() *Settings { return &Settings{Bank: "http://127.0.0.1:9090", Limit: 15 * time.Minute} }),
		modules.Database(nil), // holds the flow's runs
		modules.Flow(payFlow, pay),
		modules.On(order.WasCreated, start),
		modules.Job(order.WasCancelled, release))
}

// start begins the payment of a new order, in the handler's transaction.
func start(ctx context.Context, o order.Order, runs *steps.Store, settings *Settings) error {
	flow := payFlow
	flow.Deadline = settings.Limit
	_, err := flow.Start(ctx, runs, o)
	return err
}

// release gives back the money of a cancelled order, whoever has cancelled it and when. It may overtake the flow, because the bank reserves
// nothing after a release. As an undo, it would delay the cancellation for as long as the bank is down.
func release(ctx context.Context, o order.Order, bank bankClient) error {
	return bank.post(ctx, "release", o)
}

// Package bank is a module that jobs and steps call with an idempotency key, so it stores their replies.
package bank

import (
	"context"

	"holon/modules"
	"holon/modules/storage/idempotency"
	"holon/transport/contract"
	"holon/transport/rpc"

	"grants/release"
)

// Order is the request of a transfer.
type Order struct {
	Purpose string        `json:"purpose"`
	Cents   int64         `json:"cents"`
	Days    int           `json:"days"`
	Once    contract.Once `json:"once"`
}

// NewOrder fills all fields of an order.
func NewOrder(once contract.Once, purpose string, cents int64) (o Order) {
	o.Purpose = purpose
	o.Cents = cents
	o.Days = 3
	o.Once = once
	return o
}

// Receipt is the reply to an order.
type Receipt struct {
	Paid   int64 `json:"paid"`
	Branch int   `json:"branch"`
}

// Statement is the reply of a read-only method. It shares the name of a field with Receipt.
type Statement struct {
	Account string `json:"account"`
	Total   int64  `json:"paid"`
}

// Client calls the module.
type Client struct {
	Transfer func(context.Context, Order) (Receipt, error)
}

// Module declares the module.
func Module() modules.Module {
	name := release.Choose("rename the bank", "treasury", "bank")
	callers := []contract.Caller{"application"}
	firstTransfer := contract.Method[Order, Receipt]{Name: name + ".transfer", Callers: callers}
	statement := contract.Method[struct{}, Statement]{Name: name + ".statement", Idempotent: true, Callers: callers}

	transfer := firstTransfer
	c := contract.Contract{Module: name, Major: 1}
	switch {
	case release.Is("rename a method"):
		transfer.Name = "bank.send"
	case release.Is("raise the major"):
		c.Major = 2
	case release.Is("raise the major with Former"):
		transfer.Name = "bank.transfer_v2"
		c.Major = 2
		c.Former = []contract.Contract{{Module: name, Major: 1, Methods: []contract.Described{firstTransfer, statement}}}
	}
	c.Methods = []contract.Described{transfer, statement}

	newClient := func(link rpc.Link) Client { return Client{Transfer: rpc.Bind(link, transfer)} }
	newHandlers := func(replies *idempotency.Store) []rpc.Handler {
		s := service{replies: replies, operation: firstTransfer.Name}
		handlers := []rpc.Handler{rpc.Handle(transfer, s.transfer), rpc.Handle(statement, s.statement)}
		if c.Former != nil {
			handlers = append(handlers, rpc.Handle(firstTransfer, s.transfer))
		}
		return handlers
	}
	m := modules.New(c, modules.Database(release.Migrations("bank")), modules.SharedTables("bank_accounts"), modules.Serve(newClient, newHandlers))
	if name != "bank" {
		m = m.With(modules.RenamedFrom("bank"))
	}
	return m
}

type service struct {
	replies   *idempotency.Store
	operation string
}

func (s service) transfer(ctx context.Context, o Order) (Receipt, error) {
	receipt, _, err := idempotency.Do(ctx, s.replies, s.operation, o.Once, func(ctx context.Context) (r Receipt, _ error) {
		r.Paid = o.Cents
		r.Branch = 7
		return r, release.RecordOnCommit(ctx, "%s: the bank pays %d", o.Purpose, o.Cents)
	})
	return receipt, err
}

func (service) statement(context.Context, struct{}) (Statement, error) {
	return Statement{Account: "foundation"}, nil
}

package workshop

import (
	"context"
	"net/http"
	"os"

	"holon/modules"
	"holon/modules/storage/idempotency"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/web"
)

// Payment asks the bank for a receipt.
type Payment struct {
	Cents int64         `json:"cents"`
	Once  contract.Once `json:"once"`
}

var pay = contract.Method[Payment, string]{Name: "bank.pay", Callers: []contract.Caller{contract.Gateway, "task"}}

// Bank is the contract of module bank, which stores the replies to signed-in users, jobs and steps.
type Bank interface {
	// Pay returns "old receipt of TENANT" if the program stalls, and otherwise "new receipt of TENANT". So a program that does not stall
	// can get an old receipt only from a stored reply.
	Pay(context.Context, Payment) (string, error)
}

type bankClient func(context.Context, Payment) (string, error)

func newBankClient(l rpc.Link) Bank { return bankClient(rpc.Bind(l, pay)) }

func (c bankClient) Pay(ctx context.Context, p Payment) (string, error) { return c(ctx, p) }

type bank struct{ replies *idempotency.Store }

func newBank(replies *idempotency.Store) *bank { return &bank{replies} }

func (b *bank) Pay(ctx context.Context, p Payment) (string, error) {
	receipt, _, err := idempotency.Do(ctx, b.replies, pay.Name, p.Once, func(ctx context.Context) (string, error) {
		tenantName, err := tenant.Of(ctx)
		if os.Getenv(StallVariable) != "" {
			return "old receipt of " + tenantName, err
		}
		return "new receipt of " + tenantName, err
	})
	return receipt, err
}

func bankModule() modules.Module {
	return modules.New(contract.Contract{Module: "bank", Major: 1, Methods: []contract.Described{pay}},
		newBank, modules.Database(nil), modules.RouteMiddleware(routeMiddleware),
		modules.Serve(newBankClient, func(b *bank) []rpc.Handler { return []rpc.Handler{rpc.Handle(pay, b.Pay)} }),
		modules.Routes(func(a *web.API, b Bank) {
			web.Bind(a, web.Route{Method: http.MethodPost, Path: "/payments", ID: "pay"}, b.Pay)
		}))
}

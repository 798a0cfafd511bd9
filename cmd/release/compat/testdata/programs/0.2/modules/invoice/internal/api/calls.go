// Package api brings calls, requests and events to the rules of the invoice module.
package api

import (
	"context"

	"holon/transport/rpc"
	"shop/modules/invoice"
	"shop/modules/invoice/internal/core"
)

// Methods ties the contract's methods to the rules.
func Methods(c *core.Core) []rpc.Handler {
	return []rpc.Handler{rpc.Handle(invoice.Add, c.Add), rpc.Handle(invoice.List, c.List)}
}

// Client is invoice.Service for another module, wherever this one runs.
type Client struct {
	add  func(context.Context, invoice.AddRequest) (invoice.Invoice, error)
	list func(context.Context, invoice.ListRequest) (invoice.Invoices, error)
}

// NewClient returns the service as the link's caller sees it.
func NewClient(l rpc.Link) invoice.Service {
	return &Client{add: rpc.Bind(l, invoice.Add), list: rpc.Bind(l, invoice.List)}
}

// Add calls invoice.add.
func (c *Client) Add(ctx context.Context, r invoice.AddRequest) (invoice.Invoice, error) {
	return c.add(ctx, r)
}

// List calls invoice.list.
func (c *Client) List(ctx context.Context, r invoice.ListRequest) (invoice.Invoices, error) {
	return c.list(ctx, r)
}

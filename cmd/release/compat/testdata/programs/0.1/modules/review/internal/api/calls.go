// Package api puts module review on the transports.
package api

import (
	"context"

	"holon/modules/review"
	"holon/modules/review/internal/core"
	"holon/transport/rpc"
)

type client struct {
	write func(context.Context, review.WriteRequest) (review.Review, error)
	list  func(context.Context, review.ListRequest) (review.Page, error)
}

// NewClient returns the service as the link's caller sees it.
func NewClient(l rpc.Link) review.Service {
	return &client{write: rpc.Bind(l, review.Write), list: rpc.Bind(l, review.List)}
}

func (c *client) Write(ctx context.Context, r review.WriteRequest) (review.Review, error) {
	return c.write(ctx, r)
}

func (c *client) List(ctx context.Context, r review.ListRequest) (review.Page, error) {
	return c.list(ctx, r)
}

// Methods ties the contract's methods to the core.
func Methods(c *core.Core) []rpc.Handler {
	return []rpc.Handler{rpc.Handle(review.Write, c.Write), rpc.Handle(review.List, c.List)}
}

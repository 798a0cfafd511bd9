package consumer

import "context"

type Consumer struct {
	_ [0]func() // no ==
}

func (*Consumer) Module() string
func (*Consumer) Start(ctx context.Context) error
func (*Consumer) Stop()

package wake

import "context"
import "time"

func Every(ctx context.Context, interval time.Duration, do func(context.Context))

type Signal struct {
}

func (*Signal) Next() <-chan struct{}
func (*Signal) Send()

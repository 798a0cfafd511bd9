package orderfx

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"holon/modules"
	"holon/modules/order/internal/core"
	"holon/modules/storage"
	"holon/transport/wake"
)

// forgetEvery is how often answers that are no longer kept are removed.
const forgetEvery = time.Hour

// forgetter removes them in the background.
type forgetter struct {
	core    *core.Core
	log     *slog.Logger
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func newForgetter(c *core.Core, log *slog.Logger) modules.Runner {
	return &forgetter{core: c, log: log}
}

func (f *forgetter) Start(ctx context.Context) error {
	ctx, f.cancel = context.WithCancel(context.WithoutCancel(ctx))
	f.running.Go(func() {
		f.forget(ctx)
		wake.Every(ctx, forgetEvery, f.forget)
	})
	return nil
}

func (f *forgetter) Stop() {
	f.cancel()
	f.running.Wait()
}

func (f *forgetter) forget(ctx context.Context) {
	if err := f.core.Forget(storage.Freeing(ctx)); err != nil && ctx.Err() == nil {
		f.log.Error("answers not forgotten", "err", err)
	}
}

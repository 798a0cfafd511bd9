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

// cleanupInterval is how often expired responses are removed.
const cleanupInterval = time.Hour

// responseCleaner removes the expired responses of idempotent requests, at the module's start and then every cleanupInterval.
type responseCleaner struct {
	core    *core.Core
	log     *slog.Logger
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func newResponseCleaner(c *core.Core, log *slog.Logger) modules.Runner {
	return &responseCleaner{core: c, log: log}
}

func (f *responseCleaner) Start(ctx context.Context) error {
	ctx, f.cancel = context.WithCancel(context.WithoutCancel(ctx))
	f.running.Go(func() {
		f.removeExpired(ctx)
		wake.Every(ctx, cleanupInterval, f.removeExpired)
	})
	return nil
}

func (f *responseCleaner) Stop() {
	f.cancel()
	f.running.Wait()
}

func (f *responseCleaner) removeExpired(ctx context.Context) {
	if err := f.core.RemoveExpiredResponses(storage.Freeing(ctx)); err != nil && ctx.Err() == nil {
		f.log.Error("cannot remove expired idempotent responses", "err", err)
	}
}

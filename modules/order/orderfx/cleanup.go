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

// expiredResponseCleaner removes the expired responses of idempotent requests, at the module's start and then every cleanupInterval.
type expiredResponseCleaner struct {
	core    *core.Core
	log     *slog.Logger
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func newExpiredResponseCleaner(c *core.Core, log *slog.Logger) modules.Runner {
	return &expiredResponseCleaner{core: c, log: log}
}

func (c *expiredResponseCleaner) Start(ctx context.Context) error {
	ctx, c.cancel = context.WithCancel(context.WithoutCancel(ctx))
	c.running.Go(func() {
		c.removeExpired(ctx)
		wake.Every(ctx, cleanupInterval, c.removeExpired)
	})
	return nil
}

func (c *expiredResponseCleaner) Stop() {
	c.cancel()
	c.running.Wait()
}

func (c *expiredResponseCleaner) removeExpired(ctx context.Context) {
	if err := c.core.RemoveExpiredResponses(storage.Freeing(ctx)); err != nil && ctx.Err() == nil {
		c.log.Error("cannot remove expired idempotent responses", "err", err)
	}
}

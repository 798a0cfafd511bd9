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

func (c *responseCleaner) Start(ctx context.Context) error {
	ctx, c.cancel = context.WithCancel(context.WithoutCancel(ctx))
	c.running.Go(func() {
		c.removeExpired(ctx)
		wake.Every(ctx, cleanupInterval, c.removeExpired)
	})
	return nil
}

func (c *responseCleaner) Stop() {
	c.cancel()
	c.running.Wait()
}

func (c *responseCleaner) removeExpired(ctx context.Context) {
	if err := c.core.RemoveExpiredResponses(storage.Freeing(ctx)); err != nil && ctx.Err() == nil {
		c.log.Error("cannot remove expired idempotent responses", "err", err)
	}
}

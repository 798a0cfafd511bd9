package edge

import (
	"context"
	"log/slog"
	"sync"

	"holon/modules/gateway/internal/proxy"
	"holon/modules/registry"
)

// registryWatcher passes changes in the registry to the router. It starts once a route leads to a registered service. While the
// registry is unreachable, requests go to the last known instances.
type registryWatcher struct {
	service registry.Service
	router  *proxy.Router
	log     *slog.Logger

	mu sync.Mutex
	// ctx is set while the gateway runs, and is nil before and after.
	ctx     context.Context
	cancel  context.CancelFunc
	running bool
	group   sync.WaitGroup
}

// startIfNeeded starts to follow the registry, if the gateway runs and a route needs it.
func (f *registryWatcher) startIfNeeded() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ctx == nil || f.running || f.service == nil || !f.router.HasRegistryRoutes() {
		return
	}
	f.running = true
	unreachable := false
	follower := registry.Follower{
		Service: f.service,
		Told: func(changes []registry.Change, _ bool) {
			if unreachable {
				unreachable = false
				f.log.Info("the registry responds again")
			}
			f.router.ApplyRegistryChanges(changes)
		},
		Failed: func(err error) {
			if !unreachable {
				unreachable = true
				f.log.Warn("the registry does not respond: requests to registered services go to the last known instances", "err", err)
			}
		},
	}
	ctx := f.ctx
	f.group.Go(func() { follower.Run(ctx) })
}

func (f *registryWatcher) start(ctx context.Context) {
	f.mu.Lock()
	f.ctx, f.cancel = context.WithCancel(context.WithoutCancel(ctx))
	f.mu.Unlock()
	f.startIfNeeded()
}

func (f *registryWatcher) stop() {
	f.mu.Lock()
	f.cancel()
	f.ctx = nil
	f.mu.Unlock()
	f.group.Wait()
}

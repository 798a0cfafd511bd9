package adminapi

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/lifecycle"
	"holon/transport/status"
)

// RestartHandler restarts one module of a running node at a time, between Start and Stop.
type RestartHandler struct {
	// Node is the node's name.
	Node string
	Host interface {
		CanRestart(module string) error
		StopModules(ctx context.Context, names ...string) error
	}
	Runs *lifecycle.ModuleControl
	// Ready reports whether the node is neither starting nor stopping.
	Ready func() bool
	// HoldBackups keeps backups from starting until release is called. It fails while one runs.
	HoldBackups func() (release func(), ok bool)
	Log         *slog.Logger

	// busy is held during a restart.
	busy sync.Mutex
	// life ends with the node, not with a request: a client that hangs up must not leave a module stopped.
	life context.Context
	end  context.CancelFunc
}

// Start allows restarts.
func (h *RestartHandler) Start(ctx context.Context) error {
	h.busy.Lock()
	defer h.busy.Unlock()
	h.life, h.end = context.WithCancel(context.WithoutCancel(ctx))
	return nil
}

// Stop cancels the start of a module that is under way, and waits for it.
func (h *RestartHandler) Stop(context.Context) error {
	h.end()
	h.busy.Lock()
	defer h.busy.Unlock()
	return nil
}

func (h *RestartHandler) restart(_ context.Context, o admin.RestartRequest) (any, error) {
	if err := h.Host.CanRestart(o.Module); err != nil {
		return nil, err
	}
	if !h.busy.TryLock() {
		return nil, status.New(status.Conflict, "node_busy", "node %s is restarting a module: try again when that has ended", h.Node)
	}
	defer h.busy.Unlock()
	unreserve, err := h.Runs.Reserve(o.Module, "restarting")
	if err != nil {
		return nil, err
	}
	defer unreserve()
	notReady := status.New(status.Unavailable, "node_not_ready", "node %s is starting or stopping", h.Node)
	if !h.Ready() {
		return nil, notReady
	}
	release, ok := h.HoldBackups()
	if !ok {
		return nil, status.New(status.Conflict, "node_busy", "node %s is taking a backup: try again when that has ended", h.Node)
	}
	defer release()

	began, reply := time.Now(), admin.RestartReply{Node: h.Node, Module: o.Module}
	if err := h.Host.StopModules(context.WithoutCancel(h.life), o.Module); err != nil {
		h.Log.Warn("a module did not stop cleanly", "module", o.Module, "err", err)
		reply.StopError = err.Error()
	}
	switch err := h.Runs.Start(h.life, o.Module); {
	case h.life.Err() != nil:
		return nil, notReady
	case err != nil:
		h.Log.Error("a module did not start again, and stays stopped", "module", o.Module, "err", err)
		return nil, status.New(status.Unavailable, "module_stopped", "module %s did not start again, and stays stopped: %v", o.Module, err).
			With(status.DetailHint, "mend the cause, then: holon restart "+o.Module+" "+h.Node)
	}
	reply.TookMS = float64(time.Since(began).Microseconds()) / 1000
	return reply, nil
}

package move

import (
	"context"
	"sync"

	"holon/transport/status"
	"holon/transport/wake"
)

// workers runs the goroutines of a Source or a Target, from the node's start to its stop. M is the type of one move on that side.
type workers[M any] struct {
	node string
	// running counts the moves and the requests that are in progress. It is open only between start and stop.
	running wake.InFlight
	// nodeCtx ends when the node stops. start sets it before it opens running, so it may be read after a successful enter.
	nodeCtx       context.Context
	cancelNodeCtx context.CancelCauseFunc

	mu sync.Mutex // guards moves
	// moves holds the latest move of each module, even if that move has ended.
	moves map[string]*M
}

func newWorkers[M any](node string) *workers[M] {
	w := &workers[M]{node: node, cancelNodeCtx: func(error) {}, moves: make(map[string]*M)}
	w.running.Close()
	return w
}

func (w *workers[M]) start(ctx context.Context) {
	w.nodeCtx, w.cancelNodeCtx = context.WithCancelCause(context.WithoutCancel(ctx))
	w.running.Open()
}

// stop refuses new work, cancels the node's context, and waits for the work that is in progress.
func (w *workers[M]) stop() {
	w.running.Close()
	w.cancelNodeCtx(refusalError("move again when the node is ready", "node %s is stopping", w.node))
	<-w.running.Idle()
}

// enter makes stop wait until leave is called. It fails before start and after stop.
func (w *workers[M]) enter() error {
	if !w.running.Begin() {
		return status.New(status.Unavailable, "node_not_ready", "node %s is starting or stopping", w.node)
	}
	return nil
}

func (w *workers[M]) leave() { w.running.End() }

// spawn makes move the module's latest move, and calls run in a new goroutine. The caller has called enter, and the goroutine calls leave.
func (w *workers[M]) spawn(module string, move *M, run func()) {
	w.mu.Lock()
	w.moves[module] = move
	w.mu.Unlock()
	go func() {
		defer w.leave()
		run()
	}()
}

// latest returns the latest move of a module, or nil if there has been none.
func (w *workers[M]) latest(module string) *M {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.moves[module]
}

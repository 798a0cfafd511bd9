package move

import (
	"context"
	"sync"

	"holon/transport/status"
	"holon/transport/wake"
)

// workers tracks the running moves of a Source or a Target, so that the node's stop can wait for them. M is outgoingMove or
// incomingMove.
type workers[M any] struct {
	node string
	// running counts the moves and requests in progress. It admits new work only between the calls of start and stop.
	running wake.InFlight
	// nodeCtx ends when the node stops. It is set before any work is admitted, so code may read it without a lock once enter has
	// succeeded.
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

// enter registers a move or request as in progress, so that stop waits for it. The caller must call leave afterwards. enter fails
// before start and after stop.
func (w *workers[M]) enter() error {
	if !w.running.Begin() {
		return status.New(status.Unavailable, "node_not_ready", "node %s is starting or stopping", w.node)
	}
	return nil
}

func (w *workers[M]) leave() { w.running.End() }

// spawn calls run in a new goroutine, and remembers move as the module's latest move. The caller must have called enter. The goroutine
// calls leave when run returns.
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

package move

import (
	"context"
	"sync"

	"holon/transport/runtime/wake"
	"holon/transport/status"
)

// moveRunner tracks the running moves of modules in one direction, so that the node's stop can wait for them. M is outgoingMove or
// incomingMove.
type moveRunner[M any] struct {
	node string
	// running counts the moves and requests in progress. It refuses new work before the runner has started, and after it has stopped.
	running wake.InFlight
	// nodeCtx ends when the node stops. It is set before any work is admitted, so code may read it without a lock once beginWork has
	// succeeded.
	nodeCtx       context.Context
	cancelNodeCtx context.CancelCauseFunc

	mu sync.Mutex // guards moves
	// moves holds the latest move of each module, even if that move has ended.
	moves map[string]*M
}

func newMoveRunner[M any](node string) *moveRunner[M] {
	w := &moveRunner[M]{node: node, cancelNodeCtx: func(error) {}, moves: make(map[string]*M)}
	w.running.Close()
	return w
}

func (w *moveRunner[M]) start(ctx context.Context) {
	w.nodeCtx, w.cancelNodeCtx = context.WithCancelCause(context.WithoutCancel(ctx))
	w.running.Open()
}

// stop refuses new work, cancels the node's context, and waits for the work that is in progress.
func (w *moveRunner[M]) stop() {
	w.running.Close()
	w.cancelNodeCtx(moveRefusedError("move again when the node is ready", "node %s is stopping", w.node))
	<-w.running.Idle()
}

// beginWork registers a move or request as in progress, so that the node's stop waits for it. The caller must call endWork afterwards.
// beginWork fails if the runner has not started yet, or has stopped.
func (w *moveRunner[M]) beginWork() error {
	if !w.running.Begin() {
		return status.New(status.Unavailable, "node_not_ready", "node %s is starting or stopping", w.node)
	}
	return nil
}

func (w *moveRunner[M]) endWork() { w.running.End() }

// spawnMove runs a move in a new goroutine, and remembers it as the module's latest move. The caller must have called beginWork. The
// goroutine calls endWork at its end.
func (w *moveRunner[M]) spawnMove(module string, move *M, run func()) {
	w.mu.Lock()
	w.moves[module] = move
	w.mu.Unlock()
	go func() {
		defer w.endWork()
		run()
	}()
}

// latestMove returns the latest move of a module, or nil if there has been none.
func (w *moveRunner[M]) latestMove(module string) *M {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.moves[module]
}

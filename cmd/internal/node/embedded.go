package node

import (
	"cmp"
	"context"
	"net/http"

	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/status"
	"holon/transport/web"
)

// Embedded is a running node inside another application.
type Embedded struct {
	// Handler serves the gateway's routes, and Calls reaches the modules.
	Handler http.Handler
	Calls   *dispatch.Dispatcher
	// Cancel begins to stop the node.
	Cancel context.CancelFunc

	// stopped is closed when the node has stopped, with the result err.
	stopped chan struct{}
	err     error
}

// StartEmbedded starts a node in the background, and returns when it is ready or has failed. The node runs until ctx ends, Cancel is
// called, or an operator or a module stops it.
func StartEmbedded(ctx context.Context, s *settings.Settings, env program.CommandEnvironment) (*Embedded, error) {
	e, ready := &Embedded{Handler: http.HandlerFunc(refuseWithoutGateway), stopped: make(chan struct{})}, make(chan struct{})
	runCtx, cancel := context.WithCancel(ctx)
	e.Cancel = cancel
	go func() {
		defer close(e.stopped)
		defer cancel()
		e.err = runNode(runCtx, s, env, func(c *nodeComponents) {
			if server := c.publicPort.Server(); server != nil {
				e.Handler = server
			}
			e.Calls = c.graph.Calls
			close(ready)
		})
	}()
	select {
	case <-ready:
		return e, nil
	case <-e.stopped:
		return nil, cmp.Or(e.err, runCtx.Err())
	}
}

// Wait blocks until the node has stopped, and returns the error that stopped it, if any.
func (e *Embedded) Wait() error {
	<-e.stopped
	return e.err
}

func refuseWithoutGateway(w http.ResponseWriter, r *http.Request) {
	web.WriteProblem(w, r, status.New(status.Unavailable, "no_gateway", "this node runs no gateway"))
}

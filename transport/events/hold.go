package events

import (
	"context"
	"errors"
	"sync"

	"holon/transport/wake"
)

// errHeld is why a relay hands nothing over between Hold and Resume.
var errHeld = errors.New("the module is about to move")

// gate counts the Publishes of a relay that are under way, and can keep new ones from beginning.
type gate struct {
	mu     sync.Mutex
	closed bool
	inside int
	// empty tells when the last Publish has left a closed gate.
	empty wake.Signal
}

func (g *gate) enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.closed {
		g.inside++
	}
	return !g.closed
}

func (g *gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.inside--; g.inside == 0 && g.closed {
		g.empty.Send()
	}
}

// set closes or opens the gate, and returns how many are inside.
func (g *gate) set(closed bool) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = closed
	return g.inside
}

func (g *gate) isClosed() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.closed
}

// Hold hands nothing more over, and waits for the answers that are still due, or until ctx ends. Stop has nothing to wait for then.
// Announcing goes on. Resume undoes it, also after an error.
func (o *Outbox) Hold(ctx context.Context) error {
	empty := o.gate.empty.Next()
	if o.gate.set(true) == 0 {
		return nil
	}
	select {
	case <-empty:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Resume hands events over again after Hold, at once.
func (o *Outbox) Resume() {
	o.gate.set(false)
	for _, l := range o.lines {
		l.hurry()
	}
}

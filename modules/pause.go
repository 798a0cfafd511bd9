package modules

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/transport/events"
)

// errDraining is why a node that drains hands nothing over: another may take its place any moment.
var errDraining = errors.New("this node is draining and delivers no events (holon undrain)")

// gate is the way of events to their subscribers, which can be closed for a while. Behind a closed one deliveries wait as if
// their subscriber were away: in order, with no attempt counted, and the reason for all to see. All else that outboxes do,
// such as watching the disk, goes on.
type gate struct {
	message.Publisher
	direct *events.Direct
	closed atomic.Bool
}

func newGate(d *events.Direct) *gate { return &gate{Publisher: d, direct: d} }

func (g *gate) Publish(topic string, messages ...*message.Message) error {
	if g.closed.Load() {
		return errDraining
	}
	return g.Publisher.Publish(topic, messages...)
}

// Since asks the subscriber's side.
func (g *gate) Since(ctx context.Context, subscriber string) (map[string]time.Time, error) {
	return g.direct.Since(ctx, subscriber)
}

// Ask brings a question to the subscriber's side.
func (g *gate) Ask(ctx context.Context, subscriber string, q events.Question) (events.Reply, error) {
	return g.direct.Ask(ctx, subscriber, q)
}

// PauseRelays hands no more events over until ResumeRelays. What is under way is finished. Other nodes that share a module's
// database take over this node's events.
func (h *Host) PauseRelays() {
	h.gate.closed.Store(true)
	for _, o := range h.outboxes {
		o.SetDraining(true)
	}
}

// ResumeRelays hands over again, at once.
func (h *Host) ResumeRelays() {
	h.gate.closed.Store(false)
	for _, o := range h.outboxes {
		o.SetDraining(false)
	}
	for _, m := range h.all {
		h.office.Wake(m)
	}
}

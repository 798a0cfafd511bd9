package modules

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/wire"
)

// What a subscriber's batches are called on their way between nodes; no method is named like that. Nodes of the first release
// know the second name only, and read nothing but its form.
func batches(subscriber string) string      { return subscriber + "#batches" }
func firstBatches(subscriber string) string { return subscriber + "#events" }

// carrier takes batches to other nodes on the same roads as calls.
type carrier struct {
	d *rpc.Dispatcher
	// remote is nil on a node that knows no others.
	remote *rpc.Remote
	// affinity has the subscribers whose batches all go to one instance: two would roll back each other's transactions. The relay divides jobs.
	affinity map[string]string
}

var (
	_ events.InstanceCarrier = carrier{}
	_ events.FirstCarrier    = carrier{}
)

func (c carrier) Carry(ctx context.Context, subscriber string, batch []byte, take func([]byte) error) error {
	return c.CarryTo(ctx, c.affinity[subscriber], subscriber, batch, take)
}

// Instances leaves out those that drain or have failed.
func (c carrier) Instances(subscriber string) (ids []string) {
	if c.remote == nil {
		return nil
	}
	module, _, _ := strings.Cut(subscriber, ".")
	for _, s := range c.remote.States(module) {
		if !s.Instance.Draining && !time.Now().Before(s.Until) {
			ids = append(ids, s.Instance.ID)
		}
	}
	return ids
}

func (c carrier) CarryTo(ctx context.Context, instance, subscriber string, batch []byte, take func([]byte) error) error {
	err := c.d.SendRawFor(ctx, instance, contract.Node, batches(subscriber), batch, take)
	if errors.Is(err, rpc.ErrUnknownMethod) {
		return fmt.Errorf("%w: %w", events.ErrFirstRelease, err)
	}
	return err
}

func (c carrier) CarryFirst(ctx context.Context, subscriber string, batch []byte, take func([]byte) error) error {
	return c.d.SendRaw(ctx, contract.Node, firstBatches(subscriber), batch, take)
}

func newDirect(l *events.Local, d *rpc.Dispatcher, p Placement, o outside) *events.Direct {
	c := carrier{d: d, remote: o.Remote, affinity: make(map[string]string)}
	for _, s := range p.subscribers() {
		if s.Timeout == 0 && s.Concurrency == 0 {
			c.affinity[s.Name] = s.Name
		}
	}
	return events.NewDirect(l, c)
}

// receive takes the batches that other nodes carry here for the subscribers of placed modules.
func receive(d *rpc.Dispatcher, l *events.Local, m Module) error {
	var errs []error
	for _, s := range m.Subscribers {
		take := func(ctx context.Context, r *wire.Request, reply *bytes.Buffer) error {
			err := l.ReceiveFrom(ctx, s.Name, r.Peer.Speaks, r.Body, reply)
			if errors.Is(err, events.ErrNobody) {
				return wire.NotBegun(err)
			}
			return err
		}
		errs = append(errs, d.HandleRaw(batches(s.Name), take), d.HandleRaw(firstBatches(s.Name), take))
	}
	return errors.Join(errs...)
}

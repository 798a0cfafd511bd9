package events

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/wire"
)

// What a subscriber's batches are called on their way between nodes; no method is named like that. Nodes of the first release
// know the second name only, and read nothing but its form.
func batches(subscriber string) string      { return subscriber + "#batches" }
func firstBatches(subscriber string) string { return subscriber + "#events" }

// rpcCarrier takes batches to other nodes on the same roads as calls.
type rpcCarrier struct {
	d *rpc.Dispatcher
	// remote is nil on a node that knows no others.
	remote *rpc.Remote
	// affinity has the subscribers whose batches all go to one instance: two would roll back each other's transactions. The relay divides jobs.
	affinity map[string]string
}

var (
	_ InstanceTransport = rpcCarrier{}
	_ FirstTransport    = rpcCarrier{}
)

func (c rpcCarrier) Carry(ctx context.Context, subscriber string, batch []byte, take func([]byte) error) error {
	return c.CarryTo(ctx, c.affinity[subscriber], subscriber, batch, take)
}

// Instances leaves out those that drain or have failed.
func (c rpcCarrier) Instances(subscriber string) (ids []string) {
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

func (c rpcCarrier) CarryTo(ctx context.Context, instance, subscriber string, batch []byte, take func([]byte) error) error {
	err := c.d.SendRawFor(ctx, instance, contract.Node, batches(subscriber), batch, take)
	if errors.Is(err, rpc.ErrUnknownMethod) {
		return fmt.Errorf("%w: %w", ErrFirstRelease, err)
	}
	return err
}

func (c rpcCarrier) CarryFirst(ctx context.Context, subscriber string, batch []byte, take func([]byte) error) error {
	return c.d.SendRaw(ctx, contract.Node, firstBatches(subscriber), batch, take)
}

// NewTransport returns the Carrier of a node. remote is nil on a node that knows no others. Subscribers are those of every module of the binary.
func NewTransport(d *rpc.Dispatcher, remote *rpc.Remote, subscribers []contract.Subscriber) Transport {
	c := rpcCarrier{d: d, remote: remote, affinity: make(map[string]string)}
	for _, s := range subscribers {
		if concurrencyOf(s) == 0 {
			c.affinity[s.Name] = s.Name
		}
	}
	return c
}

// Register takes the batches that other nodes carry here for subscribers, while the dispatcher serves their module.
func (l *Local) Register(d *rpc.Dispatcher, subscribers []contract.Subscriber) error {
	var errs []error
	for _, s := range subscribers {
		take := func(ctx context.Context, r *wire.Request, reply *bytes.Buffer) error {
			err := l.ReceiveFrom(ctx, s.Name, r.Peer.Speaks, r.Body, reply)
			if errors.Is(err, ErrNobody) {
				return wire.NotBegun(err)
			}
			return err
		}
		errs = append(errs, d.HandleRaw(batches(s.Name), take), d.HandleRaw(firstBatches(s.Name), take))
	}
	return errors.Join(errs...)
}

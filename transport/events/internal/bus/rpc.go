package bus

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"holon/transport/contract"
	"holon/transport/events/internal/model"
	"holon/transport/rpc"
	"holon/transport/wire"
)

// What a subscriber's batches are called on their way between nodes; no method is named like that. Nodes of the first release
// know the second name only, and read nothing but its form.
func batchMethod(subscriber string) string { return subscriber + "#batches" }

func legacyBatchMethod(subscriber string) string { return subscriber + "#events" }

// rpcTransport takes batches to other nodes on the same roads as calls.
type rpcTransport struct {
	dispatcher *rpc.Dispatcher
	// remote is nil on a node that knows no others.
	remote *rpc.Remote
	// affinity has the subscribers whose batches all go to one instance: two would roll back each other's transactions. The relay divides jobs.
	affinity map[string]string
}

func (t rpcTransport) Carry(ctx context.Context, subscriber string, batch []byte, onResponse func([]byte) error) error {
	return t.CarryTo(ctx, t.affinity[subscriber], subscriber, batch, onResponse)
}

// Instances leaves out those that drain or have failed.
func (t rpcTransport) Instances(subscriber string) (ids []string) {
	if t.remote == nil {
		return nil
	}
	module, _, _ := strings.Cut(subscriber, ".")
	for _, s := range t.remote.States(module) {
		if !s.Instance.Draining && !time.Now().Before(s.Until) {
			ids = append(ids, s.Instance.ID)
		}
	}
	return ids
}

func (t rpcTransport) CarryTo(ctx context.Context, instance, subscriber string, batch []byte, onResponse func([]byte) error) error {
	err := t.dispatcher.SendRawFor(ctx, instance, contract.Node, batchMethod(subscriber), batch, onResponse)
	if errors.Is(err, rpc.ErrUnknownMethod) {
		return fmt.Errorf("%w: %w", ErrFirstRelease, err)
	}
	return err
}

func (t rpcTransport) CarryFirst(ctx context.Context, subscriber string, batch []byte, onResponse func([]byte) error) error {
	return t.dispatcher.SendRaw(ctx, contract.Node, legacyBatchMethod(subscriber), batch, onResponse)
}

// NewTransport returns the Carrier of a node. remote is nil on a node that knows no others. Subscribers are those of every module of the binary.
func NewTransport(d *rpc.Dispatcher, remote *rpc.Remote, subscribers []contract.Subscriber) FullTransport {
	c := rpcTransport{dispatcher: d, remote: remote, affinity: make(map[string]string)}
	for _, s := range subscribers {
		if model.ConcurrencyOf(s) == 0 {
			c.affinity[s.Name] = s.Name
		}
	}
	return c
}

// Register takes the batches that other nodes carry here for subscribers, while the dispatcher serves their module.
func (l *Local) Register(d *rpc.Dispatcher, subscribers []contract.Subscriber) error {
	var errs []error
	for _, s := range subscribers {
		handle := func(ctx context.Context, r *wire.Request, reply *bytes.Buffer) error {
			err := l.ReceiveFrom(ctx, s.Name, r.Peer.Speaks, r.Body, reply)
			if errors.Is(err, ErrNobody) {
				return wire.NotBegun(err)
			}
			return err
		}
		errs = append(errs, d.HandleRaw(batchMethod(s.Name), handle), d.HandleRaw(legacyBatchMethod(s.Name), handle))
	}
	return errors.Join(errs...)
}

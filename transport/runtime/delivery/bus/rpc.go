package bus

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"holon/transport/contract"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/delivery/jobs"
	"holon/transport/runtime/peers/wire"
)

// batchMethod returns the name of the rpc method that receives a subscriber's batches. It contains "#", so it cannot clash with a
// method of a contract.
func batchMethod(subscriber string) string { return subscriber + "#batches" }

// rpcTransport sends batches of events to other nodes over the node's RPC connections.
type rpcTransport struct {
	dispatcher *dispatch.Dispatcher
	// remote tracks the instances of modules on other nodes. It is nil on a node without a cluster.
	remote *dispatch.Remote
	// affinity has a routing key for each subscriber, so that all its batches go to the same instance. Two instances that handled the
	// batches would roll back each other's transactions. A subscriber with jobs has no key, because the relay chooses an instance
	// for each event.
	affinity map[string]string
}

// Instances returns the ids of the remote instances of the subscriber's module, except those that are draining, have recently
// failed, or are known to run a release without the subscriber.
func (t rpcTransport) Instances(subscriber string) (ids []string) {
	if t.remote == nil {
		return nil
	}
	module, _, _ := strings.Cut(subscriber, ".")
	for _, s := range t.remote.States(module) {
		mayHaveSubscriber := !s.Connected || slices.Contains(s.Methods, batchMethod(subscriber))
		if mayHaveSubscriber && !s.Instance.Draining && !time.Now().Before(s.Until) {
			ids = append(ids, s.Instance.ID)
		}
	}
	return ids
}

func (t rpcTransport) Send(ctx context.Context, instance, subscriber string, batch []byte, onResponse func([]byte) error) error {
	return t.dispatcher.SendRaw(ctx, cmp.Or(instance, t.affinity[subscriber]), contract.Node, batchMethod(subscriber), batch, onResponse)
}

// NewTransport returns a transport that sends events over the node's RPC connections. remote is nil on a node without a cluster.
// subscribers must list the subscribers of every module of the program.
func NewTransport(d *dispatch.Dispatcher, remote *dispatch.Remote, subscribers []contract.Subscriber) Transport {
	c := rpcTransport{dispatcher: d, remote: remote, affinity: make(map[string]string)}
	for _, s := range subscribers {
		if jobs.LimitsOf(s).IsBatched() {
			c.affinity[s.Name] = s.Name
		}
	}
	return c
}

// Register adds the rpc methods through which other nodes send events to the subscribers. Each method works only while d serves the
// subscriber's module.
func (l *Local) Register(d *dispatch.Dispatcher, subscribers []contract.Subscriber) error {
	var errs []error
	for _, s := range subscribers {
		handle := func(ctx context.Context, r *wire.Request, reply *bytes.Buffer) error {
			err := l.ReceiveFrom(ctx, s.Name, r.Peer.MayCallAs, r.Body, reply)
			if errors.Is(err, ErrNobody) {
				return wire.NotBegun(err)
			}
			return err
		}
		errs = append(errs, d.HandleRaw(batchMethod(s.Name), handle))
	}
	return errors.Join(errs...)
}

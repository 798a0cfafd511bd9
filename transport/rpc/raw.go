package rpc

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"holon/transport/contract"
	"holon/transport/wire"
)

// raw is what a module takes from other nodes beside the methods of its contract: bytes, whose meaning both ends agree on.
type raw struct {
	holder[wire.Handler]

	name string
}

func (r *raw) module() string { return moduleOf(r.name) }

func (r *raw) answer(ctx context.Context, _ *Dispatcher, q *wire.Request, reply *bytes.Buffer) error {
	handler := r.live.Load()
	if handler == nil {
		return wire.NotBegun(nobodyServes(r.module()))
	}
	return (*handler)(ctx, q, reply)
}

// HandleRaw takes what other nodes send under a name, "<module>.<what>", between Serve and Withdraw of the module. The
// handler guards itself.
func (d *Dispatcher) HandleRaw(name string, h wire.Handler) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.slots[name] == nil {
		d.slots[name] = &raw{name: name}
	}
	r, isRaw := d.slots[name].(*raw)
	if !isRaw || r.registered != nil {
		return fmt.Errorf("%q is handled twice", name)
	}
	r.register(h)
	return nil
}

// errAlone says that this node knows no others.
var errAlone = errors.New("this node reaches no others")

// SendRaw sends a body to an instance of the module on another node and reads the answer. It is not made again by itself
// when the answer is lost, and does not wait for an instance.
func (d *Dispatcher) SendRaw(
	ctx context.Context, caller contract.Caller, name string, body []byte, take func(reply []byte) error,
) error {
	return d.SendRawFor(ctx, "", caller, name, body, take)
}

// SendRawFor is SendRaw to the instance that all nodes choose for a key, or to the next one while that fails or drains. With an
// empty key it is any instance, and an instance's ID chooses that one.
func (d *Dispatcher) SendRawFor(
	ctx context.Context, key string, caller contract.Caller, name string, body []byte, take func(reply []byte) error,
) error {
	module := d.remoteModule(name)
	if module == nil {
		return wire.NotBegun(fmt.Errorf("send to %s: %w", name, errAlone))
	}
	q := outgoing{
		module: module, take: take, impatient: true, affinity: key,
		request: wire.Request{Method: name, Caller: string(caller), Body: body},
	}
	return d.remote.do(ctx, &q)
}

// SendRawAt sends a body to the module's instance on the named node and to no other, once. It fails as a call of [BindAt] does.
func (d *Dispatcher) SendRawAt(ctx context.Context, node string, caller contract.Caller, name string, body []byte) error {
	module := d.remoteModule(name)
	if module == nil {
		return noSuchNode(node)
	}
	q := outgoing{
		module: module, take: func([]byte) error { return nil },
		request: wire.Request{Method: name, Caller: string(caller), Body: body},
	}
	return d.remote.doAt(ctx, &q, node)
}

package rpc

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/wire"
)

// rawSlot is what a module takes from other nodes beside the methods of its contract: bytes, whose meaning both ends agree on.
type rawSlot struct {
	handlerHolder[wire.Handler]

	name string
}

func (r *rawSlot) module() string { return moduleOf(r.name) }

func (r *rawSlot) handleRequest(ctx context.Context, _ *Dispatcher, req *wire.Request, reply *bytes.Buffer) error {
	handler := r.active.Load()
	if handler == nil {
		return wire.NotBegun(moduleUnavailableError(r.module()))
	}
	return (*handler)(ctx, req, reply)
}

// HandleRaw takes what other nodes send under a name, "<module>.<what>", between Serve and Withdraw of the module. The
// handler guards itself.
func (d *Dispatcher) HandleRaw(name string, h wire.Handler) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.slots[name] == nil {
		d.slots[name] = &rawSlot{name: name}
	}
	r, isRaw := d.slots[name].(*rawSlot)
	if !isRaw || r.registered != nil {
		return fmt.Errorf("%q is handled twice", name)
	}
	r.register(h)
	return nil
}

// errNoOtherNodes says that this node knows no others.
var errNoOtherNodes = errors.New("this node is not connected to other nodes")

// SendRaw sends a body to an instance of the module on another node and reads the answer. It is not made again by itself
// when the answer is lost, and does not wait for an instance.
func (d *Dispatcher) SendRaw(
	ctx context.Context, caller contract.Caller, name string, body []byte, decodeReply func(reply []byte) error,
) error {
	return d.SendRawFor(ctx, "", caller, name, body, decodeReply)
}

// SendRawFor is SendRaw to the instance that all nodes choose for a key, or to the next one while that fails or drains. With an
// empty key it is any instance, and an instance's ID chooses that one.
func (d *Dispatcher) SendRawFor(
	ctx context.Context, key string, caller contract.Caller, name string, body []byte, decodeReply func(reply []byte) error,
) error {
	module := d.remoteModule(name)
	if module == nil {
		return wire.NotBegun(fmt.Errorf("send to %s: %w", name, errNoOtherNodes))
	}
	out := outgoingCall{
		module: module, decodeReply: decodeReply, noWait: true, affinityKey: key,
		request: wire.Request{Method: name, Caller: string(caller), Body: body},
	}
	return d.remote.call(ctx, &out)
}

// SendRawAt sends a body to the module's instance on the named node and to no other, once. It fails as a call of [BindAt] does.
func (d *Dispatcher) SendRawAt(ctx context.Context, node string, caller contract.Caller, name string, body []byte) error {
	module := d.remoteModule(name)
	if module == nil {
		return noSuchNodeError(node)
	}
	out := outgoingCall{
		module: module, decodeReply: func([]byte) error { return nil },
		request: wire.Request{Method: name, Caller: string(caller), Body: body},
	}
	return d.remote.callAt(ctx, &out, node)
}

// sendFunc takes an encoded request to another process, and returns the encoded reply.
type sendFunc = func(ctx context.Context, method string, request []byte) (reply []byte, err error)

// encodedSlot is the slot of a method, for those who do not know its types.
type encodedSlot interface {
	forward(c codec, send sendFunc)
	callEncoded(ctx context.Context, l Link, request []byte) ([]byte, error)
}

// Forward makes send the handler of every method that has been bound. It is for a process without modules, such as a command, and
// Link.CallEncoded is the other end.
func (d *Dispatcher) Forward(send func(ctx context.Context, method string, request []byte) (reply []byte, err error)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, s := range d.slots {
		if method, ok := s.(encodedSlot); ok {
			method.forward(d.codec, send)
		}
	}
}

func (s *slot[Req, Resp]) forward(c codec, send sendFunc) {
	s.register(func(ctx context.Context, req Req) (resp Resp, _ error) {
		var request bytes.Buffer
		if err := c.encode(s.reqForm, &req, &request); err != nil {
			return resp, status.New(status.Malformed, "", "the request of %s cannot be encoded: %v", s.info.Name, err)
		}
		reply, err := send(ctx, s.info.Name, request.Bytes())
		if err != nil {
			return resp, err
		}
		if err := c.decode(s.respForm, reply, &resp); err != nil {
			return resp, status.New(status.Malformed, "", "the reply of %s cannot be read: %v", s.info.Name, err)
		}
		return resp, nil
	})
	s.serve()
}

// CallEncoded makes a call that another process has forwarded, with all the guards of Bind. The method must have been bound or
// registered on this dispatcher.
func (l Link) CallEncoded(ctx context.Context, method string, request []byte) (reply []byte, err error) {
	l.d.mu.RLock()
	s, ok := l.d.slots[method].(encodedSlot)
	l.d.mu.RUnlock()
	if !ok {
		return nil, status.New(status.Unimplemented, "no_such_method", "this node has no method %.64q", method)
	}
	return s.callEncoded(ctx, l, request)
}

func (s *slot[Req, Resp]) callEncoded(ctx context.Context, l Link, request []byte) ([]byte, error) {
	req, err := s.decodeRequest(l.d, request)
	if err != nil {
		return nil, err
	}
	m := contract.Method[Req, Resp]{Name: s.info.Name, Idempotent: s.info.Idempotent, Callers: s.info.Callers, Looks: s.info.Looks}
	resp, err := Bind(l, m)(ctx, req)
	if err != nil {
		return nil, err
	}
	var reply bytes.Buffer
	if err := l.d.codec.encode(s.respForm, &resp, &reply); err != nil {
		return nil, fmt.Errorf("encode the reply of %s: %w", s.info.Name, err)
	}
	return reply.Bytes(), nil
}

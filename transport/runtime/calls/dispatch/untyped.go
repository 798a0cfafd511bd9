package dispatch

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"holon/transport/contract"
	"holon/transport/runtime/peers/wire"
	"holon/transport/status"
)

// rawHandlerSlot holds a handler for raw messages from other nodes, such as batches of events. They are not part of the module's
// contract, and this package does not interpret their bytes.
type rawHandlerSlot struct{ handlerHolder[wire.Handler] }

func (r *rawHandlerSlot) handleRequest(ctx context.Context, _ *Dispatcher, req *wire.Request, reply *bytes.Buffer) error {
	handler := r.active.Load()
	if handler == nil {
		return wire.NotBegun(moduleUnavailableError(moduleOf(req.Method)))
	}
	return (*handler)(ctx, req, reply)
}

// HandleRaw registers a handler for raw messages: bytes from other nodes that are not calls of a contract's method, such as batches of
// events. name has the form "<module>.<suffix>". The handler is called only between Serve and Withdraw of that module. It must check
// the caller's permission itself.
func (d *Dispatcher) HandleRaw(name string, h wire.Handler) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.slots[name] == nil {
		d.slots[name] = new(rawHandlerSlot)
	}
	r, isRaw := d.slots[name].(*rawHandlerSlot)
	if !isRaw || r.registered != nil {
		return fmt.Errorf("%q is handled twice", name)
	}
	r.register(h)
	return nil
}

// errNoOtherNodes means that a message cannot be sent, because this node runs alone or does not track the module's instances on other
// nodes.
var errNoOtherNodes = errors.New("this node is not connected to other nodes")

// SendRaw sends bytes to a handler that was registered with HandleRaw on another node, and passes the reply to decodeReply. It does not
// wait for an instance, and does not retry if the reply is lost.
//
// All nodes choose the same instance of name's module for the same key, and use the next instance while the chosen one fails or drains.
// An empty key allows any instance, and a key that is an instance's ID selects that instance.
func (d *Dispatcher) SendRaw(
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

// SendRawAt sends bytes to a handler that was registered with HandleRaw on the named node. It makes one attempt, and returns the same
// errors as [BindAt].
func (d *Dispatcher) SendRawAt(ctx context.Context, node string, caller contract.Caller, name string, body []byte) error {
	module := d.remoteModule(name)
	if module == nil {
		return noSuchNodeError(node)
	}
	out := outgoingCall{
		module: module, decodeReply: func([]byte) error { return nil },
		request: wire.Request{Method: name, Caller: string(caller), Body: body},
	}
	return d.remote.callOnNode(ctx, &out, node)
}

// sendFunc sends an encoded request to another process, and returns the encoded reply.
type sendFunc = func(ctx context.Context, method string, request []byte) (reply []byte, err error)

// encodedCallHandler gives access to a method's handler with encoded requests and replies, for code that does not have the method's Go types.
type encodedCallHandler interface {
	forward(send sendFunc)
	callEncoded(ctx context.Context, l Link, request []byte) ([]byte, error)
}

// Forward routes the calls of every method that has been bound so far through send, to another process. It is for a process without
// modules, such as a CLI command. The receiving process passes the requests to Link.CallEncoded.
func (d *Dispatcher) Forward(send func(ctx context.Context, method string, request []byte) (reply []byte, err error)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, s := range d.slots {
		if method, ok := s.(encodedCallHandler); ok {
			method.forward(send)
		}
	}
}

func (s *methodSlot[Req, Resp]) forward(send sendFunc) {
	s.register(func(ctx context.Context, req Req) (resp Resp, _ error) {
		var request bytes.Buffer
		if err := s.reqCodec().Marshal(&req, &request); err != nil {
			return resp, status.New(status.Malformed, "", "the request of %s cannot be encoded: %v", s.info.Name, err)
		}
		reply, err := send(ctx, s.info.Name, request.Bytes())
		if err != nil {
			return resp, err
		}
		if err := decodeBody(s.respCodec(), reply, &resp); err != nil {
			return resp, status.New(status.Malformed, "", "the reply of %s cannot be read: %v", s.info.Name, err)
		}
		return resp, nil
	})
	s.startServing()
}

// CallEncoded calls a method with an encoded request that another process, such as a CLI command, has forwarded. The call passes the
// same checks as any other. The method must have been bound or registered on this dispatcher.
func (l Link) CallEncoded(ctx context.Context, method string, request []byte) (reply []byte, err error) {
	l.d.mu.RLock()
	s, ok := l.d.slots[method].(encodedCallHandler)
	l.d.mu.RUnlock()
	if !ok {
		return nil, status.New(status.Unimplemented, "no_such_method", "this node has no method %.64q", method)
	}
	return s.callEncoded(ctx, l, request)
}

func (s *methodSlot[Req, Resp]) callEncoded(ctx context.Context, l Link, request []byte) ([]byte, error) {
	req, err := s.decodeRequest(request)
	if err != nil {
		return nil, err
	}
	m := contract.Method[Req, Resp]{Name: s.info.Name, Idempotent: s.info.Idempotent, Callers: s.info.Callers, OpenToAllNodes: s.info.OpenToAllNodes}
	resp, err := Bind(l, m)(ctx, req)
	if err != nil {
		return nil, err
	}
	var reply bytes.Buffer
	if err := s.respCodec().Marshal(&resp, &reply); err != nil {
		return nil, fmt.Errorf("encode the reply of %s: %w", s.info.Name, err)
	}
	return reply.Bytes(), nil
}

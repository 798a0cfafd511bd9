package rpc

import (
	"bytes"
	"context"
	"fmt"

	"holon/transport/contract"
	"holon/transport/status"
)

// sendFunc takes an encoded request to another process, and returns the encoded reply.
type sendFunc = func(ctx context.Context, method string, request []byte) (reply []byte, err error)

// encodable is the slot of a method, for those who do not know its types.
type encodable interface {
	forward(c codec, send sendFunc)
	callEncoded(ctx context.Context, l Link, request []byte) ([]byte, error)
}

// Forward makes send the handler of every method that has been bound. It is for a process without modules, such as a command, and
// Link.CallEncoded is the other end.
func (d *Dispatcher) Forward(send func(ctx context.Context, method string, request []byte) (reply []byte, err error)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, s := range d.slots {
		if method, ok := s.(encodable); ok {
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
	s, ok := l.d.slots[method].(encodable)
	l.d.mu.RUnlock()
	if !ok {
		return nil, status.New(status.Unimplemented, "no_such_method", "this node has no method %.64q", method)
	}
	return s.callEncoded(ctx, l, request)
}

func (s *slot[Req, Resp]) callEncoded(ctx context.Context, l Link, request []byte) ([]byte, error) {
	req, err := s.request(l.d, request)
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

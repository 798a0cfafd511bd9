package rpc

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/wire"
)

// handlerFunc is the owner's side of a method.
type handlerFunc[Req, Resp any] func(context.Context, Req) (Resp, error)

// slot is the meeting point of a method's callers and its handler. Both sides may come first.
type slot[Req, Resp any] struct {
	handlerHolder[handlerFunc[Req, Resp]]

	info contract.Info
	// reqForm and respForm are nil for types without text marshalers.
	reqForm, respForm *textForm
	// refusalLog has a node that asks for what it may not be logged now and then.
	refusalLog rate.Sometimes
	// needsCallInfo says that the handler has middleware or is an endpoint, which may ask CallOf.
	needsCallInfo atomic.Bool
}

// anySlot is a slot of any method, or a raw one. Its handler is changed and looked at under the dispatcher's lock.
type anySlot interface {
	module() string
	serve()
	withdraw()
	unregister()
	isServing() bool
	isOffered() bool
	remoteCallCount() *atomic.Int64
	handleRequest(ctx context.Context, d *Dispatcher, r *wire.Request, reply *bytes.Buffer) error
}

// findOrAddSlot returns the method's slot, making it at first sight. Two descriptors of one name that differ are a programming
// error; one that differs in its callers would be a caller's own consent. The caller holds d.mu.
func findOrAddSlot[Req, Resp any](d *Dispatcher, m contract.Method[Req, Resp]) (*slot[Req, Resp], error) {
	found, ok := d.slots[m.Name]
	if !ok {
		s := &slot[Req, Resp]{info: m.Info(), refusalLog: rate.Sometimes{Interval: time.Minute}}
		s.reqForm, s.respForm = newTextForm(s.info.Req), newTextForm(s.info.Resp)
		d.slots[m.Name] = s
		return s, nil
	}
	s, ok := found.(*slot[Req, Resp])
	if !ok {
		return nil, fmt.Errorf("method %q is described twice with different types", m.Name)
	}
	return s, checkSameMethod(s.info, m.Info())
}

// checkSameMethod refuses two descriptions of one name that are not the same.
func checkSameMethod(a, b contract.Info) error {
	switch {
	case a.Req != b.Req || a.Resp != b.Resp:
		return fmt.Errorf("method %q is described twice with different types", a.Name)
	case a.Idempotent != b.Idempotent || !slices.Equal(a.Callers, b.Callers):
		return fmt.Errorf("method %q is described twice with different Idempotent or Callers", a.Name)
	default:
		return nil
	}
}

func (s *slot[Req, Resp]) module() string { return s.info.Module() }

// decodeRequest decodes the body of a call.
func (s *slot[Req, Resp]) decodeRequest(d *Dispatcher, body []byte) (req Req, err error) {
	if err := d.codec.decode(s.reqForm, body, &req); err != nil {
		return req, status.New(status.Malformed, "", "the request of %s cannot be read", s.info.Name).WithCause(err)
	}
	return req, nil
}

// withCallInfo prepares the context for CallOf, if the method has middleware or an endpoint.
func (s *slot[Req, Resp]) withCallInfo(ctx context.Context, caller contract.Caller) context.Context {
	if !s.needsCallInfo.Load() {
		return ctx
	}
	return context.WithValue(ctx, callKey{}, &callState{Call: Call{Method: s.info.Name, Caller: caller}})
}

// handlerHolder keeps the handler of one name, which changes with each run of its module.
//
// A call counts itself as running first and loads live afterwards; Unregister clears live first and reads the counts
// afterwards. So either the call finds no handler, or Unregister waits for it.
type handlerHolder[H any] struct {
	// active is set only while the module serves.
	active atomic.Pointer[H]
	// remoteCalls counts the running calls from other nodes. Those from this process are counted in their timing.
	remoteCalls atomic.Int64

	// registered is set between Register and Unregister; known stays set afterwards. The dispatcher's lock guards both.
	registered     *H
	everRegistered bool
}

func (h *handlerHolder[H]) register(handler H) { h.registered, h.everRegistered = &handler, true }

func (h *handlerHolder[H]) serve() { h.active.Store(h.registered) }

func (h *handlerHolder[H]) withdraw() { h.active.Store(nil) }

func (h *handlerHolder[H]) unregister() {
	h.withdraw()
	h.registered = nil
}

func (h *handlerHolder[H]) isServing() bool { return h.active.Load() != nil }

// isOffered reports whether this node has a handler, or has had one.
func (h *handlerHolder[H]) isOffered() bool { return h.everRegistered }

func (h *handlerHolder[H]) remoteCallCount() *atomic.Int64 { return &h.remoteCalls }

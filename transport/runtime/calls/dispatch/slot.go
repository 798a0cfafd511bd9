package dispatch

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"holon/transport/contract"
	"holon/transport/runtime/encoding/shape"
	"holon/transport/runtime/encoding/wiretype"
	"holon/transport/runtime/peers/wire"
	"holon/transport/status"
)

// handlerFunc is the function that serves a method.
type handlerFunc[Req, Resp any] func(context.Context, Req) (Resp, error)

// methodSlot connects the callers of one method to its handler. Bind or Register creates it, whichever comes first, and it outlives
// restarts of the module.
type methodSlot[Req, Resp any] struct {
	handlerHolder[handlerFunc[Req, Resp]]

	info contract.Info
	// reqCodec and respCodec encode the request and the reply. They are built on first use, because that takes much reflection, and
	// every command creates clients that it never calls.
	reqCodec, respCodec func() wiretype.CBOR
	// describeFields returns the method's fields, for a node that runs another release.
	describeFields func() string
	// refusalLog throttles the log of refused calls.
	refusalLog rate.Sometimes
	// needsCallInfo is true if the handler's context must carry the names of the method and the caller. Only middleware and go-kit
	// endpoints read them, through CallOf.
	needsCallInfo atomic.Bool
}

// untypedSlot holds the handler of one method or message type, for code that does not know the request and reply types. The caller of
// startServing, stopServing, unregister and wasEverRegistered must hold the dispatcher's lock.
type untypedSlot interface {
	startServing()
	stopServing()
	unregister()
	isServing() bool
	wasEverRegistered() bool
	remoteCallCount() *atomic.Int64
	handleRequest(ctx context.Context, d *Dispatcher, r *wire.Request, reply *bytes.Buffer) error
}

// findOrAddSlot returns the slot that holds a method's handler, and creates it on first use. The caller holds d.mu.
//
// It fails if m differs from an earlier description with the same name. Otherwise a caller could give itself permission, by binding a
// description with other Callers.
func findOrAddSlot[Req, Resp any](d *Dispatcher, m contract.Method[Req, Resp]) (*methodSlot[Req, Resp], error) {
	found, ok := d.slots[m.Name]
	if !ok {
		s := &methodSlot[Req, Resp]{info: m.Info(), refusalLog: rate.Sometimes{Interval: time.Minute}}
		s.reqCodec = sync.OnceValue(func() wiretype.CBOR { return wiretype.ForCBOR(s.info.Req) })
		s.respCodec = sync.OnceValue(func() wiretype.CBOR { return wiretype.ForCBOR(s.info.Resp) })
		s.describeFields = sync.OnceValue(func() string { return d.describeFields(s.info) })
		d.slots[m.Name] = s
		return s, nil
	}
	s, ok := found.(*methodSlot[Req, Resp])
	if !ok {
		return nil, fmt.Errorf("method %q is described twice with different types", m.Name)
	}
	return s, checkSameMethod(s.info, m.Info())
}

// checkSameMethod returns an error if two descriptions of a method differ in their types, idempotence or callers.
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

// decodeRequest decodes the body of a call.
func (s *methodSlot[Req, Resp]) decodeRequest(body []byte) (req Req, err error) {
	err = decodeBody(s.reqCodec(), body, &req)
	if mismatch, ok := errors.AsType[*shape.MismatchError](err); ok {
		return req, fieldsDifferError(s.info.Name, mismatch.Fields)
	} else if err != nil {
		return req, status.New(status.Malformed, "", "the request of %s cannot be read", s.info.Name).WithCause(err)
	}
	return req, nil
}

// withCallInfo adds the method and the caller to ctx, for CallOf. To save the allocation, it does so only for handlers with middleware
// and for go-kit endpoints.
func (s *methodSlot[Req, Resp]) withCallInfo(ctx context.Context, caller contract.Caller) context.Context {
	if !s.needsCallInfo.Load() {
		return ctx
	}
	return context.WithValue(ctx, callKey{}, &callState{Call: Call{Method: s.info.Name, Caller: caller}})
}

// handlerHolder holds the current handler of a method or of raw messages. The handler is replaced each time its module restarts.
//
// A call first counts itself as running, and then loads active. Unregister first clears active, and then reads the counts. So either
// the call finds no handler, or Unregister waits for the call.
type handlerHolder[H any] struct {
	// active is the handler that receives calls. It is nil while the module takes no calls on this node.
	active atomic.Pointer[H]
	// remoteCalls counts the running calls from other nodes, and the strict calls whose callers have stopped waiting. Other local
	// calls are counted in callStats.
	remoteCalls atomic.Int64

	// registered is set between Register and Unregister, and everRegistered stays set afterwards. The dispatcher's lock guards both.
	registered     *H
	everRegistered bool
}

func (h *handlerHolder[H]) register(handler H) { h.registered, h.everRegistered = &handler, true }

func (h *handlerHolder[H]) startServing() { h.active.Store(h.registered) }

func (h *handlerHolder[H]) stopServing() { h.active.Store(nil) }

func (h *handlerHolder[H]) unregister() {
	h.stopServing()
	h.registered = nil
}

func (h *handlerHolder[H]) isServing() bool { return h.active.Load() != nil }

// wasEverRegistered reports whether a handler was ever registered.
func (h *handlerHolder[H]) wasEverRegistered() bool { return h.everRegistered }

func (h *handlerHolder[H]) remoteCallCount() *atomic.Int64 { return &h.remoteCalls }

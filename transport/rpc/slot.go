package rpc

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/go-kit/kit/endpoint"
	"golang.org/x/time/rate"

	"holon/transport/contract"
	"holon/transport/wire"
)

// handlerFunc is the owner's side of a method.
type handlerFunc[Req, Resp any] func(context.Context, Req) (Resp, error)

// slot is the meeting point of a method's callers and its handler. Both sides may come first.
type slot[Req, Resp any] struct {
	holder[handlerFunc[Req, Resp]]

	info contract.Info
	// reqForm and respForm are nil for types without text marshalers.
	reqForm, respForm *textForm
	// refusals has a node that asks for what it may not be logged now and then.
	refusals rate.Sometimes
	// needsCall says that the handler has middleware or is an endpoint, which may ask CallOf.
	needsCall atomic.Bool
}

// switcher is a slot of any method, or a raw one. Its handler is changed and looked at under the dispatcher's lock.
type switcher interface {
	module() string
	serve()
	withdraw()
	forget()
	serves() bool
	offered() bool
	fromPeers() *atomic.Int64
	answer(ctx context.Context, d *Dispatcher, r *wire.Request, reply *bytes.Buffer) error
}

func (s *slot[Req, Resp]) module() string { return s.info.Module() }

// slotOf returns the method's slot, making it at first sight. Two descriptors of one name that differ are a programming
// error; one that differs in its callers would be a caller's own consent. The caller holds d.mu.
func slotOf[Req, Resp any](d *Dispatcher, m contract.Method[Req, Resp]) (*slot[Req, Resp], error) {
	found, ok := d.slots[m.Name]
	if !ok {
		s := &slot[Req, Resp]{info: m.Info(), refusals: rate.Sometimes{Interval: time.Minute}}
		s.reqForm, s.respForm = textFormOf(s.info.Req), textFormOf(s.info.Resp)
		d.slots[m.Name] = s
		return s, nil
	}
	s, ok := found.(*slot[Req, Resp])
	if !ok {
		return nil, fmt.Errorf("method %q is described twice with different types", m.Name)
	}
	return s, sameMethod(s.info, m.Info())
}

// sameMethod refuses two descriptions of one name that are not the same.
func sameMethod(a, b contract.Info) error {
	switch {
	case a.Req != b.Req || a.Resp != b.Resp:
		return fmt.Errorf("method %q is described twice with different types", a.Name)
	case a.Idempotent != b.Idempotent || !slices.Equal(a.Callers, b.Callers):
		return fmt.Errorf("method %q is described twice and not alike", a.Name)
	default:
		return nil
	}
}

// Handler is a method together with the function that answers it.
type Handler struct {
	info    contract.Info
	install func(*Dispatcher) error
	// wrap is nil for a handler that takes no middleware.
	wrap func([]endpoint.Middleware) Handler
}

// Handle returns the handler that serves a method with fn.
func Handle[Req, Resp any](m contract.Method[Req, Resp], fn func(context.Context, Req) (Resp, error)) Handler {
	return newHandler(m, false, fn)
}

func newHandler[Req, Resp any](m contract.Method[Req, Resp], needsCall bool, fn handlerFunc[Req, Resp]) Handler {
	wrap := func(middleware []endpoint.Middleware) Handler {
		return newHandler(m, true, wrapped(m.Name, fn, middleware))
	}
	return Handler{info: m.Info(), wrap: wrap, install: func(d *Dispatcher) error {
		s, err := slotOf(d, m)
		switch {
		case err != nil:
			return err
		case s.registered != nil:
			return fmt.Errorf("method %q has a handler already", m.Name)
		}
		s.needsCall.Store(needsCall)
		s.register(fn)
		return nil
	}}
}

// Info returns the description of the method handled.
func (h Handler) Info() contract.Info { return h.info }

package eventstest

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/transport/events"
)

// hold blocks its callers from the moment it is armed until it is released.
type hold struct {
	armed             atomic.Bool
	reached, released chan struct{}
	reach, letGo      func()
}

func newHold() *hold {
	h := &hold{reached: make(chan struct{}), released: make(chan struct{})}
	h.reach = sync.OnceFunc(func() { close(h.reached) })
	h.letGo = sync.OnceFunc(func() { close(h.released) })
	return h
}

// pass blocks if the barrier is armed, and reports whether it was.
func (h *hold) pass() bool {
	if !h.armed.Load() {
		return false
	}
	h.reach()
	<-h.released
	return true
}

var errKilled = errors.New("killed")

// swallows is a publisher that blocks before the messages reach a handler.
type swallows struct {
	message.Publisher
	*hold
}

func (p swallows) Publish(topic string, messages ...*message.Message) error {
	if p.pass() {
		return errKilled
	}
	return p.Publisher.Publish(topic, messages...)
}

// deafens is a publisher that delivers the messages, and blocks before it returns their results.
type deafens struct {
	message.Publisher
	*hold
}

func (p deafens) Publish(topic string, messages ...*message.Message) error {
	err := p.Publisher.Publish(topic, messages...)
	if p.pass() {
		return errKilled
	}
	return err
}

// forgets is a log that blocks before it saves the results of deliveries.
type forgets struct {
	events.Log
	*hold
}

func (l forgets) Settle(ctx context.Context, outcomes []events.Outcome) error {
	if l.pass() {
		return errKilled
	}
	return l.Log.Settle(ctx, outcomes)
}

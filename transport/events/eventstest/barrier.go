package eventstest

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/transport/events"
)

// barrier blocks its callers from the moment it is armed until it is released.
type barrier struct {
	armed             atomic.Bool
	reached, released chan struct{}
	reach, release    func()
}

func newBarrier() *barrier {
	h := &barrier{reached: make(chan struct{}), released: make(chan struct{})}
	h.reach = sync.OnceFunc(func() { close(h.reached) })
	h.release = sync.OnceFunc(func() { close(h.released) })
	return h
}

// block blocks if the barrier is armed, and reports whether it was.
func (b *barrier) block() bool {
	if !b.armed.Load() {
		return false
	}
	b.reach()
	<-b.released
	return true
}

var errKilled = errors.New("killed")

// blockBeforePublish is a publisher that blocks before the messages reach a handler.
type blockBeforePublish struct {
	message.Publisher
	*barrier
}

func (p blockBeforePublish) Publish(topic string, messages ...*message.Message) error {
	if p.block() {
		return errKilled
	}
	return p.Publisher.Publish(topic, messages...)
}

// blockAfterPublish is a publisher that delivers the messages, and blocks before it returns their results.
type blockAfterPublish struct {
	message.Publisher
	*barrier
}

func (p blockAfterPublish) Publish(topic string, messages ...*message.Message) error {
	err := p.Publisher.Publish(topic, messages...)
	if p.block() {
		return errKilled
	}
	return err
}

// blockBeforeSave is a log that blocks before it saves the results of deliveries.
type blockBeforeSave struct {
	events.Log
	*barrier
}

func (l blockBeforeSave) Settle(ctx context.Context, outcomes []events.Outcome) error {
	if l.block() {
		return errKilled
	}
	return l.Log.Settle(ctx, outcomes)
}

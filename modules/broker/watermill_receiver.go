package broker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/modules/broker/internal/binding"
)

// watermillBatch is the most messages that are stored at once.
const watermillBatch = 256

// watermillReceiver makes a new Subscriber for each Receive.
type watermillReceiver struct {
	source *watermillSource
	env    Env
}

func (s *watermillSource) Open(env Env) (Receiver, error) {
	if _, err := s.shared().config(env); err != nil {
		return nil, err
	}
	return watermillReceiver{s, env}, nil
}

// Shared is false because watermill does not say whether a broker gives each key to one subscriber.
func (watermillReceiver) Shared() bool { return false }

func (r watermillReceiver) Receive(ctx context.Context, sink Sink) error {
	config, err := r.source.shared().config(r.env)
	if err != nil {
		return err
	}
	if err := config.mask(recovered(func() error { return r.subscribe(ctx, config, sink) })); err != nil {
		return fmt.Errorf("read %s: %w", r.source, err)
	}
	return nil
}

func (r watermillReceiver) subscribe(ctx context.Context, config WatermillConfig, sink Sink) error {
	var reading sync.WaitGroup
	defer reading.Wait()
	// Once subscribed, the subscriber's context ends only after Close: watermill-nats can panic in the other order.
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	detach := context.AfterFunc(ctx, end)
	defer detach()
	subscriber, err := r.source.construct(life, config)
	if err != nil {
		return err
	}
	stopping := make(chan struct{})
	defer func() {
		close(stopping)
		if err := subscriber.Close(); err != nil {
			config.Log.Error("could not close the subscriber", config.mask(err), nil)
		}
	}()
	messages, err := subscriber.Subscribe(life, config.Topic)
	if err != nil {
		return err
	}
	detach()
	sink.Connected()
	// Messages that a subscriber delivers during a Store collect here.
	arrived := make(chan *message.Message, watermillBatch)
	reading.Go(func() { forward(messages, arrived, stopping) })
	return storeAll(ctx, arrived, sink)
}

// forward passes messages on until from or stop is closed.
func forward(from <-chan *message.Message, to chan<- *message.Message, stop <-chan struct{}) {
	defer close(to)
	for {
		select {
		case <-stop:
			return
		case m, ok := <-from:
			if !ok {
				return
			}
			select {
			case <-stop:
				return
			case to <- m:
			}
		}
	}
}

// storeAll never waits for a batch to fill: many subscribers deliver the next message only after the last one's Ack. Nor does it Nack,
// which would have a message delivered again behind newer ones.
func storeAll(ctx context.Context, arrived <-chan *message.Message, sink Sink) error {
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case first, ok := <-arrived:
			if !ok {
				return errors.New("the subscriber has closed its channel: check that the broker is running")
			}
			taken, batch := []*message.Message{first}, []Message{fromWatermill(first)}
			for len(taken) < watermillBatch && len(arrived) > 0 {
				m := <-arrived
				taken, batch = append(taken, m), append(batch, fromWatermill(m))
			}
			if err := sink.Store(ctx, batch); err != nil {
				return err
			}
			for _, m := range taken {
				m.Ack()
			}
		}
	}
	return ctx.Err()
}

// fromWatermill accepts the prefixes of all bindings. It sorts the names, so that a message with two prefixes always gets the same id.
func fromWatermill(from *message.Message) Message {
	m := Message{ID: from.UUID, Body: from.Payload, Attributes: make(map[string]string, len(from.Metadata))}
	for _, name := range slices.Sorted(maps.Keys(from.Metadata)) {
		switch value := from.Metadata[name]; strings.ToLower(name) {
		case "content-type":
			m.ContentType = value
		case "partitionkey":
			m.Key = value
		default:
			binding.Read(m.Attributes, name, value, binding.HTTP, binding.Kafka, binding.AMQP, binding.AMQPColon)
		}
	}
	return m
}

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

// maxWatermillBatch is the most messages that are stored at once.
const maxWatermillBatch = 256

// watermillReceiver makes a new Subscriber for each Receive.
type watermillReceiver struct {
	source *watermillSource
	env    Env
}

func (s *watermillSource) Open(env Env) (Receiver, error) {
	if _, err := s.commonSettings().loadConfig(env); err != nil {
		return nil, err
	}
	return watermillReceiver{s, env}, nil
}

// Shared is false because watermill does not say whether a broker gives each key to one subscriber.
func (watermillReceiver) Shared() bool { return false }

func (r watermillReceiver) Receive(ctx context.Context, sink Sink) error {
	config, err := r.source.commonSettings().loadConfig(r.env)
	if err != nil {
		return err
	}
	if err := config.maskPassword(catchPanic(func() error { return r.subscribe(ctx, config, sink) })); err != nil {
		return fmt.Errorf("read %s: %w", r.source, err)
	}
	return nil
}

func (r watermillReceiver) subscribe(ctx context.Context, config WatermillConfig, sink Sink) error {
	var forwarder sync.WaitGroup
	defer forwarder.Wait()
	// Once subscribed, the subscriber's context ends only after Close: watermill-nats can panic in the other order.
	subscriberCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	detach := context.AfterFunc(ctx, cancel)
	defer detach()
	subscriber, err := r.source.newSubscriber(subscriberCtx, config)
	if err != nil {
		return err
	}
	stopping := make(chan struct{})
	defer func() {
		close(stopping)
		if err := subscriber.Close(); err != nil {
			config.Log.Error("could not close the subscriber", config.maskPassword(err), nil)
		}
	}()
	messages, err := subscriber.Subscribe(subscriberCtx, config.Topic)
	if err != nil {
		return err
	}
	detach()
	sink.Connected()
	// Messages that a subscriber delivers during a Store collect here.
	incoming := make(chan *message.Message, maxWatermillBatch)
	forwarder.Go(func() { forwardMessages(messages, incoming, stopping) })
	return storeMessages(ctx, incoming, sink)
}

// forwardMessages passes messages on until from or stop is closed.
func forwardMessages(from <-chan *message.Message, to chan<- *message.Message, stop <-chan struct{}) {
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

// storeMessages never waits for a batch to fill: many subscribers deliver the next message only after the last one's Ack. Nor does it Nack,
// which would have a message delivered again behind newer ones.
func storeMessages(ctx context.Context, incoming <-chan *message.Message, sink Sink) error {
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case first, ok := <-incoming:
			if !ok {
				return errors.New("the subscriber has closed its channel: check that the broker is running")
			}
			originals, batch := []*message.Message{first}, []Message{fromWatermill(first)}
			for len(originals) < maxWatermillBatch && len(incoming) > 0 {
				m := <-incoming
				originals, batch = append(originals, m), append(batch, fromWatermill(m))
			}
			if err := sink.Store(ctx, batch); err != nil {
				return err
			}
			for _, m := range originals {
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
			binding.ReadHeader(m.Attributes, name, value, binding.HTTPPrefix, binding.KafkaPrefix, binding.AMQPPrefix, binding.AMQPColonPrefix)
		}
	}
	return m
}

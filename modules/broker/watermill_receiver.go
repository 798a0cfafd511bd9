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

// maxWatermillBatch is the largest number of messages in one call of Sink.Store.
const maxWatermillBatch = 256

// watermillReceiver receives messages through the Watermill library. It creates a new Subscriber for each call of Receive.
type watermillReceiver struct {
	source *watermillSourceSettings
	env    Env
}

func (s *watermillSourceSettings) Open(env Env) (Receiver, error) {
	if _, err := s.commonSettings().loadConfig(env); err != nil {
		return nil, err
	}
	return watermillReceiver{s, env}, nil
}

// Shared returns false, so only one replica of the module receives messages. With several replicas, messages with the same key could
// be handled out of order. Watermill does not reveal whether a broker sends all of them to the same replica.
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

// subscribe creates a Subscriber and stores its messages until ctx ends or the subscription fails.
func (r watermillReceiver) subscribe(ctx context.Context, config WatermillConfig, sink Sink) error {
	var forwarder sync.WaitGroup
	defer forwarder.Wait()
	// Cancelling ctx interrupts Subscribe, but does not cancel the subscriber's context afterwards. That context must outlive Close,
	// because watermill-nats can panic otherwise.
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
	// This channel collects the messages that arrive while a batch is being stored.
	incoming := make(chan *message.Message, maxWatermillBatch)
	forwarder.Go(func() { forwardMessages(messages, incoming, stopping) })
	return storeMessages(ctx, incoming, sink)
}

// forwardMessages copies messages from one channel to the other, until from or stop is closed. It then closes to.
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

// storeMessages stores incoming messages in batches and acknowledges them. It never waits for a batch to fill, because many
// subscribers deliver a message only after the previous one was acknowledged. It never calls Nack, because the message would then be
// redelivered after newer ones.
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

// fromWatermill converts a Watermill message to a Message. It accepts the header prefixes of all CloudEvents bindings. It reads the
// headers in sorted order, so that the result is deterministic if an id appears under two prefixes.
func fromWatermill(from *message.Message) Message {
	m := Message{ID: from.UUID, Body: from.Payload, Attributes: make(map[string]string, len(from.Metadata)), Headers: make(map[string]string, len(from.Metadata))}
	for _, name := range slices.Sorted(maps.Keys(from.Metadata)) {
		m.Headers[strings.ToLower(name)] = from.Metadata[name]
		switch value := from.Metadata[name]; strings.ToLower(name) {
		case "content-type":
			m.ContentType = value
		case "partitionkey":
			m.Key = value
		default:
			binding.AddAttributeFromHeader(m.Attributes, name, value, binding.HTTPPrefix, binding.KafkaPrefix, binding.AMQPPrefix, binding.AMQPColonPrefix)
		}
	}
	return m
}

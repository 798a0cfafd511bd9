package rabbitmq

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	amqp "github.com/rabbitmq/amqp091-go"

	"holon/modules/broker"
)

// receiver reads a queue as its only consumer: RabbitMQ would give the messages of one key to several.
type receiver struct {
	source *source
	dialer dialer
}

func (s *source) Open(env broker.Env) (broker.Receiver, error) {
	d, err := newDialer(s.server(), env, "inlet")
	if err != nil {
		return nil, err
	}
	return receiver{s, d}, nil
}

func (receiver) Shared() bool { return false }

// Receive never rejects a message. When the connection ends, RabbitMQ puts those that were not acknowledged back in their old order.
func (r receiver) Receive(ctx context.Context, sink broker.Sink) error {
	conn, err := r.dialer.dial(ctx)
	if err != nil {
		return err
	}
	var forwarder sync.WaitGroup
	defer forwarder.Wait()
	defer conn.close()
	stopAbort := context.AfterFunc(ctx, conn.abort)
	c, err := r.subscribe(conn)
	if !stopAbort() {
		return ctx.Err()
	}
	if err != nil {
		return r.wrapError(err)
	}
	sink.Connected()
	// The library hands over one delivery at a time. Those that arrive during a Store collect here, and prefetch bounds their number.
	incoming := make(chan *amqp.Delivery, r.source.Prefetch)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	forwarder.Go(func() {
		defer close(incoming)
		for d := range c.deliveries {
			select {
			case incoming <- &d:
			case <-ctx.Done():
			}
		}
	})
	for {
		// Half of prefetch, so that RabbitMQ sends the next batch while this one is stored.
		batch, lastTag := nextBatch(ctx, incoming, (r.source.Prefetch+1)/2)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if len(batch) == 0 {
			return r.wrapError(c.closeReasonOr(errCancelled))
		}
		if err := sink.Store(ctx, batch); err != nil {
			return err
		}
		if err := c.channel.Ack(lastTag, true); err != nil {
			return r.wrapError(c.closeReasonOr(err))
		}
	}
}

func (r receiver) wrapError(err error) error {
	return fmt.Errorf("read the queue %s: %w", r.source.Queue, withHint(err, r.source.Create))
}

// nextBatch waits for a message, and returns it with those that have arrived too, and the delivery tag of the last.
func nextBatch(ctx context.Context, incoming <-chan *amqp.Delivery, limit int) (batch []broker.Message, lastTag uint64) {
	for len(batch) == 0 || len(batch) < limit && len(incoming) > 0 {
		select {
		case d, ok := <-incoming:
			if !ok {
				return batch, lastTag
			}
			batch, lastTag = append(batch, decode(d)), d.DeliveryTag
		case <-ctx.Done():
			return nil, 0
		}
	}
	return batch, lastTag
}

var (
	errCancelled     = errors.New("RabbitMQ cancelled the consumer: the queue was deleted, or its node is down")
	errOtherConsumer = errors.New("it has another consumer, and two would break the order: stop that one, or give the inlet a queue of its own")
)

// subscribe creates what the settings ask for, and becomes the queue's only consumer. An exclusive consumer is not enough for that: a quorum
// queue ignores the flag, and a classic queue with a single active consumer refuses it. So it also counts the consumers, before and after.
func (r receiver) subscribe(conn *connection) (*consumer, error) {
	if err := r.createQueueAndBindings(conn); err != nil {
		return nil, err
	}
	if err := r.checkConsumerCount(conn, 0); err != nil {
		return nil, err
	}
	c, err := r.consume(conn, true)
	if hasCode(err, amqp.AccessRefused) {
		c, err = r.consume(conn, false)
	}
	if err != nil {
		return nil, err
	}
	return c, r.checkConsumerCount(conn, 1)
}

func (r receiver) createQueueAndBindings(conn *connection) error {
	if !r.source.Create {
		return nil
	}
	if err := conn.ensureQueue(r.source.Queue); err != nil {
		return err
	}
	return conn.withTempChannel(func(ch *amqp.Channel) error {
		for _, binding := range r.source.Bindings {
			exchange, key, _ := strings.Cut(binding, "=")
			if err := ch.QueueBind(r.source.Queue, key, exchange, false, nil); err != nil {
				return err
			}
		}
		return nil
	})
}

func (r receiver) checkConsumerCount(conn *connection, limit int) error {
	n, err := conn.countConsumers(r.source.Queue)
	if n > limit {
		return errOtherConsumer
	}
	return err
}

func (r receiver) consume(conn *connection, exclusive bool) (*consumer, error) {
	ch, err := conn.Channel()
	if err != nil {
		return nil, err
	}
	c := &consumer{channel: ch, closed: ch.NotifyClose(make(chan *amqp.Error, 1))}
	if err := ch.Qos(r.source.Prefetch, 0, false); err != nil {
		return nil, err
	}
	c.deliveries, err = ch.Consume(r.source.Queue, "holon", false, exclusive, false, false, nil)
	return c, err
}

// consumer is a subscription to a queue.
type consumer struct {
	channel    *amqp.Channel
	closed     <-chan *amqp.Error
	deliveries <-chan amqp.Delivery
}

// closeReasonOr returns why the channel was closed, or else err.
func (c *consumer) closeReasonOr(err error) error {
	if c.channel.IsClosed() {
		return awaitCloseReason(c.closed)
	}
	return err
}

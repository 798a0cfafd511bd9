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

// priorityArgument is the argument of basic.consume that sets the consumer's priority.
const priorityArgument = "x-priority"

// receiver reads messages from a RabbitMQ queue. It must be the queue's only consumer, because RabbitMQ would spread messages with the
// same key over several consumers.
type receiver struct {
	source *sourceSettings
	dialer dialer
}

func (s *sourceSettings) Open(env broker.Env) (broker.Receiver, error) {
	d, err := newDialer(s.server(), env, "inlet")
	if err != nil {
		return nil, err
	}
	return receiver{s, d}, nil
}

func (receiver) Shared() bool { return false }

// Receive stores and acknowledges the queue's messages, and never rejects one. When the connection ends, RabbitMQ requeues the
// unacknowledged messages in their original order.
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
	// The library delivers one message at a time. This channel collects those that arrive while a batch is being stored. The prefetch
	// setting limits their number.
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
		// A batch is at most half of prefetch, so that RabbitMQ can send the next batch while this one is being stored.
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
	return fmt.Errorf("read the queue %s: %w", r.source.Queue, addOperatorHint(err, r.source.Create))
}

// nextBatch waits for one message, and returns it together with those that have already arrived, up to limit. It also returns the
// delivery tag of the last one. The batch is empty if ctx has ended, or if incoming is closed and drained.
func nextBatch(ctx context.Context, incoming <-chan *amqp.Delivery, limit int) (batch []broker.Message, lastTag uint64) {
	for len(batch) == 0 || len(batch) < limit && len(incoming) > 0 {
		select {
		case d, ok := <-incoming:
			if !ok {
				return batch, lastTag
			}
			batch, lastTag = append(batch, decodeDelivery(d)), d.DeliveryTag
		case <-ctx.Done():
			return nil, 0
		}
	}
	return batch, lastTag
}

var (
	errCancelled     = errors.New("RabbitMQ cancelled the consumer: the queue was deleted, or its node is down")
	errOtherConsumer = errors.New("it has another consumer, and two would break the order: stop that one, or give the inlet a queue of its own")
	errStream        = errors.New("it is a stream, and the inlet would miss messages while it is not connected: use a quorum queue")
)

// subscribe becomes the queue's only consumer. It first creates the queue and its bindings if the settings require that.
//
// subscribe counts the queue's consumers before and after subscribing, because AMQP's exclusive flag is not enough. A quorum queue
// ignores the flag, and a classic queue with a single active consumer rejects it.
func (r receiver) subscribe(conn *connection) (*consumer, error) {
	if err := r.createQueueAndBindings(conn); err != nil {
		return nil, err
	}
	if err := r.checkConsumerCount(conn, 0); err != nil {
		return nil, err
	}
	c, err := r.consume(conn, true)
	if hasAMQPErrorCode(err, amqp.AccessRefused) {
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

// checkConsumerCount returns errOtherConsumer if the queue has more than limit consumers.
func (r receiver) checkConsumerCount(conn *connection, limit int) error {
	n, err := conn.countConsumers(r.source.Queue)
	if n > limit {
		return errOtherConsumer
	}
	return err
}

// consume opens a channel and starts to consume from the queue. It returns errStream if the queue is a stream.
//
// AMQP cannot ask for a queue's type, so consume passes the default consumer priority as an argument. That changes nothing for classic
// and quorum queues, but RabbitMQ refuses the argument for a stream.
func (r receiver) consume(conn *connection, exclusive bool) (*consumer, error) {
	ch, err := conn.Channel()
	if err != nil {
		return nil, err
	}
	c := &consumer{channel: ch, closed: ch.NotifyClose(make(chan *amqp.Error, 1))}
	if err := ch.Qos(r.source.Prefetch, 0, false); err != nil {
		return nil, err
	}
	c.deliveries, err = ch.Consume(r.source.Queue, "holon", false, exclusive, false, false, amqp.Table{priorityArgument: int32(0)})
	if hasAMQPErrorCode(err, amqp.PreconditionFailed) && strings.Contains(err.Error(), priorityArgument) {
		return nil, errStream
	}
	return c, err
}

// consumer is a subscription to a queue.
type consumer struct {
	channel    *amqp.Channel
	closed     <-chan *amqp.Error
	deliveries <-chan amqp.Delivery
}

// closeReasonOr returns the reason why the channel was closed, or err if it is still open.
func (c *consumer) closeReasonOr(err error) error {
	if c.channel.IsClosed() {
		return awaitCloseReason(c.closed)
	}
	return err
}

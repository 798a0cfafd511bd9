package rabbitmq

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"sync"

	amqp "github.com/rabbitmq/amqp091-go"

	"holon/modules/broker"
	"holon/modules/broker/internal/pattern"
	"holon/transport/events"
)

// maxUnconfirmed is the number of messages that a publisher may have in flight.
//
// It is also the size of the buffer for messages that RabbitMQ returns as unroutable. The client library drops a returned message if
// that buffer is full, and the message would then count as delivered.
const maxUnconfirmed = 256

// publisher publishes on one AMQP channel in confirm mode. Only one goroutine may use it at a time.
type publisher struct {
	target  *targetSettings
	channel *amqp.Channel
	returns <-chan amqp.Return
	// awaitCloseReason waits until the channel has been closed, and returns the reason. It may be called more than once.
	awaitCloseReason func() error
	frameSize        int
}

// newPublisher creates the exchange or queue if the settings require that, and opens a channel in confirm mode.
func newPublisher(conn *connection, t *targetSettings) (*publisher, error) {
	var err error
	switch {
	case t.Create && t.Exchange == "":
		err = conn.ensureQueue(t.RoutingKey)
	case t.Create:
		err = conn.ensureExchange(t.Exchange, t.ExchangeType)
	}
	if err != nil {
		return nil, err
	}
	ch, err := conn.Channel()
	if err != nil {
		return nil, err
	}
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	return &publisher{
		target: t, channel: ch, frameSize: conn.Config.FrameSize,
		returns:          ch.NotifyReturn(make(chan amqp.Return, maxUnconfirmed)),
		awaitCloseReason: sync.OnceValue(func() error { return awaitCloseReason(closed) }),
	}, ch.Confirm(false)
}

var errNacked = errors.New("RabbitMQ rejected the message because a queue is full or unavailable: check the queues' consumers and length limits")

// publish sends all events, then waits for RabbitMQ to confirm them, and returns the result of each.
func (p *publisher) publish(batch []broker.Event) []error {
	errs := make([]error, len(batch))
	sizes := make([]int, len(batch))
	confirms := make([]*amqp.DeferredConfirmation, len(batch))
	for i, e := range batch {
		key, m := pattern.FillPlaceholders(p.target.RoutingKey, e.Type(), e.Key()), encodeEvent(e, p.target.Mode)
		sizes[i] = len(m.Body)
		if errs[i] = p.validateMessage(key, m); errs[i] == nil {
			confirms[i], errs[i] = p.channel.PublishWithDeferredConfirm(p.target.Exchange, key, true, false, m)
		}
	}
	for i, confirm := range confirms {
		switch {
		case confirm != nil && confirm.Wait():
		case p.channel.IsClosed() && (confirm != nil || errors.Is(errs[i], amqp.ErrClosed)):
			errs[i] = p.closedChannelError(sizes[i])
		case confirm != nil:
			errs[i] = errNacked
		default:
			errs[i] = simplifyError(errs[i])
		}
	}
	// If no queue accepts a message, RabbitMQ first returns it and then confirms it anyway. Replace such a confirmation with an error.
	for len(p.returns) > 0 {
		returned := <-p.returns
		for i, e := range batch {
			if e.ID() == returned.MessageId {
				errs[i] = p.unroutableError(returned.RoutingKey)
			}
		}
	}
	return errs
}

// validateMessage returns a permanent error for a message that AMQP cannot carry. Sending such a message would end the connection.
func (p *publisher) validateMessage(key string, m amqp.Publishing) error {
	if len(key) > maxNameBytes {
		return events.Permanent(fmt.Errorf("the routing key has %d bytes, and AMQP allows %d: change routing_key, then retry the event", len(key), maxNameBytes))
	}
	if size := headerSize(m); size > p.frameSize {
		return events.Permanent(fmt.Errorf("the headers have %d bytes, and a frame holds %d: set mode to structured, then retry the event", size, p.frameSize))
	}
	return nil
}

var sizeLimitPattern = regexp.MustCompile(`message size \d+ is larger than (?:configured )?max size (\d+)`)

// closedChannelError returns the error for a message that was still unconfirmed when its channel was closed. messageSize is the message's
// size. If RabbitMQ's size limit caused the close, only messages above the limit get a permanent error.
func (p *publisher) closedChannelError(messageSize int) error {
	reason := p.awaitCloseReason()
	match := sizeLimitPattern.FindStringSubmatch(reason.Error())
	if match == nil {
		return addOperatorHint(reason, p.target.Create)
	}
	if limit, _ := strconv.Atoi(match[1]); messageSize > limit {
		return events.Permanent(fmt.Errorf("the message has %d bytes, and RabbitMQ allows %d: raise its max_message_size, then retry the event", messageSize, limit))
	}
	return errors.New("RabbitMQ closed the channel because another message was too large")
}

// unroutableError returns the error for a message that no queue has accepted. The error blames the broker's setup, so it does not
// count towards the event's retry limit.
//
// Otherwise the event would become a dead letter, and the next event with its key could overtake it. An operator would also have to
// retry every event that was sent while the queue was missing.
func (p *publisher) unroutableError(key string) error {
	if p.target.Exchange == "" {
		return fmt.Errorf("RabbitMQ has no queue %q: create it in RabbitMQ, or set create to true", key)
	}
	return fmt.Errorf("no queue is bound to the exchange %q for the routing key %q: bind one, or give the exchange an alternate exchange", p.target.Exchange, key)
}

package rabbitmq

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// closeTimeout is how long close waits for RabbitMQ to confirm the end of a connection.
const closeTimeout = time.Second

// connection is a connection to RabbitMQ, together with its socket. The client library's calls ignore contexts, so closing the socket
// is the only way to interrupt a call that hangs.
type connection struct {
	*amqp.Connection
	socket       net.Conn
	aborted      atomic.Bool
	alarmWatcher sync.WaitGroup

	mu           sync.Mutex
	unblockedCtx context.Context
}

// newConnection wraps client, and starts a goroutine that tracks RabbitMQ's alarms until the connection ends.
func newConnection(client *amqp.Connection, socket net.Conn) *connection {
	unblockedCtx, block := context.WithCancelCause(context.Background())
	c := &connection{Connection: client, socket: socket, unblockedCtx: unblockedCtx}
	changes := client.NotifyBlocked(make(chan amqp.Blocking, 1))
	c.alarmWatcher.Go(func() {
		for change := range changes {
			c.mu.Lock()
			if change.Active {
				block(fmt.Errorf("RabbitMQ blocks publishers because it is %s: clear its alarm", change.Reason))
			} else if c.unblockedCtx.Err() != nil {
				c.unblockedCtx, block = context.WithCancelCause(context.Background())
			}
			c.mu.Unlock()
		}
	})
	return c
}

// contextUntilBrokerAlarm returns a context that is cancelled when RabbitMQ stops reading from the connection because of a memory or disk alarm.
// The context's cause describes the alarm. During an alarm, the returned context is already cancelled.
func (c *connection) contextUntilBrokerAlarm() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.unblockedCtx
}

// abort closes the socket, which makes all calls on the connection fail.
func (c *connection) abort() {
	c.aborted.Store(true)
	_ = c.socket.Close()
}

// isClosedOrAborted reports whether the connection has been aborted or closed.
func (c *connection) isClosedOrAborted() bool { return c.aborted.Load() || c.IsClosed() }

// close closes the connection after RabbitMQ has processed all that was sent, or after closeTimeout.
func (c *connection) close() {
	defer time.AfterFunc(closeTimeout, c.abort).Stop()
	if !c.isClosedOrAborted() && c.contextUntilBrokerAlarm().Err() == nil {
		_ = c.Close() // fails only if the connection has already ended
	}
	c.abort()
	c.alarmWatcher.Wait()
}

// withTempChannel calls f with a new channel, and closes the channel afterwards. RabbitMQ reports an error by closing the channel, so
// an operation that may fail needs its own.
func (c *connection) withTempChannel(f func(*amqp.Channel) error) error {
	ch, err := c.Channel()
	if err != nil {
		return err
	}
	defer func() { _ = ch.Close() }()
	return f(ch)
}

// ensureExchange creates a durable exchange, unless an exchange with that name exists. It accepts an existing exchange of any type.
func (c *connection) ensureExchange(name, kind string) error {
	err := c.withTempChannel(func(ch *amqp.Channel) error {
		return ch.ExchangeDeclarePassive(name, kind, true, false, false, false, nil)
	})
	if !hasAMQPErrorCode(err, amqp.NotFound) {
		return err
	}
	return c.withTempChannel(func(ch *amqp.Channel) error { return ch.ExchangeDeclare(name, kind, true, false, false, false, nil) })
}

// ensureQueue creates a queue that loses no messages and keeps their order, unless a queue with that name exists. It accepts an
// existing queue of any type.
func (c *connection) ensureQueue(name string) error {
	if _, err := c.countConsumers(name); !hasAMQPErrorCode(err, amqp.NotFound) {
		return err
	}
	return c.withTempChannel(func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare(name, true, false, false, false, amqp.Table{
			"x-queue-type": "quorum", "x-single-active-consumer": true,
			// Set a very high delivery limit. By default, RabbitMQ 4 drops a message after 20 deliveries without an acknowledgement.
			// The value -1 for "no limit" works only in version 4.
			"x-delivery-limit": int32(math.MaxInt32),
		})
		return err
	})
}

// countConsumers returns the number of consumers of a queue.
func (c *connection) countConsumers(queue string) (n int, err error) {
	err = c.withTempChannel(func(ch *amqp.Channel) error {
		q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
		n = q.Consumers
		return err
	})
	return n, err
}

func hasAMQPErrorCode(err error, code int) bool {
	e, ok := errors.AsType[*amqp.Error](err)
	return ok && e.Code == code
}

// simplifyError makes an error of the client library easier to read, by removing its numeric code and its quotes.
func simplifyError(err error) error {
	e, ok := errors.AsType[*amqp.Error](err)
	switch {
	case !ok:
		return err
	case e.Code == amqp.FrameError && !e.Server:
		return fmt.Errorf("the connection to RabbitMQ was lost: %s", e.Reason)
	}
	return errors.New(e.Reason)
}

// addOperatorHint simplifies an error, and adds advice for the operator if an exchange, a queue or a permission is missing. createEnabled is
// the value of the "create" setting.
func addOperatorHint(err error, createEnabled bool) error {
	switch {
	case hasAMQPErrorCode(err, amqp.NotFound) && !createEnabled:
		return fmt.Errorf("%w: create it in RabbitMQ, or set create to true", simplifyError(err))
	case hasAMQPErrorCode(err, amqp.NotFound):
		return fmt.Errorf("%w: create it in RabbitMQ", simplifyError(err))
	case hasAMQPErrorCode(err, amqp.AccessRefused):
		return fmt.Errorf("%w: check the user's permissions", simplifyError(err))
	}
	return simplifyError(err)
}

// awaitCloseReason waits until an AMQP channel has been closed, and returns the reason. closed must come from that channel's
// NotifyClose.
func awaitCloseReason(closed <-chan *amqp.Error) error {
	if err := <-closed; err != nil {
		return err
	}
	return amqp.ErrClosed
}

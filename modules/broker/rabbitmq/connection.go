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

// closeTimeout is how long RabbitMQ may take to confirm the end of a connection.
const closeTimeout = time.Second

// connection is a connection to RabbitMQ. The client library's calls ignore contexts: only closing the socket ends one that hangs.
type connection struct {
	*amqp.Connection
	socket       net.Conn
	aborted      atomic.Bool
	alarmWatcher sync.WaitGroup

	mu           sync.Mutex
	unblockedCtx context.Context
}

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

// untilBlocked returns a context that ends, with the reason as its cause, when RabbitMQ stops reading from the connection because of a memory
// or disk alarm. It has ended already while the alarm lasts.
func (c *connection) untilBlocked() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.unblockedCtx
}

// abort makes all calls on the connection fail.
func (c *connection) abort() {
	c.aborted.Store(true)
	_ = c.socket.Close()
}

// isDead reports whether the connection is of no more use.
func (c *connection) isDead() bool { return c.aborted.Load() || c.IsClosed() }

// close ends the connection after RabbitMQ has processed what was sent, or after closeTimeout.
func (c *connection) close() {
	defer time.AfterFunc(closeTimeout, c.abort).Stop()
	if !c.isDead() && c.untilBlocked().Err() == nil {
		_ = c.Close() // fails only if the connection has ended in another way
	}
	c.abort()
	c.alarmWatcher.Wait()
}

// withTempChannel runs f on a channel of its own, because RabbitMQ closes a channel to report an error.
func (c *connection) withTempChannel(f func(*amqp.Channel) error) error {
	ch, err := c.Channel()
	if err != nil {
		return err
	}
	defer func() { _ = ch.Close() }()
	return f(ch)
}

// ensureExchange creates a durable exchange unless there is one of that name, of whatever type.
func (c *connection) ensureExchange(name, kind string) error {
	err := c.withTempChannel(func(ch *amqp.Channel) error {
		return ch.ExchangeDeclarePassive(name, kind, true, false, false, false, nil)
	})
	if !hasCode(err, amqp.NotFound) {
		return err
	}
	return c.withTempChannel(func(ch *amqp.Channel) error { return ch.ExchangeDeclare(name, kind, true, false, false, false, nil) })
}

// ensureQueue creates a queue that loses nothing and keeps its order, unless there is one of that name, of whatever type.
func (c *connection) ensureQueue(name string) error {
	if _, err := c.countConsumers(name); !hasCode(err, amqp.NotFound) {
		return err
	}
	return c.withTempChannel(func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare(name, true, false, false, false, amqp.Table{
			"x-queue-type": "quorum", "x-single-active-consumer": true,
			// By default RabbitMQ 4 drops a message after 20 connections have ended without acknowledging it. Only 4 knows -1 for no limit.
			"x-delivery-limit": int32(math.MaxInt32),
		})
		return err
	})
}

// countConsumers returns how many consumers a queue has.
func (c *connection) countConsumers(queue string) (n int, err error) {
	err = c.withTempChannel(func(ch *amqp.Channel) error {
		q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
		n = q.Consumers
		return err
	})
	return n, err
}

func hasCode(err error, code int) bool {
	e, ok := errors.AsType[*amqp.Error](err)
	return ok && e.Code == code
}

// simplifyError returns an error of the client library without its code and quotes.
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

// withHint adds what to do to an error about a missing exchange or queue, or about a missing permission.
func withHint(err error, create bool) error {
	switch {
	case hasCode(err, amqp.NotFound) && !create:
		return fmt.Errorf("%w: create it in RabbitMQ, or set create to true", simplifyError(err))
	case hasCode(err, amqp.NotFound):
		return fmt.Errorf("%w: create it in RabbitMQ", simplifyError(err))
	case hasCode(err, amqp.AccessRefused):
		return fmt.Errorf("%w: check the user's permissions", simplifyError(err))
	}
	return simplifyError(err)
}

// awaitCloseReason waits until a channel has been closed, and returns why. closed is from its NotifyClose.
func awaitCloseReason(closed <-chan *amqp.Error) error {
	if err := <-closed; err != nil {
		return err
	}
	return amqp.ErrClosed
}

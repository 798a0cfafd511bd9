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
	socket  net.Conn
	aborted atomic.Bool
	watcher sync.WaitGroup

	mu   sync.Mutex
	flow context.Context
}

func newConnection(client *amqp.Connection, socket net.Conn) *connection {
	flow, block := context.WithCancelCause(context.Background())
	c := &connection{Connection: client, socket: socket, flow: flow}
	changes := client.NotifyBlocked(make(chan amqp.Blocking, 1))
	c.watcher.Go(func() {
		for change := range changes {
			c.mu.Lock()
			if change.Active {
				block(fmt.Errorf("RabbitMQ blocks publishers because it is %s: clear its alarm", change.Reason))
			} else if c.flow.Err() != nil {
				c.flow, block = context.WithCancelCause(context.Background())
			}
			c.mu.Unlock()
		}
	})
	return c
}

// unblocked returns a context that ends, with the reason as its cause, when RabbitMQ stops reading from the connection because of a memory
// or disk alarm. It has ended already while the alarm lasts.
func (c *connection) unblocked() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.flow
}

// abort makes all calls on the connection fail.
func (c *connection) abort() {
	c.aborted.Store(true)
	_ = c.socket.Close()
}

// ended reports whether the connection is of no more use.
func (c *connection) ended() bool { return c.aborted.Load() || c.IsClosed() }

// close ends the connection after RabbitMQ has processed what was sent, or after closeTimeout.
func (c *connection) close() {
	defer time.AfterFunc(closeTimeout, c.abort).Stop()
	if !c.ended() && c.unblocked().Err() == nil {
		_ = c.Close() // fails only if the connection has ended in another way
	}
	c.abort()
	c.watcher.Wait()
}

// try runs f on a channel of its own, because RabbitMQ closes a channel to report an error.
func (c *connection) try(f func(*amqp.Channel) error) error {
	ch, err := c.Channel()
	if err != nil {
		return err
	}
	defer func() { _ = ch.Close() }()
	return f(ch)
}

// ensureExchange creates a durable exchange unless there is one of that name, of whatever type.
func (c *connection) ensureExchange(name, kind string) error {
	err := c.try(func(ch *amqp.Channel) error {
		return ch.ExchangeDeclarePassive(name, kind, true, false, false, false, nil)
	})
	if !hasCode(err, amqp.NotFound) {
		return err
	}
	return c.try(func(ch *amqp.Channel) error { return ch.ExchangeDeclare(name, kind, true, false, false, false, nil) })
}

// ensureQueue creates a queue that loses nothing and keeps its order, unless there is one of that name, of whatever type.
func (c *connection) ensureQueue(name string) error {
	if _, err := c.consumers(name); !hasCode(err, amqp.NotFound) {
		return err
	}
	return c.try(func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare(name, true, false, false, false, amqp.Table{
			"x-queue-type": "quorum", "x-single-active-consumer": true,
			// By default RabbitMQ 4 drops a message after 20 connections have ended without acknowledging it. Only 4 knows -1 for no limit.
			"x-delivery-limit": int32(math.MaxInt32),
		})
		return err
	})
}

// consumers returns how many consumers a queue has.
func (c *connection) consumers(queue string) (n int, err error) {
	err = c.try(func(ch *amqp.Channel) error {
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

// readable returns an error of the client library without its code and quotes.
func readable(err error) error {
	e, ok := errors.AsType[*amqp.Error](err)
	switch {
	case !ok:
		return err
	case e.Code == amqp.FrameError && !e.Server:
		return fmt.Errorf("the connection to RabbitMQ was lost: %s", e.Reason)
	}
	return errors.New(e.Reason)
}

// advise adds what to do to an error about a missing exchange or queue, or about a missing permission.
func advise(err error, create bool) error {
	switch {
	case hasCode(err, amqp.NotFound) && !create:
		return fmt.Errorf("%w: create it in RabbitMQ, or set create to true", readable(err))
	case hasCode(err, amqp.NotFound):
		return fmt.Errorf("%w: create it in RabbitMQ", readable(err))
	case hasCode(err, amqp.AccessRefused):
		return fmt.Errorf("%w: check the user's permissions", readable(err))
	}
	return readable(err)
}

// closeReason waits until a channel has been closed, and returns why. closed is from its NotifyClose.
func closeReason(closed <-chan *amqp.Error) error {
	if err := <-closed; err != nil {
		return err
	}
	return amqp.ErrClosed
}

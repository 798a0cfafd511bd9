package rabbitmq

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/semaphore"

	"holon/modules/broker"
)

// maxIdlePublishers is the number of publishers whose channels a sender keeps open between batches.
const maxIdlePublishers = 16

// sender sends events to RabbitMQ over one connection. Each batch uses a separate channel, so a message that makes RabbitMQ close the
// channel does not affect other batches.
type sender struct {
	target *targetSettings
	dialer dialer
	// lifetime is a context that is cancelled when the sender is closed.
	lifetime context.Context
	cancel   context.CancelFunc
	batches  sync.WaitGroup

	// lock guards conn and idlePublishers. It is a semaphore, so that a caller can stop waiting when its context ends.
	lock           *semaphore.Weighted
	conn           *connection
	idlePublishers chan *publisher
}

func (t *targetSettings) Open(env broker.Env) (broker.Sender, error) {
	d, err := newDialer(t.server(), env, "outlet")
	if err != nil {
		return nil, err
	}
	s := &sender{target: t, dialer: d, lock: semaphore.NewWeighted(1)}
	s.lifetime, s.cancel = context.WithCancel(context.Background())
	return s, nil
}

func (s *sender) Send(ctx context.Context, batch []broker.Event) error {
	conn, idle, err := s.connect(ctx)
	if err != nil {
		return err
	}
	unblocked := conn.contextUntilBrokerAlarm()
	result := make(chan error, 1)
	go func() {
		defer s.batches.Done()
		result <- s.publish(conn, idle, batch)
	}()
	select {
	case err := <-result:
		return err
	case <-unblocked.Done():
		// Keep the connection during RabbitMQ's memory or disk alarm, because the end of the alarm is reported on this connection.
		// RabbitMQ would not even notice a close meanwhile.
		return context.Cause(unblocked)
	case <-ctx.Done():
		conn.abort()
		return fmt.Errorf("RabbitMQ has not confirmed the messages: %w", ctx.Err())
	}
}

// connect returns a usable connection, and the pool of its idle publishers. It dials if necessary. After a success, the caller must
// call s.batches.Done.
func (s *sender) connect(ctx context.Context) (*connection, chan *publisher, error) {
	if err := s.lock.Acquire(ctx, 1); err != nil {
		return nil, nil, fmt.Errorf("connect to %s: %w", s.dialer.server, err)
	}
	defer s.lock.Release(1)
	if err := errors.Join(ctx.Err(), s.lifetime.Err()); err != nil {
		return nil, nil, err
	}
	if s.conn != nil && s.conn.isClosedOrAborted() {
		s.conn.close()
		s.conn = nil
	}
	if s.conn == nil {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(s.lifetime, cancel)()
		conn, err := s.dialer.dial(ctx)
		if err != nil {
			return nil, nil, err
		}
		s.conn, s.idlePublishers = conn, make(chan *publisher, maxIdlePublishers)
	}
	if err := context.Cause(s.conn.contextUntilBrokerAlarm()); err != nil {
		return nil, nil, err
	}
	s.batches.Add(1)
	return s.conn, s.idlePublishers, nil
}

// publish sends a batch on an idle AMQP channel, or opens a new channel. The channel is kept for reuse only if every event was
// confirmed. After a failure, opening a new channel can recreate an exchange or queue that was deleted.
func (s *sender) publish(conn *connection, idle chan *publisher, batch []broker.Event) (err error) {
	var p *publisher
	select {
	case p = <-idle:
	default:
		if p, err = newPublisher(conn, s.target); err != nil {
			return fmt.Errorf("open %s: %w", s.target.destination(), addOperatorHint(err, s.target.Create))
		}
	}
	errs := make([]error, 0, len(batch))
	for part := range slices.Chunk(batch, maxUnconfirmed) {
		errs = append(errs, p.publish(part)...)
	}
	if err = broker.Results(errs); err == nil {
		select {
		case idle <- p:
			return nil
		default:
		}
	}
	_ = p.channel.Close() // fails only if the connection has ended
	return err
}

func (s *sender) Close() error {
	s.cancel()
	_ = s.lock.Acquire(context.Background(), 1) // cannot fail with this context
	defer s.lock.Release(1)
	if s.conn != nil {
		s.conn.close()
		s.conn = nil
	}
	s.batches.Wait()
	return nil
}

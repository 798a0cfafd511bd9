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

// maxIdlePublishers is how many channels a sender keeps open between batches.
const maxIdlePublishers = 16

// sender has one connection. Each batch has a channel to itself, so a message that makes RabbitMQ close the channel disturbs no other batch.
type sender struct {
	target *target
	dialer dialer
	// lifetime ends with Close.
	lifetime context.Context
	cancel   context.CancelFunc
	batches  sync.WaitGroup

	// lock is a lock that a context can stop waiting for. It guards conn and idle.
	lock           *semaphore.Weighted
	conn           *connection
	idlePublishers chan *publisher
}

func (t *target) Open(env broker.Env) (broker.Sender, error) {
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
	unblocked := conn.untilBlocked()
	result := make(chan error, 1)
	go func() {
		defer s.batches.Done()
		result <- s.publish(conn, idle, batch)
	}()
	select {
	case err := <-result:
		return err
	case <-unblocked.Done():
		// The connection stays, to hear of the alarm's end. RabbitMQ would not even notice that it was closed.
		return context.Cause(unblocked)
	case <-ctx.Done():
		conn.abort()
		return fmt.Errorf("RabbitMQ has not confirmed the messages: %w", ctx.Err())
	}
}

// connect returns a connection that takes messages, with its idle channels, and counts a batch for Close to wait for.
func (s *sender) connect(ctx context.Context) (*connection, chan *publisher, error) {
	if err := s.lock.Acquire(ctx, 1); err != nil {
		return nil, nil, fmt.Errorf("connect to %s: %w", s.dialer.server, err)
	}
	defer s.lock.Release(1)
	if err := errors.Join(ctx.Err(), s.lifetime.Err()); err != nil {
		return nil, nil, err
	}
	if s.conn != nil && s.conn.isDead() {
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
	if err := context.Cause(s.conn.untilBlocked()); err != nil {
		return nil, nil, err
	}
	s.batches.Add(1)
	return s.conn, s.idlePublishers, nil
}

// publish sends a batch on an idle channel, or on a new one. It keeps the channel only if all went well, so the next batch after a failure
// creates again what has been deleted.
func (s *sender) publish(conn *connection, idle chan *publisher, batch []broker.Event) (err error) {
	var p *publisher
	select {
	case p = <-idle:
	default:
		if p, err = newPublisher(conn, s.target); err != nil {
			return fmt.Errorf("open %s: %w", s.target.destination(), withHint(err, s.target.Create))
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
	_ = s.lock.Acquire(context.Background(), 1) // fails only if its context ends
	defer s.lock.Release(1)
	if s.conn != nil {
		s.conn.close()
		s.conn = nil
	}
	s.batches.Wait()
	return nil
}

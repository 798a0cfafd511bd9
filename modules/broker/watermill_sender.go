package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/modules/broker/internal/binding"
	"holon/modules/broker/internal/pattern"
)

const (
	// maxConcurrentPublishes limits the concurrent calls of Publish for one destination, including calls that hang.
	maxConcurrentPublishes = 32
	// watermillCloseTimeout is how long Close waits for calls into the client library to return.
	watermillCloseTimeout = 5 * time.Second
)

// watermillSender sends events through a Publisher of the Watermill library.
//
// It calls Publish separately for each event, because Publish stops at the first failure and does not report which message failed. In
// a batch, one rejected message would block all later messages. The earlier messages would be sent again with every retry.
type watermillSender struct {
	target *watermillTargetSettings
	env    Env
	// lifetime is a context that is cancelled when the sender is closed.
	lifetime     context.Context
	cancel       context.CancelFunc
	publishSlots chan struct{}
	running      sync.WaitGroup

	mu      sync.Mutex
	current *watermillPublisher
}

// watermillPublisher tracks one Publisher, from the call of its constructor until it is closed.
type watermillPublisher struct {
	// ready is closed when config, publisher and err have been set.
	ready     chan struct{}
	config    WatermillConfig
	publisher message.Publisher
	err       error
	// cancel makes runPublisher close the Publisher.
	cancel context.CancelFunc
	// activeSends counts the calls of Send that use this publisher. watermillSender.mu guards it.
	activeSends int
}

func (t *watermillTargetSettings) Open(env Env) (Sender, error) {
	if _, err := t.commonSettings().loadConfig(env); err != nil {
		return nil, err
	}
	s := &watermillSender{target: t, env: env, publishSlots: make(chan struct{}, maxConcurrentPublishes)}
	s.lifetime, s.cancel = context.WithCancel(context.Background())
	return s, nil
}

func (s *watermillSender) Send(ctx context.Context, batch []Event) error {
	p, err := s.acquirePublisher()
	if err != nil {
		return err
	}
	failed := false
	defer func() { s.releasePublisher(p, failed) }()
	select {
	case <-p.ready:
	case <-ctx.Done():
		return fmt.Errorf("connect for %s: %w", s.target, ctx.Err())
	}
	if failed = p.err != nil; failed {
		return fmt.Errorf("connect for %s: %w", s.target, p.config.maskPassword(p.err))
	}
	errs := s.publishBatch(ctx, p, batch)
	if failed = !slices.Contains(errs, nil); ctx.Err() != nil {
		failed = true
		p.cancel() // Publish may ignore its context, and return only when the publisher is closed
	}
	return Results(errs)
}

// acquirePublisher returns the current publisher, and starts one if there is none. The publisher may still be connecting. The caller
// must call releasePublisher.
func (s *watermillSender) acquirePublisher() (*watermillPublisher, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lifetime.Err() != nil {
		return nil, errors.New("the outlet is closed")
	}
	if s.current == nil {
		ctx, cancel := context.WithCancel(s.lifetime)
		p := &watermillPublisher{ready: make(chan struct{}), cancel: cancel}
		s.current = p
		s.running.Go(func() { s.runPublisher(ctx, p) })
	}
	s.current.activeSends++
	s.running.Add(1)
	return s.current, nil
}

// releasePublisher records that a call of Send no longer uses p. If failed is true, the next Send creates a new publisher, and p is
// closed once no Send uses it.
func (s *watermillSender) releasePublisher(p *watermillPublisher, failed bool) {
	defer s.running.Done()
	s.mu.Lock()
	defer s.mu.Unlock()
	if failed && s.current == p {
		s.current = nil
	}
	if p.activeSends--; p.activeSends == 0 && s.current != p {
		p.cancel()
	}
}

// runPublisher calls the Publisher's constructor, and closes the Publisher when ctx ends.
func (s *watermillSender) runPublisher(ctx context.Context, p *watermillPublisher) {
	p.err = catchPanic(func() (err error) {
		if p.config, err = s.target.commonSettings().loadConfig(s.env); err == nil {
			p.publisher, err = s.target.newPublisher(ctx, p.config)
		}
		return err
	})
	close(p.ready)
	if p.err != nil {
		return
	}
	<-ctx.Done()
	if err := catchPanic(p.publisher.Close); err != nil {
		p.config.Log.Error("could not close the publisher", p.config.maskPassword(err), nil)
	}
}

var errUnconfirmed = errors.New("the broker has not confirmed the message in time")

// publishBatch publishes the events concurrently and returns the result of each. It returns at the latest when ctx ends, and the events
// without a result then have errUnconfirmed.
func (s *watermillSender) publishBatch(ctx context.Context, p *watermillPublisher, batch []Event) []error {
	type result struct {
		i   int
		err error
	}
	errs, results := slices.Repeat([]error{errUnconfirmed}, len(batch)), make(chan result, len(batch))
	for started, finished := 0, 0; finished < len(batch) && ctx.Err() == nil; {
		slots := s.publishSlots
		if started == len(batch) {
			slots = nil
		}
		select {
		case slots <- struct{}{}:
			i, e := started, batch[started]
			started++
			topic, m := pattern.FillPlaceholders(s.target.Topic, e.Type(), ""), toWatermill(e, s.target.Mode)
			m.SetContext(ctx)
			s.running.Go(func() {
				defer func() { <-s.publishSlots }()
				results <- result{i, catchPanic(func() error { return p.publisher.Publish(topic, m) })}
			})
		case r := <-results:
			errs[r.i] = p.config.maskPassword(r.err)
			finished++
		case <-ctx.Done():
		}
	}
	return errs
}

func (s *watermillSender) Close() error {
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	returned := make(chan struct{})
	go func() {
		s.running.Wait()
		close(returned)
	}()
	select {
	case <-returned:
		return nil
	case <-time.After(watermillCloseTimeout):
		return fmt.Errorf("the publisher for %s has not stopped within %s", s.target, watermillCloseTimeout)
	}
}

// catchPanic calls f and turns a panic into an error, so that a faulty client library cannot crash the node.
func catchPanic(f func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("panic: %v", r)
		}
	}()
	return f()
}

// toWatermill converts an event to a Watermill message. The metadata always includes the attribute partitionkey, so that the client
// library can choose a partition by it.
func toWatermill(e Event, mode Mode) *message.Message {
	m := message.NewMessage(e.ID(), nil)
	m.Metadata["partitionkey"] = e.Key()
	for name, value := range binding.Headers(e.Attributes, binding.HTTPPrefix, mode == Structured) {
		m.Metadata[name] = value
	}
	m.Metadata["content-type"], m.Payload = binding.ContentTypeAndBody(e.Attributes, e.Data, mode == Structured)
	return m
}

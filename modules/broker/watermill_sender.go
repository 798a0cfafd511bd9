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
	// maxPublishes is how many calls of Publish an outlet has at once, including those that hang.
	maxPublishes = 32
	// watermillCloseTimeout is how long Close waits for a package's calls to return.
	watermillCloseTimeout = 5 * time.Second
)

// watermillSender publishes each event by itself. Publish stops at the first failure and does not say where, so in a batch one message
// that the broker refuses would hold up those behind it, and have those before it repeated at every try.
type watermillSender struct {
	target *watermillTarget
	env    Env
	// life ends with Close.
	life  context.Context
	end   context.CancelFunc
	slots chan struct{}
	calls sync.WaitGroup

	mu      sync.Mutex
	current *watermillPublisher
}

// watermillPublisher is one Publisher, from the call of its constructor to its Close.
type watermillPublisher struct {
	// ready is closed when config, publisher and err have been set.
	ready     chan struct{}
	config    WatermillConfig
	publisher message.Publisher
	err       error
	// end has it closed.
	end context.CancelFunc
	// sends counts its users, under the sender's lock.
	sends int
}

func (t *watermillTarget) Open(env Env) (Sender, error) {
	if _, err := t.shared().config(env); err != nil {
		return nil, err
	}
	s := &watermillSender{target: t, env: env, slots: make(chan struct{}, maxPublishes)}
	s.life, s.end = context.WithCancel(context.Background())
	return s, nil
}

func (s *watermillSender) Send(ctx context.Context, batch []Event) error {
	p, err := s.acquire()
	if err != nil {
		return err
	}
	failed := false
	defer func() { s.release(p, failed) }()
	select {
	case <-p.ready:
	case <-ctx.Done():
		return fmt.Errorf("connect for %s: %w", s.target, ctx.Err())
	}
	if failed = p.err != nil; failed {
		return fmt.Errorf("connect for %s: %w", s.target, p.config.mask(p.err))
	}
	errs := s.publish(ctx, p, batch)
	if failed = !slices.Contains(errs, nil); ctx.Err() != nil {
		failed = true
		p.end() // Publish may ignore its context, and only Close may end it
	}
	return Results(errs)
}

// acquire returns the publisher, which may still be connecting. The caller must release it.
func (s *watermillSender) acquire() (*watermillPublisher, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.life.Err() != nil {
		return nil, errors.New("the outlet is closed")
	}
	if s.current == nil {
		ctx, end := context.WithCancel(s.life)
		p := &watermillPublisher{ready: make(chan struct{}), end: end}
		s.current = p
		s.calls.Go(func() { s.run(ctx, p) })
	}
	s.current.sends++
	s.calls.Add(1)
	return s.current, nil
}

// release has the next Send make a new publisher if this one has failed. The old one is closed when its last Send returns.
func (s *watermillSender) release(p *watermillPublisher, failed bool) {
	defer s.calls.Done()
	s.mu.Lock()
	defer s.mu.Unlock()
	if failed && s.current == p {
		s.current = nil
	}
	if p.sends--; p.sends == 0 && s.current != p {
		p.end()
	}
}

// run constructs a publisher, and closes it when ctx ends.
func (s *watermillSender) run(ctx context.Context, p *watermillPublisher) {
	p.err = recovered(func() (err error) {
		if p.config, err = s.target.shared().config(s.env); err == nil {
			p.publisher, err = s.target.construct(ctx, p.config)
		}
		return err
	})
	close(p.ready)
	if p.err != nil {
		return
	}
	<-ctx.Done()
	if err := recovered(p.publisher.Close); err != nil {
		p.config.Log.Error("could not close the publisher", p.config.mask(err), nil)
	}
}

var errUnconfirmed = errors.New("the broker has not confirmed the message in time")

// publish returns the result of each event, at the latest when ctx ends.
func (s *watermillSender) publish(ctx context.Context, p *watermillPublisher, batch []Event) []error {
	type result struct {
		i   int
		err error
	}
	errs, results := slices.Repeat([]error{errUnconfirmed}, len(batch)), make(chan result, len(batch))
	for started, finished := 0, 0; finished < len(batch) && ctx.Err() == nil; {
		slots := s.slots
		if started == len(batch) {
			slots = nil
		}
		select {
		case slots <- struct{}{}:
			i, e := started, batch[started]
			started++
			topic, m := pattern.Fill(s.target.Topic, e.Type(), ""), toWatermill(e, s.target.Mode)
			m.SetContext(ctx)
			s.calls.Go(func() {
				defer func() { <-s.slots }()
				results <- result{i, recovered(func() error { return p.publisher.Publish(topic, m) })}
			})
		case r := <-results:
			errs[r.i] = p.config.mask(r.err)
			finished++
		case <-ctx.Done():
		}
	}
	return errs
}

func (s *watermillSender) Close() error {
	s.mu.Lock()
	s.end()
	s.mu.Unlock()
	returned := make(chan struct{})
	go func() {
		s.calls.Wait()
		close(returned)
	}()
	select {
	case <-returned:
		return nil
	case <-time.After(watermillCloseTimeout):
		return fmt.Errorf("the publisher for %s has not stopped within %s", s.target, watermillCloseTimeout)
	}
}

// recovered turns a panic of a package's code into an error, so that it does not end the node.
func recovered(f func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("panic: %v", r)
		}
	}()
	return f()
}

// toWatermill has partitionkey in the metadata in both modes, for marshalers that choose a partition.
func toWatermill(e Event, mode Mode) *message.Message {
	m := message.NewMessage(e.ID(), nil)
	m.Metadata["partitionkey"] = e.Key()
	for name, value := range binding.Headers(e.Attributes, binding.HTTP, mode == Structured) {
		m.Metadata[name] = value
	}
	m.Metadata["content-type"], m.Payload = binding.Content(e.Attributes, e.Data, mode == Structured)
	return m
}

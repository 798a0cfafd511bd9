package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/semaphore"

	"holon/modules/broker"
	"holon/modules/broker/internal/pattern"
	"holon/transport/events"
	"holon/transport/wake"
)

// slowSend is how long records may stay unconfirmed before the sender looks for the cause.
const slowSend = time.Second

// The weights of a sender's turns.
const (
	shared    = 1
	exclusive = math.MaxInt32
)

var errClosed = errors.New("the outlet is closed")

// sender replaces its client after each failure of the broker. franz-go keeps a record that may have reached the broker until it learns
// the result, so closing the client is the one way to be sure that nothing stays in its buffer.
type sender struct {
	settings target
	options  []kgo.Opt
	// turns is a read-write lock that a context can stop waiting for.
	turns *semaphore.Weighted

	mu      sync.Mutex
	current *client
	closed  bool
}

func (t *target) Open(env broker.Env) (broker.Sender, error) {
	options, err := t.cluster().options(env)
	if err != nil {
		return nil, err
	}
	// franz-go's producer is idempotent by default.
	return &sender{settings: *t, turns: semaphore.NewWeighted(exclusive), options: append(options,
		kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)), // murmur2, as in the Java client
		kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(codecs[t.Compression]),
		kgo.ProducerBatchMaxBytes(int32(t.MaxBytes)), //nolint:gosec // Validate bounds it
		kgo.RecordRetries(4),
		kgo.RequestTimeoutOverhead(dialTimeout), // so that a broker that hangs is named before the delivery times out
	)}, nil
}

func (s *sender) client() (*client, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, errClosed
	}
	if s.current == nil || s.current.life.Err() != nil {
		c, err := newClient(s.settings.cluster(), s.options...)
		if err != nil {
			return nil, err
		}
		s.current = c
	}
	return s.current, nil
}

func (s *sender) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	if s.current != nil {
		s.current.close(errClosed)
	}
	return nil
}

func (s *sender) Send(ctx context.Context, batch []broker.Event) error {
	errs, err := s.send(ctx, batch, shared)
	if err != nil {
		return err
	}
	// When the broker refuses one record, all that wait for its partition fail with it, also those of other calls. Only a record that is
	// sent alone can be blamed.
	for i := range errs {
		if tooLarge(errs[i]) || invalid(errs[i]) {
			errs[i] = s.sendAlone(ctx, batch[i])
		}
	}
	return broker.Results(errs)
}

func (s *sender) sendAlone(ctx context.Context, e broker.Event) error {
	errs, err := s.send(ctx, []broker.Event{e}, exclusive)
	switch {
	case err != nil:
		return err
	case tooLarge(errs[0]):
		return events.Permanent(fmt.Errorf("the event is too large for Kafka, with %d bytes of data: raise the topic's max.message.bytes "+
			"and the outlet's max_bytes (%s): %w", len(e.Data), s.settings.MaxBytes, errs[0]))
	case invalid(errs[0]):
		return events.Refused(fmt.Errorf("the broker refused the record: %w", errs[0]))
	}
	return errs[0]
}

func tooLarge(err error) bool {
	return errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge)
}

func invalid(err error) bool { return errors.Is(err, kerr.InvalidRecord) }

// send returns the result of each event, or an error if it has sent none.
func (s *sender) send(ctx context.Context, batch []broker.Event, weight int64) ([]error, error) {
	if err := s.turns.Acquire(ctx, weight); err != nil {
		return nil, unconfirmed(err)
	}
	defer s.turns.Release(weight)
	c, err := s.client()
	if err != nil {
		return nil, err
	}
	errs, records := make([]error, len(batch)), make([]*kgo.Record, len(batch))
	found := map[string]error{}
	for i, e := range batch {
		topic := pattern.Fill(s.settings.Topic, e.Type(), "")
		if _, asked := found[topic]; !asked {
			found[topic] = c.find(ctx, topic)
		}
		if errs[i] = found[topic]; errs[i] == nil {
			records[i] = record(e, topic, s.settings.Mode)
		} else if _, ok := errors.AsType[topicError](errs[i]); !ok {
			return nil, c.giveUp(ctx, errs[i])
		}
	}
	produce(ctx, c, records, errs)
	return errs, nil
}

// produce sends the records that are not nil, and puts their results into errs. None of them is left in the client afterwards.
func produce(ctx context.Context, c *client, records []*kgo.Record, errs []error) {
	waiting, finish := context.WithCancel(ctx)
	defer finish()
	var left atomic.Int64
	done := make(chan struct{})
	release := func() {
		if left.Add(-1) == 0 {
			close(done)
			finish()
		}
	}
	var topics []string
	left.Add(1) // until all records are handed over
	for i, r := range records {
		if r == nil {
			continue
		}
		if !slices.Contains(topics, r.Topic) {
			topics = append(topics, r.Topic)
		}
		left.Add(1)
		c.Produce(ctx, r, func(_ *kgo.Record, err error) {
			errs[i] = err
			release()
		})
	}
	release()
	cause := watch(waiting, c, topics)
	if left.Load() > 0 {
		_ = c.giveUp(ctx, cause) // the records fail now, and get the reason below
	}
	<-done
	for i, r := range records {
		switch err := errs[i]; {
		case r == nil, err == nil, tooLarge(err), invalid(err):
		case errors.Is(err, kerr.TopicAuthorizationFailed):
			errs[i] = c.explain(r.Topic, err)
		case errors.Is(err, kgo.ErrRecordRetries) && c.life.Err() == nil: // which does not say what has failed
			errs[i] = c.giveUp(ctx, cmp.Or(c.diagnose(ctx, r.Topic), err))
		default:
			errs[i] = c.giveUp(ctx, c.explain(r.Topic, err))
		}
	}
}

// watch returns when ctx ends, or when it finds why the topics cannot be written.
func watch(ctx context.Context, c *client, topics []string) error {
	for wake.Sleep(ctx, slowSend) == nil {
		for _, topic := range topics {
			if err := c.diagnose(ctx, topic); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

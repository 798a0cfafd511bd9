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

// diagnoseAfter is how long records may stay unconfirmed before the sender looks for the cause.
const diagnoseAfter = time.Second

// The weights of a sender's turns.
const (
	sharedWeight    = 1
	exclusiveWeight = math.MaxInt32
)

var errClosed = errors.New("the outlet is closed")

// sender replaces its client after each failure of the broker. franz-go keeps a record that may have reached the broker until it learns
// the result, so closing the client is the one way to be sure that nothing stays in its buffer.
type sender struct {
	settings target
	options  []kgo.Opt
	// sendLock is a read-write lock that a context can stop waiting for.
	sendLock *semaphore.Weighted

	mu      sync.Mutex
	current *client
	closed  bool
}

func (t *target) Open(env broker.Env) (broker.Sender, error) {
	options, err := t.cluster().clientOptions(env)
	if err != nil {
		return nil, err
	}
	// franz-go's producer is idempotent by default.
	return &sender{settings: *t, sendLock: semaphore.NewWeighted(exclusiveWeight), options: append(options,
		kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)), // murmur2, as in the Java client
		kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(compressionCodecs[t.Compression]),
		kgo.ProducerBatchMaxBytes(int32(t.MaxBytes)), //nolint:gosec // Validate bounds it
		kgo.RecordRetries(4),
		kgo.RequestTimeoutOverhead(dialTimeout), // so that a broker that hangs is named before the delivery times out
	)}, nil
}

func (s *sender) currentClient() (*client, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, errClosed
	}
	if s.current == nil || s.current.lifetime.Err() != nil {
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
	errs, err := s.send(ctx, batch, sharedWeight)
	if err != nil {
		return err
	}
	// When the broker refuses one record, all that wait for its partition fail with it, also those of other calls. Only a record that is
	// sent alone can be blamed.
	for i := range errs {
		if isTooLarge(errs[i]) || isInvalidRecord(errs[i]) {
			errs[i] = s.sendAlone(ctx, batch[i])
		}
	}
	return broker.Results(errs)
}

func (s *sender) sendAlone(ctx context.Context, e broker.Event) error {
	errs, err := s.send(ctx, []broker.Event{e}, exclusiveWeight)
	switch {
	case err != nil:
		return err
	case isTooLarge(errs[0]):
		return events.Permanent(fmt.Errorf("the event is too large for Kafka, with %d bytes of data: raise the topic's max.message.bytes "+
			"and the outlet's max_bytes (%s): %w", len(e.Data), s.settings.MaxBytes, errs[0]))
	case isInvalidRecord(errs[0]):
		return events.Refused(fmt.Errorf("the broker refused the record: %w", errs[0]))
	}
	return errs[0]
}

func isTooLarge(err error) bool {
	return errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge)
}

func isInvalidRecord(err error) bool { return errors.Is(err, kerr.InvalidRecord) }

// send returns the result of each event, or an error if it has sent none.
func (s *sender) send(ctx context.Context, batch []broker.Event, weight int64) ([]error, error) {
	if err := s.sendLock.Acquire(ctx, weight); err != nil {
		return nil, unconfirmedError(err)
	}
	defer s.sendLock.Release(weight)
	c, err := s.currentClient()
	if err != nil {
		return nil, err
	}
	errs, records := make([]error, len(batch)), make([]*kgo.Record, len(batch))
	topicErrs := map[string]error{}
	for i, e := range batch {
		topic := pattern.Fill(s.settings.Topic, e.Type(), "")
		if _, checked := topicErrs[topic]; !checked {
			topicErrs[topic] = c.ensureTopic(ctx, topic)
		}
		if errs[i] = topicErrs[topic]; errs[i] == nil {
			records[i] = encodeRecord(e, topic, s.settings.Mode)
		} else if _, ok := errors.AsType[topicError](errs[i]); !ok {
			return nil, c.abort(ctx, errs[i])
		}
	}
	produce(ctx, c, records, errs)
	return errs, nil
}

// produce sends the records that are not nil, and puts their results into errs. None of them is left in the client afterwards.
func produce(ctx context.Context, c *client, records []*kgo.Record, errs []error) {
	waitCtx, finish := context.WithCancel(ctx)
	defer finish()
	var remaining atomic.Int64
	done := make(chan struct{})
	release := func() {
		if remaining.Add(-1) == 0 {
			close(done)
			finish()
		}
	}
	var topics []string
	remaining.Add(1) // until all records are handed over
	for i, r := range records {
		if r == nil {
			continue
		}
		if !slices.Contains(topics, r.Topic) {
			topics = append(topics, r.Topic)
		}
		remaining.Add(1)
		c.Produce(ctx, r, func(_ *kgo.Record, err error) {
			errs[i] = err
			release()
		})
	}
	release()
	cause := awaitTopicFailure(waitCtx, c, topics)
	if remaining.Load() > 0 {
		_ = c.abort(ctx, cause) // the records fail now, and get the reason below
	}
	<-done
	for i, r := range records {
		switch err := errs[i]; {
		case r == nil, err == nil, isTooLarge(err), isInvalidRecord(err):
		case errors.Is(err, kerr.TopicAuthorizationFailed):
			errs[i] = c.withHint(r.Topic, err)
		case errors.Is(err, kgo.ErrRecordRetries) && c.lifetime.Err() == nil: // which does not say what has failed
			errs[i] = c.abort(ctx, cmp.Or(c.diagnoseTopic(ctx, r.Topic), err))
		default:
			errs[i] = c.abort(ctx, c.withHint(r.Topic, err))
		}
	}
}

// awaitTopicFailure returns when ctx ends, or when it finds why the topics cannot be written.
func awaitTopicFailure(ctx context.Context, c *client, topics []string) error {
	for wake.Sleep(ctx, diagnoseAfter) == nil {
		for _, topic := range topics {
			if err := c.diagnoseTopic(ctx, topic); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

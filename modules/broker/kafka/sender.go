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
	"holon/transport/runtime/wake"
)

// diagnoseAfter is how long records may stay unconfirmed before the sender checks for the cause.
const diagnoseAfter = time.Second

// followerTimeout is how long records may wait for a follower that does not respond. By default, Kafka drops a dead follower after 9
// seconds, and then confirms the records. Giving them up earlier would write them twice.
const followerTimeout = 15 * time.Second

// These weights make the semaphore sender.sendLock work as a read-write lock. Ordinary batches share the lock. A record that must be
// sent alone takes it exclusively.
const (
	sharedWeight    = 1
	exclusiveWeight = math.MaxInt32
)

var errClosed = errors.New("the outlet is closed")

// sender sends events to Kafka. After each failure of the broker, it replaces its Kafka client in order to discard the unconfirmed
// records. Closing the client is the only way to do that: the franz-go library keeps a record that may have reached the broker until
// the result is known.
//
// The retries during an outage would otherwise pile up copies. The cost is that a record which was in flight can be written twice.
type sender struct {
	settings        targetSettings
	options         []kgo.Opt
	partitionCounts *partitionCounts
	// sendLock is a read-write lock. It is a semaphore, so that a caller can stop waiting when its context ends.
	sendLock *semaphore.Weighted

	mu      sync.Mutex
	current *client
	closed  bool
}

func (t *targetSettings) Open(env broker.Env) (broker.Sender, error) {
	options, err := t.cluster().clientOptions(env)
	if err != nil {
		return nil, err
	}
	// No option for idempotent writes is needed, because the franz-go library enables them by default.
	options = append(options,
		kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)), // murmur2, as in the Java client
		kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(compressionCodecs[t.Compression]),
		kgo.ProducerBatchMaxBytes(int32(min(t.MaxBytes, t.MaxRequestBytes))), //nolint:gosec // Validate bounds it
		kgo.BrokerMaxWriteBytes(int32(t.MaxRequestBytes)),                    //nolint:gosec // Validate bounds it
		kgo.RecordRetries(4),
		kgo.RequestTimeoutOverhead(dialTimeout), // reports a hanging broker before the delivery times out
	)
	return &sender{settings: *t, options: options, partitionCounts: newPartitionCounts(env.Log), sendLock: semaphore.NewWeighted(exclusiveWeight)}, nil
}

// currentClient returns the client, and creates a new one if the last one was closed.
func (s *sender) currentClient() (*client, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, errClosed
	}
	if s.current == nil || s.current.lifetime.Err() != nil {
		c, err := newClient(s.settings.cluster(), s.partitionCounts, s.options...)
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
	// Send each rejected record again on its own, to find the record that is at fault. When the broker rejects a record, all records
	// waiting for the same partition fail too, even records of other batches.
	for i := range errs {
		if isRecordTooLarge(errs[i]) || isInvalidRecord(errs[i]) {
			errs[i] = s.sendEventExclusively(ctx, batch[i])
		}
	}
	return broker.Results(errs)
}

// sendEventExclusively sends one event while no other is in flight, so that a rejection can be attributed to this event.
func (s *sender) sendEventExclusively(ctx context.Context, e broker.Event) error {
	errs, err := s.send(ctx, []broker.Event{e}, exclusiveWeight)
	switch {
	case err != nil:
		return err
	case isRecordTooLarge(errs[0]):
		return events.Permanent(fmt.Errorf("the event is too large for Kafka, with %d bytes of data: check the topic's max.message.bytes, "+
			"and the outlet's max_bytes (%s) and max_request_bytes (%s): %w", len(e.Data), s.settings.MaxBytes, s.settings.MaxRequestBytes, errs[0]))
	case isInvalidRecord(errs[0]) && e.Key() == "": // franz-go drops the broker's own explanation
		return events.Refused(fmt.Errorf("the broker refused the record: the event has no key, which a compacted topic needs: "+
			"give its topic a Key, or check the Kafka topic's cleanup.policy: %w", errs[0]))
	case isInvalidRecord(errs[0]):
		return events.Refused(fmt.Errorf("the broker refused the record: %w", errs[0]))
	}
	return errs[0]
}

func isRecordTooLarge(err error) bool {
	return errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge)
}

func isInvalidRecord(err error) bool { return errors.Is(err, kerr.InvalidRecord) }

// send sends a batch while holding sendLock. lockWeight selects whether the lock is shared or exclusive. send returns the result of
// each event, or an error if no event was sent.
func (s *sender) send(ctx context.Context, batch []broker.Event, lockWeight int64) ([]error, error) {
	if err := s.sendLock.Acquire(ctx, lockWeight); err != nil {
		return nil, unconfirmedEventError(err)
	}
	defer s.sendLock.Release(lockWeight)
	c, err := s.currentClient()
	if err != nil {
		return nil, err
	}
	errs, records := make([]error, len(batch)), make([]*kgo.Record, len(batch))
	topicErrs := map[string]error{}
	for i, e := range batch {
		topic := pattern.FillPlaceholders(s.settings.Topic, e.Type(), "")
		if _, checked := topicErrs[topic]; !checked {
			_, topicErrs[topic] = c.ensureTopic(ctx, topic)
		}
		if errs[i] = topicErrs[topic]; errs[i] == nil {
			records[i] = encodeRecord(e, topic, s.settings.Mode)
		} else if _, ok := errors.AsType[topicError](errs[i]); !ok {
			return nil, c.abort(ctx, errs[i])
		}
	}
	produceRecords(ctx, c, records, errs)
	return errs, nil
}

// produceRecords sends the records that are not nil, and writes their results to errs. When it returns, none of them is left in the client's
// buffer.
func produceRecords(ctx context.Context, c *client, records []*kgo.Record, errs []error) {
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
	remaining.Add(1) // keeps the count above 0 until all records are produced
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
		_ = c.abort(ctx, cause) // fails the pending records, which get the reason below
	}
	<-done
	for i, r := range records {
		switch err := errs[i]; {
		case r == nil, err == nil, isRecordTooLarge(err), isInvalidRecord(err):
		case errors.Is(err, kerr.TopicAuthorizationFailed):
			errs[i] = c.addOperatorHint(r.Topic, err)
		case errors.Is(err, kgo.ErrRecordRetries) && c.lifetime.Err() == nil: // this error does not name the cause
			_, cause := c.diagnoseTopic(ctx, r.Topic)
			errs[i] = c.abort(ctx, cmp.Or(cause, err))
		default:
			errs[i] = c.abort(ctx, c.addOperatorHint(r.Topic, err))
		}
	}
}

// awaitTopicFailure checks the topics periodically until a topic cannot be written, and returns the reason. If ctx ends first, it
// returns the context's error.
func awaitTopicFailure(ctx context.Context, c *client, topics []string) error {
	began := time.Now()
	for wake.Sleep(ctx, diagnoseAfter) == nil {
		for _, topic := range topics {
			partitions, err := c.diagnoseTopic(ctx, topic)
			if err == nil && time.Since(began) >= followerTimeout {
				err = c.checkInSyncReplicas(ctx, topic, partitions)
			}
			if err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

package kafka

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/time/rate"

	"holon/modules/broker"
	"holon/transport/runtime/wake"
)

const (
	// maxStoreBatch is the largest number of records in one call of Sink.Store.
	maxStoreBatch = 512
	// maxFetchBytes limits how much the client reads ahead from each broker.
	maxFetchBytes = 8 << 20
	// idleCheckInterval is how long the receiver waits for a record before it checks that the broker and the topic are still
	// available.
	idleCheckInterval = 2 * time.Second
	// leaveTimeout limits the time for the last commit and for leaving the group.
	leaveTimeout = 2 * time.Second
)

// receiver implements broker.Receiver. Each call of Receive joins the consumer group with a new client.
//
// The receiver does not delay a rebalance while it stores records. The partition's new owner starts at the committed offset, and the
// inlet's receipts drop the copies. The cost is that a few records are read twice.
//
// Receipts expire, so the receiver also saves its offsets in the module's database (broker.Positions), which keeps one position for every
// six hours. The newest position that is older than every receipt is the floor. After a reset, the oldRecordFilter skips old records below
// the floor. A time alone would not be enough, because a record may be old and still unread.
type receiver struct {
	settings        sourceSettings
	options         []kgo.Opt
	env             broker.Env
	positions       positionStore
	outageLog       rate.Sometimes
	partitionCounts *partitionCounts
}

func (s *sourceSettings) Open(env broker.Env) (broker.Receiver, error) {
	options, err := s.cluster().clientOptions(env)
	if err != nil {
		return nil, err
	}
	options = append(options,
		kgo.ConsumerGroup(s.Group),
		kgo.SessionTimeout(s.SessionTimeout),
		kgo.HeartbeatInterval(min(s.SessionTimeout/10, 3*time.Second)),
		kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(), // lets the committed offset pass a transaction's marker, so that the lag reaches 0
		kgo.FetchMaxBytes(maxFetchBytes),
		kgo.FetchMaxWait(500*time.Millisecond),            // a newly assigned partition has to wait for the fetch in flight
		kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()), // the oldRecordFilter applies "start: latest"
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), // skips no new record; deduplication and the oldRecordFilter drop old ones
	)
	return &receiver{
		settings: *s, options: options, env: env, positions: positionStore{env.Positions},
		outageLog: rate.Sometimes{Interval: time.Minute}, partitionCounts: newPartitionCounts(env.Log),
	}, nil
}

// Shared returns true, so all replicas of the module receive at once. Messages with the same key still stay in order, because Kafka
// assigns each partition to only one replica.
func (*receiver) Shared() bool { return true }

func (r *receiver) Receive(ctx context.Context, sink broker.Sink) error {
	guard := &oldRecordFilter{positions: r.positions, log: r.env.Log, topic: r.settings.Topic, gapLog: rate.Sometimes{Interval: time.Hour}}
	bounds := newBoundsWatcher(r.settings.Topic, r.env.Log)
	offsets := &offsetCommitter{topic: r.settings.Topic, guard: guard, commitNeeded: make(chan struct{}, 1)}
	connected := sync.OnceFunc(sink.Connected)
	var c *client
	var latestPartitions int32 // is set before the client joins the group
	c, err := newClient(r.settings.cluster(), r.partitionCounts, slices.Concat(r.options, []kgo.Opt{
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, assigned map[string][]int32) {
			if len(assigned) == 0 { // the group has more members than partitions
				connected()
			}
		}),
		kgo.AdjustFetchOffsetsFn(func(ctx context.Context, starts map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
			topicStarts := starts[r.settings.Topic]
			commitEndOffsets := func() error { return offsets.commitEndOffsets(ctx, c, topicStarts) }
			if err := guard.adjustStartOffsets(ctx, topicStarts, latestPartitions, commitEndOffsets); err != nil {
				return nil, err
			}
			wake.Notify(bounds.assigned)
			connected()
			return starts, nil
		}),
		kgo.OnPartitionsRevoked(offsets.onPartitionsRevoked),
		kgo.OnPartitionsLost(offsets.onPartitionsLost),
	})...)
	if err != nil {
		return err
	}
	defer c.close(nil)
	topic, err := c.ensureTopic(ctx, r.settings.Topic)
	if err != nil {
		return err
	}
	guard.namePrefix = fmt.Sprintf("%s/%s/%x/", r.env.Name, topic.name, topic.id)
	if latestPartitions, err = r.countLatestPartitions(ctx, topic, guard.namePrefix); err != nil {
		return err
	}
	c.AddConsumeTopics(r.settings.Topic)

	runCtx, stop := context.WithCancelCause(ctx)
	var background sync.WaitGroup
	background.Go(func() { bounds.run(runCtx, c, guard.ownPartitions) })
	background.Go(func() { stop(r.addOperatorHint(c, offsets.run(runCtx, c.Client))) })
	stop(r.consume(runCtx, c, topic.topicIdentity, offsets, bounds, sink))

	// Ignore errors while shutting down the consumer. At worst, the next consumer reads some records again, or gets the partitions
	// only after the session timeout.
	defer time.AfterFunc(leaveTimeout, func() { c.cancel(nil) }).Stop()
	background.Wait()
	_ = offsets.commit(c.lifetime, c.Client)
	_ = c.LeaveGroupContext(c.lifetime)
	return context.Cause(runCtx)
}

// countLatestPartitions returns the number of partitions whose existing records are skipped when the inlet first reads them. The setting
// "start: latest" applies only to the topic and the partitions that the inlet found at its first start. If that topic was created again,
// or a partition was added, all of its records are new.
func (r *receiver) countLatestPartitions(ctx context.Context, topic knownTopic, namePrefix string) (int32, error) {
	if r.settings.Start != startLatest {
		return 0, nil
	}
	// The names include the brokers, because a topic in another cluster may be a mirror with old records.
	consumer := r.settings.Group + "/" + strings.Join(r.settings.Brokers, ",")
	// Half of the id identifies the topic well enough. Topics have no id before Kafka 2.8.
	if id := int64(binary.BigEndian.Uint64(topic.id[:])); id != 0 { //nolint:gosec // the number is only compared
		name := fmt.Sprintf("%s/%s/first id/%s", r.env.Name, topic.name, consumer)
		if firstID, err := r.positions.keepFirstValue(ctx, name, id); err != nil || firstID != id {
			return 0, err
		}
	}
	count, err := r.positions.keepFirstValue(ctx, namePrefix+"first partition count/"+consumer, int64(topic.partitions))
	return int32(count), err //nolint:gosec // it was saved as an int32
}

// consume polls for records and stores them, until ctx ends or an error occurs. Fetching the next batch and committing the previous
// batch run concurrently with storing.
func (r *receiver) consume(ctx context.Context, c *client, topic topicIdentity, offsets *offsetCommitter, bounds *boundsWatcher, sink broker.Sink) error {
	for ctx.Err() == nil {
		pollCtx, cancel := context.WithTimeout(ctx, idleCheckInterval)
		fetches := c.PollRecords(pollCtx, maxStoreBatch)
		cancel()
		records, committable, err := offsets.guard.dropOldRecords(ctx, fetches)
		if c.BufferedFetchRecords() == 0 { // the client may still hold records that the broker has deleted
			committable = append(committable, offsets.guard.skipToFirstOffsets(ctx, bounds.takeEmptyPartitions())...)
		}
		markStored := offsets.prepareCommit(committable)
		// Allow rebalances now, because storing the batch may block for minutes. A consumer that takes over a partition starts at the
		// committed offset. If both consumers store a message, the second copy is recognised by its ID and dropped.
		c.AllowRebalance()
		if err != nil {
			return err
		}
		batch := make([]broker.Message, 0, len(records))
		isOnlyPartition := r.partitionCounts.isSingle(topic)
		for _, record := range records {
			if m, ok := decodeRecord(record, isOnlyPartition); ok {
				batch = append(batch, m)
			}
		}
		if len(batch) > 0 {
			if err := sink.Store(ctx, batch); err != nil {
				return err
			}
		}
		markStored()
		for _, fetchErr := range fetches.Errors() {
			if err := r.handlePollError(ctx, c, fetchErr.Err); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// handlePollError returns nil if the receiver can continue after an error of a poll. Otherwise it returns the error that ends Receive.
func (r *receiver) handlePollError(ctx context.Context, c *client, err error) error {
	if _, lost := errors.AsType[*kgo.ErrDataLoss](err); lost {
		r.env.Log.WarnContext(ctx, "the broker has lost records that it had delivered", "err", err)
		return nil
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return r.checkAfterEmptyPoll(ctx, c)
	case isRebalanceError(err): // the client rejoins the group by itself
		return nil
	}
	return r.addOperatorHint(c, err)
}

// checkAfterEmptyPoll checks the broker and the topic after a poll that returned nothing.
//
// If only some partitions are unavailable, it logs a warning and returns nil. An error would make the receiver leave the consumer
// group, which would stop the healthy partitions too and cause a rebalance.
func (r *receiver) checkAfterEmptyPoll(ctx context.Context, c *client) error {
	_, err := c.diagnoseTopic(ctx, r.settings.Topic)
	if _, partial := errors.AsType[partialOutageError](err); !partial {
		return err
	}
	r.outageLog.Do(func() {
		r.env.Log.WarnContext(ctx, "an inlet can read only some partitions of its Kafka topic", "err", err)
	})
	return nil
}

// addOperatorHint adds advice for the operator to an error about the consumer group. It passes other errors to client.addOperatorHint.
func (r *receiver) addOperatorHint(c *client, err error) error {
	_, isDatabaseError := errors.AsType[positionError](err)
	_, isNetworkError := errors.AsType[*net.OpError](err)
	switch {
	case isDatabaseError:
		return err
	case isNetworkError:
		return fmt.Errorf("the group %q needs a broker that cannot be reached: %w", r.settings.Group, c.cluster.addOperatorHint(err))
	case errors.Is(err, kerr.CoordinatorNotAvailable):
		return fmt.Errorf("no broker coordinates the group %q: check that enough brokers run for offsets.topic.replication.factor: %w",
			r.settings.Group, err)
	case errors.Is(err, kerr.GroupAuthorizationFailed):
		return fmt.Errorf("not authorized for the group %q: the user needs the ACL Read on it: %w", r.settings.Group, err)
	case errors.Is(err, kerr.InvalidSessionTimeout):
		return fmt.Errorf("the broker refused session_timeout %s: keep it between its group.min.session.timeout.ms and group.max.session.timeout.ms",
			r.settings.SessionTimeout)
	case errors.Is(err, kerr.InconsistentGroupProtocol):
		return fmt.Errorf("other consumers use the group %q: give the inlet a group of its own: %w", r.settings.Group, err)
	}
	return c.addOperatorHint(r.settings.Topic, err)
}

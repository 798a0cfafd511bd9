package kafka

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/time/rate"

	"holon/modules/broker"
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
	settings  sourceSettings
	options   []kgo.Opt
	env       broker.Env
	outageLog rate.Sometimes
}

func (s *sourceSettings) Open(env broker.Env) (broker.Receiver, error) {
	options, err := s.cluster().clientOptions(env)
	if err != nil {
		return nil, err
	}
	if env.Positions == nil {
		env.Positions = noopPositions{}
	}
	return &receiver{settings: *s, env: env, outageLog: rate.Sometimes{Interval: time.Minute}, options: append(options,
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
	)}, nil
}

// Shared returns true, so all replicas of the module receive at once. Messages with the same key still stay in order, because Kafka
// assigns each partition to only one replica.
func (*receiver) Shared() bool { return true }

func (r *receiver) Receive(ctx context.Context, sink broker.Sink) error {
	guard := &oldRecordFilter{positions: r.env.Positions, log: r.env.Log}
	offsets := &offsetCommitter{topic: r.settings.Topic, guard: guard, commitNeeded: make(chan struct{}, 1)}
	connected := sync.OnceFunc(sink.Connected)
	var c *client
	var fromLatest bool // is set before the client joins the group
	c, err := newClient(r.settings.cluster(), slices.Concat(r.options, []kgo.Opt{
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, assigned map[string][]int32) {
			if len(assigned) == 0 { // the group has more members than partitions
				connected()
			}
		}),
		kgo.AdjustFetchOffsetsFn(func(ctx context.Context, starts map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
			topicStarts := starts[r.settings.Topic]
			if err := guard.adjustStartOffsets(ctx, topicStarts, fromLatest, func() error { return offsets.commitEndOffsets(ctx, c.Client, topicStarts) }); err != nil {
				return nil, err
			}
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
	if err := c.ensureTopic(ctx, r.settings.Topic); err != nil {
		return err
	}
	id, _ := c.topicIDs.Load(r.settings.Topic)
	guard.namePrefix = fmt.Sprintf("%s/%s/%x/", r.env.Name, r.settings.Topic, id)
	if fromLatest, err = r.startsAtLatest(ctx, id.([16]byte)); err != nil {
		return err
	}
	c.AddConsumeTopics(r.settings.Topic)

	runCtx, stop := context.WithCancelCause(ctx)
	var committing sync.WaitGroup
	committing.Go(func() { stop(r.addOperatorHint(c, offsets.run(runCtx, c.Client))) })
	stop(r.consume(runCtx, c, offsets, sink))

	// Ignore errors while shutting down the consumer. At worst, the next consumer reads some records again, or gets the partitions
	// only after the session timeout.
	defer time.AfterFunc(leaveTimeout, func() { c.cancel(nil) }).Stop()
	committing.Wait()
	_ = offsets.commit(c.lifetime, c.Client)
	_ = c.LeaveGroupContext(c.lifetime)
	return context.Cause(runCtx)
}

// startsAtLatest reports whether to skip the records that a partition has when the inlet first reads it. The setting "start: latest"
// applies only to the topic that the inlet found at its first start. If that topic was created again, all of its records are new.
//
// Positions keeps the first beginning that is saved under a name, so it can hold the first half of that topic's id in place of an offset.
// The name includes the brokers, because a topic in another cluster may be a mirror with old records.
func (r *receiver) startsAtLatest(ctx context.Context, topicID [16]byte) (bool, error) {
	id := int64(binary.BigEndian.Uint64(topicID[:])) //nolint:gosec // the number is only compared
	if r.settings.Start != startLatest || id == 0 {  // topics have no id before Kafka 2.8
		return r.settings.Start == startLatest, nil
	}
	name := fmt.Sprintf("%s/%s/first id/%s/%s", r.env.Name, r.settings.Topic, r.settings.Group, strings.Join(r.settings.Brokers, ","))
	if err := r.env.Positions.Save(ctx, map[string]int64{name: id}, true); err != nil {
		return false, fmt.Errorf("save the inlet's position: %w", err)
	}
	firstID, savedAt, err := r.env.Positions.Floor(ctx, name)
	if err != nil {
		return false, fmt.Errorf("read the inlet's position: %w", err)
	}
	return savedAt.IsZero() || firstID == id, nil
}

// consume polls for records and stores them, until ctx ends or an error occurs. Fetching the next batch and committing the previous
// batch run concurrently with storing.
func (r *receiver) consume(ctx context.Context, c *client, offsets *offsetCommitter, sink broker.Sink) error {
	for ctx.Err() == nil {
		pollCtx, cancel := context.WithTimeout(ctx, idleCheckInterval)
		fetches := c.PollRecords(pollCtx, maxStoreBatch)
		cancel()
		records, committable, err := offsets.guard.dropOldRecords(ctx, fetches)
		markStored := offsets.prepareCommit(committable)
		// Allow rebalances now, because storing the batch may block for minutes. A consumer that takes over a partition starts at the
		// committed offset. If both consumers store a message, the second copy is recognised by its ID and dropped.
		c.AllowRebalance()
		if err != nil {
			return fmt.Errorf("read the inlet's position: %w", err)
		}
		batch := make([]broker.Message, 0, len(records))
		for _, record := range records {
			if m, ok := decodeRecord(record); ok {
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
	err := c.diagnoseTopic(ctx, r.settings.Topic)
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
	switch {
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

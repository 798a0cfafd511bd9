package kafka

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"holon/transport/wake"
)

// commitPause is the least time between two commits, which keeps a busy inlet from flooding the group's coordinator.
const commitPause = 100 * time.Millisecond

// offsets commits how far the partitions of a group member are stored.
type offsets struct {
	topic string
	guard *resetGuard
	wake  chan struct{}
	// committing is held during a commit, so that no partition is given up while its offset is under way.
	committing sync.Mutex
	// owned maps partitions to their *position. A position is dropped with its partition, so a Store that returns after a rebalance
	// cannot move the new owner's offset back.
	owned sync.Map
}

// position has the last stored record of a partition, until its offset is committed.
type position = atomic.Pointer[kgo.Record]

// track takes the last record of each partition, and returns the function to call when they are stored.
// Rebalances must be blocked from the poll until track returns.
func (o *offsets) track(records []*kgo.Record) (stored func()) {
	last := map[*position]*kgo.Record{}
	for _, r := range records {
		p, _ := o.owned.LoadOrStore(r.Partition, new(position))
		last[p.(*position)] = r
	}
	return func() {
		for p, r := range last {
			p.Store(r)
		}
		wake.Notify(o.wake)
	}
}

// keepCommitting returns when ctx ends or a commit fails.
func (o *offsets) keepCommitting(ctx context.Context, c *kgo.Client) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-o.wake:
		}
		if err := o.commit(ctx, c); rebalancing(err) {
			wake.Notify(o.wake)
		} else if err != nil {
			return err
		}
		_ = wake.Sleep(ctx, commitPause) // the next round returns if ctx has ended
	}
}

func (o *offsets) commit(ctx context.Context, c *kgo.Client) error {
	o.committing.Lock()
	defer o.committing.Unlock()
	var positions []*position
	var records []*kgo.Record
	next := map[string]int64{}
	for _, p := range o.owned.Range {
		if r := p.(*position).Load(); r != nil {
			positions, records = append(positions, p.(*position)), append(records, r)
			next[o.guard.name(r.Partition)] = r.Offset + 1
		}
	}
	if len(records) == 0 {
		return nil
	}
	if err := o.guard.positions.Save(ctx, next, false); err != nil {
		return fmt.Errorf("save the inlet's position: %w", err)
	}
	if err := c.CommitRecords(ctx, records...); err != nil {
		return fmt.Errorf("commit offsets: %w", err)
	}
	for i, p := range positions {
		p.CompareAndSwap(records[i], nil)
	}
	return nil
}

// revoke commits what is stored before the partitions go to another member.
func (o *offsets) revoke(ctx context.Context, c *kgo.Client, partitions map[string][]int32) {
	if len(partitions) > 0 {
		_ = o.commit(ctx, c) // if it fails, the next member reads some records again
		o.lose(ctx, c, partitions)
	}
}

func (o *offsets) lose(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
	o.committing.Lock()
	defer o.committing.Unlock()
	for _, partition := range partitions[o.topic] {
		o.owned.Delete(partition)
	}
}

// pinEnds replaces each start that means "the end of the partition" with that offset, and commits it. Without the commit, a member that
// restarts before its first message would skip what has arrived in between.
func (o *offsets) pinEnds(ctx context.Context, c *kgo.Client, starts map[int32]kgo.Offset) error {
	const end, readCommitted = -1, 1
	topic := kmsg.ListOffsetsRequestTopic{Topic: o.topic}
	for partition, start := range starts {
		if start.EpochOffset().Offset == end {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp = partition, end
			topic.Partitions = append(topic.Partitions, p)
		}
	}
	if len(topic.Partitions) == 0 {
		return nil
	}
	request := kmsg.NewPtrListOffsetsRequest()
	request.IsolationLevel, request.Topics = readCommitted, []kmsg.ListOffsetsRequestTopic{topic}
	response, err := request.RequestWith(ctx, c)
	if err != nil {
		return err
	}
	var skipped []*kgo.Record
	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return err
			}
			starts[p.Partition] = kgo.NewOffset().At(p.Offset)
			skipped = append(skipped, &kgo.Record{Topic: o.topic, Partition: p.Partition, Offset: p.Offset - 1, LeaderEpoch: -1})
		}
	}
	return c.CommitRecords(ctx, skipped...)
}

// rebalancing reports whether err means only that the group is changing.
func rebalancing(err error) bool {
	return errors.Is(err, kerr.RebalanceInProgress) || errors.Is(err, kerr.IllegalGeneration) || errors.Is(err, kerr.UnknownMemberID)
}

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

	"holon/transport/runtime/wake"
)

// minCommitInterval is the minimum time between two commits of offsets. It keeps a busy consumer from flooding Kafka's group
// coordinator.
const minCommitInterval = 100 * time.Millisecond

// offsetCommitter commits offsets to the Kafka consumer group once their records are stored in the module's database. It saves the
// offsets in that database too. It handles only the partitions that are assigned to this consumer.
type offsetCommitter struct {
	topic        string
	guard        *oldRecordFilter
	commitNeeded chan struct{}
	// commitMu is held during a commit, so that a partition is not given up while its offset is being committed.
	commitMu sync.Mutex
	// pending maps each partition of this consumer to its last stored record whose offset is not committed yet (a *lastUncommittedRecord). The
	// entry is deleted when the partition goes to another consumer. A batch that finishes after the rebalance therefore cannot move
	// the new owner's offset back.
	pending sync.Map
}

// lastUncommittedRecord holds the last stored record of a partition. It is nil once that record's offset is committed.
type lastUncommittedRecord = atomic.Pointer[kgo.Record]

// prepareCommit prepares to commit the offsets of one poll. records holds the last polled record of each partition. Call markStored
// when the records are in the database, to schedule the commit. Rebalances must stay blocked from the poll until prepareCommit
// returns.
func (o *offsetCommitter) prepareCommit(records []*kgo.Record) (markStored func()) {
	last := map[*lastUncommittedRecord]*kgo.Record{}
	for _, r := range records {
		p, _ := o.pending.LoadOrStore(r.Partition, new(lastUncommittedRecord))
		last[p.(*lastUncommittedRecord)] = r
	}
	return func() {
		for p, r := range last {
			p.Store(r)
		}
		wake.Notify(o.commitNeeded)
	}
}

// run commits offsets whenever new records have been stored, until ctx ends or a commit fails. A commit that fails because of a
// rebalance is retried.
func (o *offsetCommitter) run(ctx context.Context, c *kgo.Client) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-o.commitNeeded:
		}
		if err := o.commit(ctx, c); isRebalanceError(err) {
			wake.Notify(o.commitNeeded)
		} else if err != nil {
			return err
		}
		_ = wake.Sleep(ctx, minCommitInterval) // if ctx has ended, the next iteration returns
	}
}

// commit saves the pending offsets in the module's database, and then commits them to the consumer group.
func (o *offsetCommitter) commit(ctx context.Context, c *kgo.Client) error {
	o.commitMu.Lock()
	defer o.commitMu.Unlock()
	var pending []*lastUncommittedRecord
	var records []*kgo.Record
	nextOffsets := map[string]int64{}
	for _, p := range o.pending.Range {
		if r := p.(*lastUncommittedRecord).Load(); r != nil {
			pending, records = append(pending, p.(*lastUncommittedRecord)), append(records, r)
			if !isPlaceholder(r) { // a saved position without receipts would count as expired, and so become the floor
				nextOffsets[o.guard.savedOffsetKey(r.Partition)] = r.Offset + 1
			}
		}
	}
	if len(records) == 0 {
		return nil
	}
	if err := o.guard.positions.save(ctx, nextOffsets, false); err != nil {
		return err
	}
	if err := c.CommitRecords(ctx, records...); err != nil {
		return fmt.Errorf("commit offsets: %w", err)
	}
	for i, p := range pending {
		p.CompareAndSwap(records[i], nil)
	}
	return nil
}

// onPartitionsRevoked commits the pending offsets before the partitions go to another member.
func (o *offsetCommitter) onPartitionsRevoked(ctx context.Context, c *kgo.Client, partitions map[string][]int32) {
	if len(partitions) > 0 {
		_ = o.commit(ctx, c) // if this fails, the next owner reads some records again
		o.onPartitionsLost(ctx, c, partitions)
	}
}

// onPartitionsLost drops the pending offsets of partitions that this member no longer owns.
func (o *offsetCommitter) onPartitionsLost(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
	o.commitMu.Lock()
	defer o.commitMu.Unlock()
	for _, partition := range partitions[o.topic] {
		o.pending.Delete(partition)
		o.guard.cursors.Delete(partition)
	}
}

// commitEndOffsets commits the current end offset of each partition that is to be read from its end, and writes that offset to starts.
// Without the commit, a consumer that restarts before its first message would skip the messages that arrived in between.
func (o *offsetCommitter) commitEndOffsets(ctx context.Context, c *client, starts map[int32]kgo.Offset) error {
	var partitions []int32
	for partition, start := range starts {
		if start == kgo.NewOffset().AtEnd() {
			partitions = append(partitions, partition)
		}
	}
	ends, err := c.listOffsets(ctx, o.topic, partitions, readableEndOffset)
	if err != nil || len(ends) == 0 {
		return err
	}
	var skipped []*kgo.Record
	for partition, end := range ends {
		starts[partition] = kgo.NewOffset().At(end)
		skipped = append(skipped, placeholderBefore(o.topic, partition, end))
	}
	return c.CommitRecords(ctx, skipped...)
}

// placeholderBefore returns a record that stands for skipped records. Committing it moves the group's offset to next.
func placeholderBefore(topic string, partition int32, next int64) *kgo.Record {
	return &kgo.Record{Topic: topic, Partition: partition, Offset: next - 1, LeaderEpoch: -1}
}

func isPlaceholder(r *kgo.Record) bool { return r.Timestamp.IsZero() }

// isRebalanceError reports whether err means only that the group's membership is changing.
func isRebalanceError(err error) bool {
	return errors.Is(err, kerr.RebalanceInProgress) || errors.Is(err, kerr.IllegalGeneration) || errors.Is(err, kerr.UnknownMemberID)
}

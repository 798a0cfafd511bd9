package kafka

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/time/rate"
)

// oldRecordFilter keeps old Kafka records from being processed twice after the consumer group's offsets were reset or lost. The filter
// skips records that are too old to be recognised as duplicates.
//
// The filter does respect an offset that an operator has committed for the group, for example after a restore.
type oldRecordFilter struct {
	positions positionStore
	log       *slog.Logger
	topic     string
	// namePrefix begins the name under which each partition's offset is saved. The prefix identifies this consumer's entry in the
	// configuration, and the topic. It includes the topic's id, because a topic that is created again reuses its offsets.
	namePrefix string
	// cursors maps each partition of this consumer to its *partitionReadState.
	cursors sync.Map
	gapLog  rate.Sometimes
}

// partitionReadState tracks the reading of one partition. nextOffset is the offset that is expected next, or negative while the
// partition's first offset is unknown.
//
// floor is the lowest offset at which duplicates can still be recognised, and floorTime is when reading reached that offset. These two
// fields are loaded only when the client jumps back to an earlier offset.
type partitionReadState struct {
	nextOffset, floor int64
	floorTime         time.Time
}

func (g *oldRecordFilter) savedOffsetKey(partition int32) string {
	return fmt.Sprint(g.namePrefix, partition)
}

// adjustStartOffsets decides where to start reading newly assigned partitions. If the consumer group has lost a partition's offset,
// reading goes back as far as duplicates can still be recognised.
//
// latestPartitions is the number of partitions to which the setting "start: latest" applies. If such a partition is new to the inlet and
// its group, it is read from its end. adjustStartOffsets then calls commitEndOffsets, and saves that all earlier records were skipped.
func (g *oldRecordFilter) adjustStartOffsets(ctx context.Context, starts map[int32]kgo.Offset, latestPartitions int32, commitEndOffsets func() error) error {
	for partition, start := range starts {
		floor, at, err := g.positions.floor(ctx, g.savedOffsetKey(partition))
		switch committed := start.EpochOffset().Offset; {
		case err != nil:
			return err
		case committed >= 0 && committed < floor:
			g.log.WarnContext(ctx, "the Kafka group's offset was set back, so old records may have a second effect", "partition", partition,
				"offset", committed, "recognised_from", floor)
		case committed < 0 && !at.IsZero():
			starts[partition] = kgo.NewOffset().At(floor)
			g.log.WarnContext(ctx, "the Kafka group has no offset, so the inlet goes back as far as it recognises repeats", "partition", partition,
				"offset", floor, "hint", "to read from elsewhere, stop the inlet and set the group's offsets")
		case committed < 0 && partition < latestPartitions:
			starts[partition] = kgo.NewOffset().AtEnd()
		}
	}
	if err := commitEndOffsets(); err != nil {
		return err
	}
	startOffsets := map[string]int64{}
	for partition, start := range starts {
		offset := start.EpochOffset().Offset
		g.cursors.Store(partition, &partitionReadState{nextOffset: offset})
		if offset >= 0 {
			startOffsets[g.savedOffsetKey(partition)] = offset
		}
	}
	if latestPartitions == 0 {
		return nil
	}
	return g.positions.save(ctx, startOffsets, true)
}

// dropOldRecords drops the fetched records that are too old to be recognised as duplicates, and returns the rest in toStore.
// committable holds the last record of each partition whose offset may be committed once toStore is stored.
//
// A record is old only if both its offset and its timestamp are old, compared with the limit that Positions.Floor returns. The offset
// alone is not enough, because a broker that has lost records reuses their offsets for new records. For the same reason, the client
// reads from the start of the partition after a reset.
func (g *oldRecordFilter) dropOldRecords(ctx context.Context, fetches kgo.Fetches) (toStore, committable []*kgo.Record, err error) {
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if len(p.Records) == 0 || err != nil { // the client reports an error of the group as an empty fetch of partition 0
			return
		}
		found, _ := g.cursors.LoadOrStore(p.Partition, new(partitionReadState))
		c := found.(*partitionReadState)
		switch {
		case p.Records[0].Offset < c.nextOffset:
			c.floor, c.floorTime, err = g.positions.floor(ctx, g.savedOffsetKey(p.Partition))
			g.log.WarnContext(ctx, "the Kafka client has reset an offset, so the inlet reads records again, and skips those that are too old to be recognised",
				"partition", p.Partition, "from", c.nextOffset, "to", p.Records[0].Offset, "skips_below", c.floor)
		case c.nextOffset >= 0 && c.nextOffset < p.LogStartOffset && c.nextOffset < p.Records[0].Offset:
			g.warnOfDeletedRecords(ctx, p.Partition, c.nextOffset, p.LogStartOffset)
		}
		var old bool
		for _, r := range p.Records {
			// The gap of an aborted transaction mostly ends at a transactional record, such as its marker.
			if c.nextOffset >= p.LogStartOffset && r.Offset > c.nextOffset && !r.Attrs.IsTransactional() {
				g.warnOfGap(ctx, p.Partition, c.nextOffset, r.Offset)
			}
			if c.nextOffset, old = r.Offset+1, r.Offset < c.floor && !r.Timestamp.After(c.floorTime); !old {
				toStore = append(toStore, r)
			}
		}
		// Do not commit an offset while old records are still being skipped. The next consumer of the partition would take the offset
		// for an operator's choice, and would store the remaining old records.
		if !old || c.nextOffset >= min(c.floor, p.LastStableOffset) {
			committable = append(committable, p.Records[len(p.Records)-1])
		}
	})
	return toStore, committable, err
}

// skipToFirstOffsets moves on to the first offsets of partitions that have no readable record, and returns the records to commit. If
// retention has emptied a partition, the client moves on silently, and the group's lag would stay until the next record.
//
// A partition that the inlet has never read gets an offset too. Without one, Kafka's tools would show no lag for the partition, and the
// inlet would not notice if retention deleted the partition's first records.
func (g *oldRecordFilter) skipToFirstOffsets(ctx context.Context, firstOffsets map[int32]int64) (committable []*kgo.Record) {
	for _, partition := range slices.Sorted(maps.Keys(firstOffsets)) {
		found, isOwn := g.cursors.Load(partition)
		if !isOwn {
			continue
		}
		c, first := found.(*partitionReadState), firstOffsets[partition]
		if c.nextOffset >= first {
			continue
		}
		if c.nextOffset >= 0 {
			g.warnOfDeletedRecords(ctx, partition, c.nextOffset, first)
		}
		c.nextOffset = first
		committable = append(committable, placeholderBefore(g.topic, partition, first))
	}
	return committable
}

func (g *oldRecordFilter) warnOfDeletedRecords(ctx context.Context, partition int32, from, below int64) {
	g.log.WarnContext(ctx, "the broker has deleted records that the inlet may not have read", "topic", g.topic, "partition", partition,
		"from", from, "below", below, "hint", "raise the topic's retention, and have the producer send them again")
}

func (g *oldRecordFilter) warnOfGap(ctx context.Context, partition int32, from, below int64) {
	g.gapLog.Do(func() {
		g.log.WarnContext(ctx, "compaction has removed records that the inlet has not read, or their transaction was aborted", "topic", g.topic,
			"partition", partition, "from", from, "below", below, "hint", "if every version of a key matters, raise the topic's min.compaction.lag.ms")
	})
}

// ownPartitions returns the partitions that are assigned to this consumer.
func (g *oldRecordFilter) ownPartitions() (partitions []int32) {
	for partition := range g.cursors.Range {
		partitions = append(partitions, partition.(int32))
	}
	return partitions
}

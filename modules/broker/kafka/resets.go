package kafka

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"holon/modules/broker"
)

// resetGuard keeps a reset of offsets from taking the inlet below a partition's floor, where it would not recognise repeats. It leaves an
// offset alone that an operator has committed for the group, as after a restore.
type resetGuard struct {
	positions broker.Positions
	log       *slog.Logger
	// namePrefix names the inlet and the topic. It has the topic's id, because a topic that is created again repeats its offsets.
	namePrefix string
	// cursors maps partitions to their *cursor.
	cursors sync.Map
}

// partitionCursor has the offset that is expected next. Its floor is loaded when the client goes back, and is zero until then.
type partitionCursor struct {
	nextOffset, floor int64
	floorTime         time.Time
}

func (g *resetGuard) positionName(partition int32) string { return fmt.Sprint(g.namePrefix, partition) }

// adjustStartOffsets starts each partition at its floor if the group has lost its offset. It calls commitEndOffsets for the partitions that are left.
func (g *resetGuard) adjustStartOffsets(ctx context.Context, starts map[int32]kgo.Offset, fromLatest bool, commitEndOffsets func() error) error {
	for partition, start := range starts {
		floor, at, err := g.positions.Floor(ctx, g.positionName(partition))
		switch committed := start.EpochOffset().Offset; {
		case err != nil:
			return fmt.Errorf("read the inlet's position: %w", err)
		case committed >= 0 && committed < floor:
			g.log.WarnContext(ctx, "the Kafka group's offset was set back, so old records may have a second effect", "partition", partition,
				"offset", committed, "recognised_from", floor)
		case committed < 0 && !at.IsZero():
			starts[partition] = kgo.NewOffset().At(floor)
			g.log.WarnContext(ctx, "the Kafka group has no offset, so the inlet goes back as far as it recognises repeats", "partition", partition,
				"offset", floor, "hint", "to read from elsewhere, stop the inlet and set the group's offsets")
		}
	}
	if err := commitEndOffsets(); err != nil {
		return err
	}
	startOffsets := map[string]int64{}
	for partition, start := range starts {
		g.cursors.Store(partition, &partitionCursor{nextOffset: start.EpochOffset().Offset})
		startOffsets[g.positionName(partition)] = start.EpochOffset().Offset
	}
	if !fromLatest {
		return nil
	}
	return g.positions.Save(ctx, startOffsets, true)
}

// filter returns the records to store, and the last record of each partition whose offset may be committed after that.
//
// A broker that has lost records gives their offsets to new ones. So the client goes back to the start, and a record counts as old only if
// both its offset and its timestamp are below the floor.
func (g *resetGuard) filter(ctx context.Context, fetches kgo.Fetches) (toStore, committable []*kgo.Record, err error) {
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		found, _ := g.cursors.LoadOrStore(p.Partition, new(partitionCursor))
		c := found.(*partitionCursor)
		switch {
		case len(p.Records) == 0 || err != nil:
			return
		case p.Records[0].Offset < c.nextOffset:
			c.floor, c.floorTime, err = g.positions.Floor(ctx, g.positionName(p.Partition))
			g.log.WarnContext(ctx, "the Kafka client has reset an offset, so the inlet reads records again, and skips those that are too old to be recognised",
				"partition", p.Partition, "from", c.nextOffset, "to", p.Records[0].Offset, "skips_below", c.floor)
		case c.nextOffset >= 0 && c.nextOffset < p.LogStartOffset && c.nextOffset < p.Records[0].Offset:
			g.log.WarnContext(ctx, "the broker has deleted records that the inlet may not have read", "partition", p.Partition, "from", c.nextOffset,
				"below", p.LogStartOffset, "hint", "raise the topic's retention, and have the producer send them again")
		}
		var old bool
		for _, r := range p.Records {
			if c.nextOffset, old = r.Offset+1, r.Offset < c.floor && !r.Timestamp.After(c.floorTime); !old {
				toStore = append(toStore, r)
			}
		}
		// An offset in the middle of the old records is not committed: the next member would take it for an operator's choice.
		if !old || c.nextOffset >= min(c.floor, p.LastStableOffset) {
			committable = append(committable, p.Records[len(p.Records)-1])
		}
	})
	return toStore, committable, err
}

// noPositions stands in where an Env has no Positions.
type noPositions struct{}

func (noPositions) Floor(context.Context, string) (int64, time.Time, error) {
	return 0, time.Time{}, nil
}
func (noPositions) Save(context.Context, map[string]int64, bool) error { return nil }

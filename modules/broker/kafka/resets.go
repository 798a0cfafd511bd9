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
	// prefix names the inlet and the topic. It has the topic's id, because a topic that is created again repeats its offsets.
	prefix string
	// cursors maps partitions to their *cursor.
	cursors sync.Map
}

// cursor has the offset that is expected next. Its floor is loaded when the client goes back, and is zero until then.
type cursor struct {
	next, floor int64
	floorAt     time.Time
}

func (g *resetGuard) name(partition int32) string { return fmt.Sprint(g.prefix, partition) }

// resume starts each partition at its floor if the group has lost its offset. It calls pinEnds for the partitions that are left.
func (g *resetGuard) resume(ctx context.Context, starts map[int32]kgo.Offset, fromLatest bool, pinEnds func() error) error {
	for partition, start := range starts {
		floor, at, err := g.positions.Floor(ctx, g.name(partition))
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
	if err := pinEnds(); err != nil {
		return err
	}
	beginnings := map[string]int64{}
	for partition, start := range starts {
		g.cursors.Store(partition, &cursor{next: start.EpochOffset().Offset})
		beginnings[g.name(partition)] = start.EpochOffset().Offset
	}
	if !fromLatest {
		return nil
	}
	return g.positions.Save(ctx, beginnings, true)
}

// filter returns the records to store, and the last record of each partition whose offset may be committed after that.
//
// A broker that has lost records gives their offsets to new ones. So the client goes back to the start, and a record counts as old only if
// both its offset and its timestamp are below the floor.
func (g *resetGuard) filter(ctx context.Context, fetches kgo.Fetches) (fresh, reached []*kgo.Record, err error) {
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		found, _ := g.cursors.LoadOrStore(p.Partition, new(cursor))
		c := found.(*cursor)
		switch {
		case len(p.Records) == 0 || err != nil:
			return
		case p.Records[0].Offset < c.next:
			c.floor, c.floorAt, err = g.positions.Floor(ctx, g.name(p.Partition))
			g.log.WarnContext(ctx, "the Kafka client has reset an offset, so the inlet reads records again, and skips those that are too old to be recognised",
				"partition", p.Partition, "from", c.next, "to", p.Records[0].Offset, "skips_below", c.floor)
		case c.next >= 0 && c.next < p.LogStartOffset && c.next < p.Records[0].Offset:
			g.log.WarnContext(ctx, "the broker has deleted records that the inlet may not have read", "partition", p.Partition, "from", c.next,
				"below", p.LogStartOffset, "hint", "raise the topic's retention, and have the producer send them again")
		}
		var old bool
		for _, r := range p.Records {
			if c.next, old = r.Offset+1, r.Offset < c.floor && !r.Timestamp.After(c.floorAt); !old {
				fresh = append(fresh, r)
			}
		}
		// An offset in the middle of the old records is not committed: the next member would take it for an operator's choice.
		if !old || c.next >= min(c.floor, p.LastStableOffset) {
			reached = append(reached, p.Records[len(p.Records)-1])
		}
	})
	return fresh, reached, err
}

// noPositions stands in where an Env has no Positions.
type noPositions struct{}

func (noPositions) Floor(context.Context, string) (int64, time.Time, error) {
	return 0, time.Time{}, nil
}
func (noPositions) Save(context.Context, map[string]int64, bool) error { return nil }

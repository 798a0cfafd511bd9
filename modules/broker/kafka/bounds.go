package kafka

import (
	"context"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// boundsInterval is the time between two queries for the first and last offsets of the receiver's partitions.
	boundsInterval = 5 * time.Second
	// openTransactionTimeout is how long a transaction may hold up a partition before the receiver warns.
	openTransactionTimeout = 30 * time.Second
)

// offsetQuery selects one of a partition's offsets, in the terms of a ListOffsets request.
type offsetQuery struct {
	timestamp      int64
	isolationLevel int8
}

var (
	firstOffset = offsetQuery{timestamp: -2}
	endOffset   = offsetQuery{timestamp: -1}
	// readableEndOffset is the start of the oldest open transaction, or else endOffset.
	readableEndOffset = offsetQuery{timestamp: -1, isolationLevel: 1}
)

// listOffsets returns an offset for each partition. After an error, it still returns the offsets of the other partitions.
func (c *client) listOffsets(ctx context.Context, topic string, partitions []int32, query offsetQuery) (offsets map[int32]int64, failure error) {
	if len(partitions) == 0 {
		return nil, nil
	}
	request := kmsg.NewPtrListOffsetsRequest()
	request.IsolationLevel, request.Topics = query.isolationLevel, []kmsg.ListOffsetsRequestTopic{{Topic: topic}}
	for _, partition := range partitions {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = partition, query.timestamp
		request.Topics[0].Partitions = append(request.Topics[0].Partitions, p)
	}
	offsets = map[int32]int64{}
	for _, shard := range c.RequestSharded(ctx, request) {
		if shard.Err != nil {
			failure = shard.Err
			continue
		}
		for _, topic := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range topic.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					failure = err
				} else {
					offsets[p.Partition] = p.Offset
				}
			}
		}
	}
	return offsets, failure
}

// boundsWatcher finds out why a partition delivers no records: retention has emptied it, or an open transaction holds it up. A poll
// reports neither. The watcher has a goroutine of its own, so that a broker that hangs does not delay the other brokers' partitions.
type boundsWatcher struct {
	topic string
	log   *slog.Logger
	// assigned wakes the watcher when the receiver has got partitions.
	assigned chan struct{}
	// emptyPartitions passes the first offsets of the partitions that have no readable record to the receiver.
	emptyPartitions chan map[int32]int64
	// transactions has the oldest open transaction of each partition, as of the last query.
	transactions map[int32]openTransaction
}

type openTransaction struct {
	offset   int64
	seenAt   time.Time
	reported bool
}

func newBoundsWatcher(topic string, log *slog.Logger) *boundsWatcher {
	return &boundsWatcher{topic: topic, log: log, assigned: make(chan struct{}, 1), emptyPartitions: make(chan map[int32]int64, 1)}
}

// run queries the offsets of the receiver's partitions until ctx ends.
func (w *boundsWatcher) run(ctx context.Context, c *client, ownPartitions func() []int32) {
	tick := time.Tick(boundsInterval)
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.assigned:
		case <-tick:
		}
		// Ignore the errors, because the receiver diagnoses a broker that fails.
		partitions := ownPartitions()
		firsts, _ := c.listOffsets(ctx, w.topic, partitions, firstOffset)
		readableEnds, _ := c.listOffsets(ctx, w.topic, partitions, readableEndOffset)
		ends, _ := c.listOffsets(ctx, w.topic, partitions, endOffset)
		w.reportOpenTransactions(time.Now(), readableEnds, ends)
		empty := map[int32]int64{}
		for partition, first := range firsts {
			if end, known := readableEnds[partition]; known && first >= end {
				empty[partition] = first
			}
		}
		w.takeEmptyPartitions() // discards an older result
		w.emptyPartitions <- empty
	}
}

// takeEmptyPartitions returns the result of the last query, or nil if that result has been taken.
func (w *boundsWatcher) takeEmptyPartitions() map[int32]int64 {
	select {
	case empty := <-w.emptyPartitions:
		return empty
	default:
		return nil
	}
}

// reportOpenTransactions warns once about each transaction that has held up its partition for openTransactionTimeout.
func (w *boundsWatcher) reportOpenTransactions(now time.Time, readableEnds, ends map[int32]int64) {
	open := map[int32]openTransaction{}
	for partition, offset := range readableEnds {
		if offset >= ends[partition] {
			continue
		}
		tx, known := w.transactions[partition]
		if !known || tx.offset != offset {
			tx = openTransaction{offset: offset, seenAt: now}
		}
		if !tx.reported && now.Sub(tx.seenAt) >= openTransactionTimeout {
			tx.reported = true
			w.log.Warn("an open transaction keeps the inlet from reading a partition's newer records", "topic", w.topic, "partition", partition,
				"offset", offset, "hint", "find its producer with kafka-transactions.sh describe-producers")
		}
		open[partition] = tx
	}
	w.transactions = open
}

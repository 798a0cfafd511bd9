package kafka

import (
	"log/slog"
	"sync"
	"time"

	"holon/transport/runtime/wake"
)

const (
	// metadataMaxAge is how long a client may miss that partitions were added to a topic. Meanwhile, an outlet writes each key to the
	// key's old partition, and an inlet does not read the new partitions.
	metadataMaxAge = 5 * time.Second
	// partitionCountInterval is the time between two checks of the client's metadata. A check sends no request.
	partitionCountInterval = 250 * time.Millisecond
)

// topicIdentity distinguishes a topic from an earlier one of the same name. The id is zero before Kafka 2.8.
type topicIdentity struct {
	name string
	id   [16]byte
}

// partitionCounts warns when partitions are added to a topic, because Kafka then moves keys between partitions. It outlives the clients of
// its sender or receiver.
type partitionCounts struct {
	log *slog.Logger

	mu     sync.Mutex
	counts map[topicIdentity]int32
}

func newPartitionCounts(log *slog.Logger) *partitionCounts {
	return &partitionCounts{log: log, counts: map[topicIdentity]int32{}}
}

func (p *partitionCounts) record(topic topicIdentity, count int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	previous := p.counts[topic]
	if previous > 0 && count > previous {
		p.log.Warn("partitions were added to a Kafka topic, so a key's new records can overtake its unread ones",
			"topic", topic.name, "from", previous, "to", count)
	}
	p.counts[topic] = max(previous, count)
}

// isSingle reports whether a topic has only one partition, as far as any client has seen.
func (p *partitionCounts) isSingle(topic topicIdentity) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.counts[topic] == 1
}

// watchPartitionCounts records how many partitions of each topic the client uses, until the client is closed.
func (c *client) watchPartitionCounts() {
	for wake.Sleep(c.lifetime, partitionCountInterval) == nil {
		for _, value := range c.topics.Range {
			topic := value.(knownTopic)
			count := topic.partitions
			for c.usesPartition(topic.name, count) {
				count++
			}
			c.partitionCounts.record(topic.topicIdentity, count)
		}
	}
}

func (c *client) usesPartition(topic string, partition int32) bool {
	leader, _, _ := c.PartitionLeader(topic, partition) // the error describes a partition that has no leader
	return leader >= 0
}

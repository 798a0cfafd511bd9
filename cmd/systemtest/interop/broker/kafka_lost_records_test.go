package broker_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	deletedRecordsWarning = "the broker has deleted records that the inlet may not have read"
	compactionWarning     = "compaction has removed records that the inlet has not read"
)

func TestKafkaWarnsWhenCompactionHasRemovedUnreadRecords(t *testing.T) {
	t.Parallel()
	cluster, addr := kafkaCluster(t)
	topic := createKafkaTopic(t, []string{addr}, "in", 1, map[string]*string{"cleanup.policy": new("compact")})
	topic.write(t, "read")
	first := topic.receive(t, nil)
	topic.awaitCommitted(t, 1)
	first.stop()

	for _, key := range []string{"a", "a", "a", "newest"} {
		topic.write(t, key)
	}
	cluster.Compact()
	second := topic.receive(t, nil)
	topic.awaitCommitted(t, 5)
	require.Equal(t, []string{"a", "newest"}, messageKeys(second.messages()))
	second.logged.requireNext(t, compactionWarning, "topic=in partition=0 from=1 below=3")
	second.logged.requireNoMore(t)
}

func TestKafkaWarnsWhenRetentionHasEmptiedAPartition(t *testing.T) {
	t.Parallel()
	_, addr := kafkaCluster(t)
	topic := createKafkaTopic(t, []string{addr}, "in", 1, nil)
	topic.write(t, "read")
	first := topic.receive(t, nil)
	topic.awaitCommitted(t, 1)
	first.stop()

	topic.write(t, "lost", "lost")
	topic.deleteRecordsBelow(t, 3)
	second := topic.receive(t, nil)
	second.logged.requireNext(t, deletedRecordsWarning, "topic=in partition=0 from=1 below=3")
	topic.awaitCommitted(t, 3)

	topic.write(t, "next")
	topic.awaitCommitted(t, 4)
	require.Equal(t, []string{"next"}, messageKeys(second.messages()))
	second.logged.requireNoMore(t)
}

func TestKafkaCommitsAnOffsetForAPartitionWithoutRecords(t *testing.T) {
	t.Parallel()
	_, addr := kafkaCluster(t)
	topic := createKafkaTopic(t, []string{addr}, "in", 2, nil).withClient(kafkaWriter(t, addr))
	topic.write(t, "deleted before the first start")
	topic.deleteRecordsBelow(t, 1)
	positions := new(startPositions)
	member := kafkaReceiveWithPositions(t, positions, addr, "topic: in, group: in", nil)
	topic.awaitCommitted(t, 1, 0)
	member.logged.requireNoMore(t)
	require.Zero(t, positions.progress.Load(), "a position without receipts would become the floor")

	require.NoError(t, topic.client.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Partition: 1}).FirstErr())
	topic.awaitCommitted(t, 1, 1)
	require.EqualValues(t, 1, positions.progress.Load())
}

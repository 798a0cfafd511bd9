package broker_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

const addedPartitionsWarning = "partitions were added to a Kafka topic"

func TestKafkaUsesAddedPartitionsOnceItHasWarned(t *testing.T) {
	t.Parallel()
	cluster, addr := kafkaCluster(t)
	topic := createKafkaTopic(t, []string{addr}, "t", 1, nil)
	env, logged := kafkaEnvWithLog()
	sender, member := kafkaSenderIn(t, env, addr, "topic: t"), topic.receive(t, nil)
	require.NoError(t, sender.Send(t.Context(), kafkaEvents("a")))
	member.awaitMessages(t, 1)

	topic.growTo(t, 3)
	logged.requireNext(t, addedPartitionsWarning, "topic=t from=1 to=3")
	require.NoError(t, sender.Send(t.Context(), kafkaEvents(kafkaKeys("k", 30)...)))
	require.Positive(t, cluster.PartitionInfo("t", 2).HighWatermark)
	member.logged.requireNext(t, addedPartitionsWarning, "topic=t from=1 to=3")
	member.awaitMessages(t, 31)
	logged.requireNoMore(t)
	member.logged.requireNoMore(t)
}

func TestKafkaStartLatestReadsAllOfAnAddedPartition(t *testing.T) {
	t.Parallel()
	_, addr := kafkaCluster(t)
	const settings = "topic: in, group: in, start: latest"
	topic, positions := createKafkaTopic(t, []string{addr}, "in", 1, nil), new(startPositions)
	topic.write(t, "old")
	first := kafkaReceiveWithPositions(t, positions, addr, settings, nil)
	first.awaitConnected(t)
	first.stop()

	topic.growTo(t, 2)
	require.NoError(t, kafkaWriter(t, addr).ProduceSync(t.Context(), &kgo.Record{Topic: "in", Partition: 1, Key: []byte("new")}).FirstErr())
	second := kafkaReceiveWithPositions(t, positions, addr, settings, nil)
	topic.awaitCommitted(t, 1, 1)
	require.Equal(t, []string{"new"}, messageKeys(second.messages()))
	count, _ := positions.offsets.Load(fmt.Sprintf("test/in/%x/first partition count/in/%s", topic.id, addr))
	require.EqualValues(t, 1, count, "inlets store this name, so it must not change")
}

// An earlier release has saved no count of partitions, and may have read only some of them.
func TestKafkaStartLatestReadsNoOldRecordAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	cluster, addr := kafkaCluster(t, kfake.SeedTopics(2, "in"))
	writer, positions := kafkaWriter(t, addr), new(startPositions)
	kafkaFill(t, writer, 2, "old")
	positions.saveAsEarlierRelease(cluster.TopicInfo("in").TopicID, addr)
	member := kafkaReceiveWithPositions(t, positions, addr, kafkaInletSettings+", start: latest", nil)
	member.awaitConnected(t)
	kafkaFill(t, writer, 2, "new")
	kafkaEventually(t, func() bool { return kafkaLag(t, writer, "in", "g") == 0 })
	require.Equal(t, []string{"new", "new"}, messageKeys(member.messages()))
}

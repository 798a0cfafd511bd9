package broker_test

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"holon/cmd/internal/process/nodetest"
	"holon/modules/broker"
	"holon/modules/broker/kafka"
)

const kafkaInletSettings = "topic: in, group: g, session_timeout: 2s"

// kafkaFill writes a record for each key to each partition of the topic "in". The client must have the manual partitioner.
func kafkaFill(t *testing.T, c *kgo.Client, partitions int32, keys ...string) {
	t.Helper()
	var records []*kgo.Record
	for partition := range partitions {
		for _, key := range keys {
			records = append(records, &kgo.Record{Topic: "in", Partition: partition, Key: []byte(key), Value: []byte("{}")})
		}
	}
	require.NoError(t, c.ProduceSync(t.Context(), records...).FirstErr())
}

func kafkaWriter(t *testing.T, addr string, more ...kgo.Opt) *kgo.Client {
	t.Helper()
	return kafkaClient(t, addr, append(more, kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
}

func messageKeys(messages []broker.Message) (keys []string) {
	for _, m := range messages {
		keys = append(keys, m.Key)
	}
	return keys
}

func TestKafkaCommitsOnlyWhatIsStored(t *testing.T) {
	t.Parallel()
	_, addr := kafkaCluster(t, kfake.SeedTopics(1, "in"))
	writer, keys := kafkaWriter(t, addr), kafkaKeys("k", 2000)
	kafkaFill(t, writer, 1, keys...)

	stuck := kafkaReceive(t, addr, kafkaInletSettings, make(chan struct{}))
	first := stuck.awaitMessages(t, 1)
	stuck.stop()
	require.Equal(t, len(keys), kafkaLag(t, writer, "in", "g"))

	// The second Store begins only after the first has returned.
	permits := make(chan struct{}, 1)
	permits <- struct{}{}
	once := kafkaReceive(t, addr, kafkaInletSettings, permits)
	again := once.awaitMessages(t, len(first)+1)
	require.Equal(t, first, again[:len(first)], "a repeat has the same id")
	once.stop()
	require.Equal(t, len(keys)-len(first), kafkaLag(t, writer, "in", "g"))

	rest := kafkaReceive(t, addr, kafkaInletSettings, nil)
	kafkaEventually(t, func() bool { return kafkaLag(t, writer, "in", "g") == 0 })
	require.Equal(t, keys[len(first):], messageKeys(rest.messages()))
}

func TestKafkaRebalancesWhileStoreWaits(t *testing.T) {
	t.Parallel()
	cluster, addr := kafkaCluster(t, kfake.SeedTopics(2, "in"))
	writer := kafkaWriter(t, addr)
	kafkaFill(t, writer, 2, "a")
	permits := make(chan struct{})

	// The slow member must hold a batch from both partitions. The client enables its partitions one by one, so its first fetch may
	// cover only one of them. Such a member leaves without having stored anything, and another one joins.
	slow := kafkaReceive(t, addr, kafkaInletSettings, permits)
	for len(slow.awaitMessages(t, 1)) < 2 {
		slow.stop()
		slow = kafkaReceive(t, addr, kafkaInletSettings, permits)
	}

	// The new member gets one partition, and reads past the batch that the slow member still holds.
	fast := kafkaReceive(t, addr, kafkaInletSettings, nil)
	kafkaFill(t, writer, 2, "b")
	require.Equal(t, []string{"a", "b"}, messageKeys(fast.awaitMessages(t, 2)))
	kafkaEventually(t, func() bool { return kafkaLag(t, writer, "in", "g") == 2 })

	close(permits)
	slow.awaitMessages(t, 3)
	kafkaEventually(t, func() bool { return kafkaLag(t, writer, "in", "g") == 0 }) // stays 1 if the slow member moves the offset back

	// A third member gets no partition, but still reports that it is connected.
	kafkaReceive(t, addr, kafkaInletSettings, nil).awaitConnected(t)
	_, err := cluster.WaitGroupStable(t.Context(), "g", 3)
	require.NoError(t, err)
}

func TestKafkaReadsTheOtherPartitionsWhileABrokerIsDown(t *testing.T) {
	t.Parallel()
	cluster, addr := kafkaClusterWithBrokerDown(t, "in", 2)
	group := "g"
	for cluster.CoordinatorFor(group) != 0 {
		group += "g"
	}
	member := kafkaReceive(t, addr, "topic: in, group: "+group, nil)
	select {
	case <-member.ended:
		require.FailNow(t, "Receive has ended", "%v", member.err)
	case line := <-member.logged:
		require.Contains(t, line, "broker 1 cannot be reached")
	case <-time.After(kafkaTimeout):
		require.FailNow(t, "the inlet has not warned")
	}
	require.NoError(t, kafkaWriter(t, addr).ProduceSync(t.Context(), &kgo.Record{Topic: "in", Partition: 1, Value: []byte("{}")}).FirstErr())
	member.awaitMessages(t, 1)

	require.NoError(t, cluster.MoveTopicPartition("in", 1, 1))
	requireKafkaFault(t, member.awaitFailure(t), "broker 1 cannot be reached")
}

func TestKafkaContinuesAfterRefusedCommit(t *testing.T) {
	t.Parallel()
	cluster, addr := kafkaCluster(t, kfake.SeedTopics(1, "in"))
	refusals := cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetCommit}, Err: kerr.RebalanceInProgress, Count: 2})
	writer := kafkaWriter(t, addr)
	kafkaFill(t, writer, 1, "a")
	member := kafkaReceive(t, addr, kafkaInletSettings, nil)
	kafkaEventually(t, func() bool { return kafkaLag(t, writer, "in", "g") == 0 })
	require.Equal(t, 2, refusals.Hits())

	cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetCommit}, Err: kerr.GroupAuthorizationFailed, Count: -1})
	kafkaFill(t, writer, 1, "b")
	requireKafkaFault(t, member.awaitFailure(t), `not authorized for the group "g"`)
}

func init() { childPrograms["kafka-member"] = runKafkaMember }

// runKafkaMember joins the group and stores nothing.
func runKafkaMember() {
	settings := kafka.Kind().Source()
	if err := kafkaLoadSettings(os.Getenv("KAFKA_SETTINGS"), settings); err != nil {
		panic(err)
	}
	receiver, err := settings.Open(kafkaEnv)
	if err != nil {
		panic(err)
	}
	panic(receiver.Receive(context.Background(), &kafkaMember{connected: make(chan struct{}), permits: make(chan struct{})}))
}

func TestKafkaMovesThePartitionsOfAKilledMember(t *testing.T) {
	t.Parallel()
	cluster, addr := kafkaCluster(t, kfake.SeedTopics(2, "in"))
	kafkaFill(t, kafkaWriter(t, addr), 2, "a")
	const settings = "topic: in, group: g, session_timeout: 1s"
	fetched := cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Observe: true, Count: -1})
	child := nodetest.StartProcess(t, childCommand(t, "kafka-member", "KAFKA_SETTINGS="+kafkaConfigFile(t, fmt.Sprintf("brokers: [%q], %s", addr, settings))))
	kafkaEventually(t, func() bool { return fetched.Hits() > 0 })
	child.Kill()
	kafkaReceive(t, addr, settings, nil).awaitMessages(t, 2)
}

func TestKafkaStartsAtTheEndOnlyOnce(t *testing.T) {
	t.Parallel()
	_, addr := kafkaCluster(t, kfake.SeedTopics(2, "in"))
	writer := kafkaWriter(t, addr)
	kafkaFill(t, writer, 1, "old") // the other partition is empty
	first := kafkaReceive(t, addr, kafkaInletSettings+", start: latest", nil)
	first.awaitConnected(t)
	first.stop()
	require.Empty(t, first.messages())

	kafkaFill(t, writer, 2, "new")
	require.Equal(t, []string{"new", "new"}, messageKeys(kafkaReceive(t, addr, kafkaInletSettings+", start: latest", nil).awaitMessages(t, 2)))
}

func TestKafkaMarksTombstonesAndSkipsAbortedRecords(t *testing.T) {
	t.Parallel()
	_, addr := kafkaCluster(t, kfake.SeedTopics(1, "in"))
	writer := kafkaWriter(t, addr)
	require.NoError(t, writer.ProduceSync(t.Context(),
		&kgo.Record{Topic: "in", Key: []byte("tombstone")},
		&kgo.Record{Topic: "in", Key: []byte("empty"), Value: []byte{}},
		&kgo.Record{Topic: "in", Key: []byte("event without data"), Headers: []kgo.RecordHeader{{Key: "ce_specversion", Value: []byte("1.0")}}},
		&kgo.Record{Topic: "in", Key: []byte{0, 42}, Value: []byte("{}"), Headers: []kgo.RecordHeader{{Key: "ID", Value: []byte("7")}}},
	).FirstErr())
	transactions := kafkaWriter(t, addr, kgo.TransactionalID("tx"))
	for key, end := range map[string]kgo.TransactionEndTry{"aborted": kgo.TryAbort, "committed": kgo.TryCommit} {
		require.NoError(t, transactions.BeginTransaction())
		kafkaFill(t, transactions, 1, key)
		require.NoError(t, transactions.EndTransaction(t.Context(), end))
	}
	member := kafkaReceive(t, addr, kafkaInletSettings, nil)
	kafkaEventually(t, func() bool { return kafkaLag(t, writer, "in", "g") == 0 })
	messages := member.messages()
	require.Equal(t, []string{"tombstone", "empty", "event without data", "\x00\x2a", "committed"}, messageKeys(messages))
	for i, m := range messages {
		require.Equal(t, i == 0, m.Tombstone, m.Key)
	}
	require.Equal(t, map[string]string{"id": "7"}, messages[3].Headers)
}

func TestKafkaNamesARefusedSessionTimeout(t *testing.T) {
	t.Parallel()
	_, addr := kafkaCluster(t, kfake.SeedTopics(1, "in"), kfake.GroupMinSessionTimeout(kafkaTimeout))
	requireKafkaFault(t, kafkaReceive(t, addr, "topic: in, group: g", nil).awaitFailure(t), "the broker refused session_timeout 10s")
}

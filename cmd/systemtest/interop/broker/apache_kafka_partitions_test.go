package broker_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"holon/transport/runtime/testkit/testenv"
)

func TestApacheKafkaNewTopicsAndPartitions(t *testing.T) {
	testenv.Deep(t)
	testenv.SkipIfRace(t)
	k := startApacheKafka(t, 3, nil)
	t.Run("replicas create a topic at once", k.checkConcurrentCreation)
	t.Run("start latest reads an added partition", k.checkStartLatest)
	l := startKafkaLoop(t, k)
	t.Run("the documented steps keep the order", l.checkAddingPartitionsSafely)
	t.Run("under load, each event has one effect", l.checkAddingPartitionsUnderLoad)
}

func (k *apacheKafka) checkConcurrentCreation(t *testing.T) {
	for round := range 5 {
		settings := fmt.Sprintf("topic: created%d, create: true, partitions: 6", round)
		positions := new(startPositions)
		var members []*kafkaMember
		var sending sync.WaitGroup
		errs := make([]error, len(k.brokers))
		for id, b := range k.brokers {
			sender := kafkaSender(t, b.addr, settings)
			sending.Go(func() { errs[id] = sender.Send(t.Context(), kafkaEvents(kafkaKeys("k", 20)...)) })
			group := fmt.Sprintf(", group: g%d-%d, start: latest", round, id)
			members = append(members, kafkaReceiveWithPositions(t, positions, b.addr, settings+group, nil))
		}
		sending.Wait()
		require.Equal(t, []error{nil, nil, nil}, errs)
		for _, m := range members {
			m.awaitConnected(t)
			m.stop()
		}
		positions.requireNoZeroTopicID(t)
	}
}

func (k *apacheKafka) checkStartLatest(t *testing.T) {
	const settings = "topic: latest, group: latest, start: latest"
	topic, positions := k.createTopic(t, "latest", 1), new(startPositions)
	writeTo := func(partition int32, key string) {
		record := &kgo.Record{Topic: topic.name, Partition: partition, Key: []byte(key)}
		require.NoError(t, kafkaWriter(t, topic.addrs[0]).ProduceSync(t.Context(), record).FirstErr())
	}
	writeTo(0, "old")
	first := kafkaReceiveWithPositions(t, positions, topic.addrs[0], settings, nil)
	first.awaitConnected(t)
	topic.growTo(t, 2)
	k.awaitPartitions(t, topic.name, 2)
	writeTo(1, "while running")
	topic.awaitCommitted(t, 1, 1)
	first.stop()
	require.Equal(t, []string{"while running"}, messageKeys(first.messages()))

	topic.growTo(t, 3)
	k.awaitPartitions(t, topic.name, 3)
	writeTo(2, "while down")
	second := kafkaReceiveWithPositions(t, positions, topic.addrs[0], settings, nil)
	topic.awaitCommitted(t, 1, 1, 1)
	require.Equal(t, []string{"while down"}, messageKeys(second.messages()))
}

// checkAddingPartitionsSafely follows the steps in docs/reference/kafka.md.
func (l *kafkaLoop) checkAddingPartitionsSafely(t *testing.T) {
	keys, sent := numberedKeys("safe/", 200), history{}
	l.publish(t, l.topic, sent.next(keys...)...)
	l.awaitNoOpenDeliveries(t)
	l.awaitEffects(t, "safe/", sent)

	described, err := l.kafka.admin.DescribeProducers(t.Context(), kadm.TopicsSet{"loop": {0: {}}})
	require.NoError(t, err)
	senders := len(described.SortedProducers()) // a replica that has sent nothing has no old count, and does not warn
	require.Positive(t, senders)

	l.kafkaTopic.growTo(t, 9)
	await(t, "the warnings", func() error {
		outlets, inlets := l.countInLogs("outlet=kafka topic=loop from=6 to=9"), l.countInLogs("inlet=kafka topic=loop from=6 to=9")
		return errorUnless(outlets >= senders && inlets == len(l.nodes), "%d outlets and %d inlets have warned", outlets, inlets)
	})
	for range 15 {
		l.publish(t, l.topic, sent.next(keys...)...)
	}
	l.awaitNoOpenDeliveries(t)
	l.awaitEffects(t, "safe/", sent)
	ends, err := l.kafka.admin.ListEndOffsets(t.Context(), "loop")
	require.NoError(t, err)
	require.Positive(t, ends["loop"][8].Offset)
}

func (l *kafkaLoop) checkAddingPartitionsUnderLoad(t *testing.T) {
	events := l.startLoad(t, "load/")
	l.probe(t)
	l.kafkaTopic.growTo(t, 14)
	l.awaitGroup(t, 3, 14)
	await(t, "records in the new partitions", func() error {
		ends, err := l.kafka.admin.ListEndOffsets(t.Context(), "loop")
		var records int64
		for partition := int32(9); partition < 14; partition++ {
			records += ends["loop"][partition].Offset
		}
		return errorUnless(records > 100, "they have %d records (%v)", records, err)
	})
	events.stop()
	sent := events.awaitConfirmed(t)
	l.awaitNoOpenDeliveries(t)
	awaitZero(t, "uncommitted records", func() int { return l.kafkaTopic.lag(t) })
	awaitZero(t, "open payments", func() int { return l.countOpenDeliveries(t, "till.payments") })

	var effects history
	require.NoError(t, l.get(t.Context(), l.nextNode().http+"/till/effects?prefix=load/", &effects))
	t.Logf("%d events; their order, which Kafka does not keep here: %v", sent.count(), sent.diff(effects))
	for _, versions := range effects {
		slices.Sort(versions)
	}
	require.NoError(t, sent.diff(effects))
}

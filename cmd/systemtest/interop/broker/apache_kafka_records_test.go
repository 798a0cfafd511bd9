package broker_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"holon/transport/events"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// TestApacheKafkaRecords covers the records that an inlet cannot read, or that the broker does not take.
func TestApacheKafkaRecords(t *testing.T) {
	testenv.Deep(t)
	testenv.SkipIfRace(t)
	k := startApacheKafka(t, 3, nil)
	runConcurrently(t, map[string]func(*testing.T){
		"transactions":                k.checkTransactions,
		"compaction":                  k.checkCompaction,
		"retention":                   k.checkRetention,
		"deleted records":             k.checkDeletedRecords,
		"deleted while running":       k.checkRecordsDeletedWhileRunning,
		"refused records":             k.checkRefusedRecords,
		"topic that is created again": k.checkTopicCreatedAgain,
	}, func(t *testing.T, check func(*testing.T)) { check(t) })
}

// TestApacheKafkaWithoutOffsetsTopic starts a single broker with Kafka's default, which needs three brokers for any consumer group.
func TestApacheKafkaWithoutOffsetsTopic(t *testing.T) {
	testenv.Deep(t)
	testenv.SkipIfRace(t)
	k := startApacheBrokers(t, 1, javaProperties{"offsets.topic.replication.factor": "3"})
	requireKafkaFault(t, k.createTopic(t, "in", 1).receive(t, nil).awaitFailure(t), "offsets.topic.replication.factor")
}

func (k *apacheKafka) checkTransactions(t *testing.T) {
	topic := k.createTopic(t, "transactions", 1)
	producer := topic.withClient(kafkaClient(t, topic.addrs[0], kgo.TransactionalID("tx"), kgo.TransactionTimeout(awaitTimeout)))
	member := topic.receive(t, nil)
	for _, key := range []string{"committed", "aborted"} {
		require.NoError(t, producer.client.BeginTransaction())
		producer.write(t, key)
		require.NoError(t, producer.client.EndTransaction(t.Context(), key == "committed"))
	}
	topic.awaitCommitted(t, 4) // each transaction has a marker

	require.NoError(t, producer.client.BeginTransaction())
	producer.write(t, "open")
	topic.write(t, "behind")
	member.logged.requireNext(t, "an open transaction", "topic=transactions", "partition=0", "offset=4")
	require.Equal(t, []string{"committed"}, messageKeys(member.messages()))
	require.Equal(t, 2, topic.lag(t))

	require.NoError(t, producer.client.EndTransaction(t.Context(), kgo.TryAbort))
	topic.awaitCommitted(t, 7)
	require.Zero(t, topic.lag(t))
	require.Equal(t, []string{"committed", "behind"}, messageKeys(member.messages()))
	member.logged.requireNext(t, "their transaction was aborted", "from=4 below=5") // the only gap that ends at a plain record
	member.logged.requireNoMore(t)
}

func (k *apacheKafka) checkCompaction(t *testing.T) {
	topic := k.createTopic(t, "compacted", 1, "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0")
	sent := history{}
	require.NoError(t, topic.produce(t.Context(), cloudEvents(sent.next("a", "b"))))
	first := topic.receive(t, nil)
	topic.awaitCommitted(t, 2)
	first.stop()

	require.NoError(t, topic.produce(t.Context(), cloudEvents(sent.nextN(5, "a", "b"))))
	await(t, "the log cleaner", func() error {
		require.NoError(t, topic.produce(t.Context(), cloudEvents(sent.next("filler")))) // the cleaner skips the newest segment
		left, _, err := firstArrivals(topic.target().received(t), "")
		require.NoError(t, err)
		return errorUnless(len(left["a"]) == 1 && len(left["b"]) == 1, "the topic has %v", left)
	})
	second := topic.receive(t, nil)
	awaitZero(t, "uncommitted records", func() int { return topic.lag(t) })
	messages := second.messages()
	require.Equal(t, []string{"a.6", "b.6"}, []string{messages[0].Attributes["id"], messages[1].Attributes["id"]})
	second.logged.requireNext(t, compactionWarning, "from=2 below=10")
	second.logged.requireNoMore(t)
}

// checkRetention lets retention empty two partitions while the inlet is down. The inlet has never had a record from the second one.
func (k *apacheKafka) checkRetention(t *testing.T) {
	topic := k.createTopic(t, "retention", 2)
	topic = topic.withClient(kafkaWriter(t, topic.addrs[0]))
	topic.write(t, "read")
	first := topic.receive(t, nil)
	topic.awaitCommitted(t, 1, 0)
	first.stop()

	topic.write(t, "lost", "lost")
	require.NoError(t, topic.client.ProduceSync(t.Context(), &kgo.Record{Topic: topic.name, Partition: 1}).FirstErr())
	k.setTopicSetting(t, topic.name, "retention.ms", "1")
	await(t, "retention", func() error {
		starts, err := k.admin.ListStartOffsets(t.Context(), topic.name)
		return errorUnless(starts[topic.name][0].Offset == 3 && starts[topic.name][1].Offset == 1, "the starts are %v (%v)", starts, err)
	})
	second := topic.receive(t, nil)
	second.logged.requireNext(t, deletedRecordsWarning, "partition=0 from=1 below=3")
	second.logged.requireNext(t, deletedRecordsWarning, "partition=1 from=0 below=1")
	topic.awaitCommitted(t, 3, 1)
	require.Empty(t, second.messages())
	second.logged.requireNoMore(t)
}

// checkDeletedRecords deletes only some of the records that were written while the inlet was down.
func (k *apacheKafka) checkDeletedRecords(t *testing.T) {
	topic := k.createTopic(t, "deleted", 1)
	topic.write(t, "read")
	first := topic.receive(t, nil)
	topic.awaitCommitted(t, 1)
	first.stop()

	topic.write(t, "lost", "lost", "kept")
	topic.deleteRecordsBelow(t, 3)
	second := topic.receive(t, nil)
	topic.awaitCommitted(t, 4)
	require.Equal(t, []string{"kept"}, messageKeys(second.messages()))
	second.logged.requireNext(t, deletedRecordsWarning, "from=1 below=3")
	second.logged.requireNoMore(t)
}

// checkRecordsDeletedWhileRunning empties a partition while the inlet's database is blocked.
func (k *apacheKafka) checkRecordsDeletedWhileRunning(t *testing.T) {
	topic, permits := k.createTopic(t, "emptied", 1), make(chan struct{})
	member := topic.receive(t, permits)
	topic.write(t, "read")
	member.awaitMessages(t, 1)
	const written = 20 // more than the client reads ahead
	for range written {
		require.NoError(t, topic.client.ProduceSync(t.Context(), &kgo.Record{Topic: topic.name, Value: make([]byte, 600<<10)}).FirstErr())
	}
	topic.deleteRecordsBelow(t, 1+written)
	close(permits)
	topic.awaitCommitted(t, 1+written)
	member.logged.requireNext(t, deletedRecordsWarning, fmt.Sprintf("from=%d below=%d", len(member.messages()), 1+written))

	topic.write(t, "next")
	topic.awaitCommitted(t, 2+written)
	member.logged.requireNoMore(t)
}

func (k *apacheKafka) checkRefusedRecords(t *testing.T) {
	topic := k.createTopic(t, "refusing", 1, "cleanup.policy=compact", "max.message.bytes=4000")
	batch := kafkaEvents(append([]string{"", "large"}, kafkaKeys("k", 30)...)...) // even the good events are too large as one batch
	batch[1].Data = fmt.Appendf(nil, "%q", strings.Repeat("x", 5000))
	errs := kafkaSend(t, kafkaSender(t, topic.addrs[0], "topic: refusing"), batch)
	require.NoError(t, errors.Join(errs[2:]...))
	require.Len(t, topic.target().received(t), 30)

	require.Equal(t, model.VerdictPermanent, model.VerdictOf(errs[1]))
	require.Contains(t, fmt.Sprintf("%.200s", errs[1]), "max.message.bytes")
	require.Equal(t, events.Refused(errors.New(errs[0].Error())), errs[0])
	require.Contains(t, fmt.Sprintf("%.200s", errs[0]), "has no key, which a compacted topic needs")
}

// checkTopicCreatedAgain replaces the topic while the inlet holds records whose offsets it has not committed.
func (k *apacheKafka) checkTopicCreatedAgain(t *testing.T) {
	topic, permits := k.createTopic(t, "again", 1), make(chan struct{})
	sender, member := kafkaSender(t, topic.addrs[0], "topic: again"), topic.receive(t, permits)
	require.NoError(t, sender.Send(t.Context(), kafkaEvents("old1", "old2")))
	member.awaitMessages(t, 1)

	_, err := k.admin.DeleteTopic(t.Context(), topic.name)
	require.NoError(t, err)
	topic = k.createTopic(t, topic.name, 1)
	keys := kafkaKeys("new", 5)
	await(t, "the outlet", func() error { return sender.Send(t.Context(), kafkaEvents(keys...)) })
	close(permits)
	requireKafkaFault(t, member.awaitFailure(t), `the topic "again" has just been deleted or created`)

	next := topic.receive(t, nil)
	awaitZero(t, "uncommitted records", func() int { return topic.lag(t) })
	require.Equal(t, keys, slices.Compact(slices.Sorted(slices.Values(messageKeys(next.messages())))))
}

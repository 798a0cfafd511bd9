package broker_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"holon/modules/broker"
)

// kafkaTopic is a topic on kfake or on Apache Kafka. Its inlet's consumer group has the same name.
type kafkaTopic struct {
	addrs  []string
	client *kgo.Client
	name   string
	id     [16]byte
}

// createKafkaTopic creates a topic with a replica on each broker.
func createKafkaTopic(t testing.TB, addrs []string, name string, partitions int32, settings map[string]*string) kafkaTopic {
	t.Helper()
	c := kafkaClient(t, addrs[0], kgo.SeedBrokers(addrs...), kgo.AllowIdempotentProduceCancellation(), kgo.RecordRetries(2))
	created, err := kadm.NewClient(c).CreateTopic(t.Context(), partitions, int16(len(addrs)), settings, name)
	require.NoError(t, err)
	return kafkaTopic{addrs: addrs, client: c, name: name, id: created.ID}
}

// target returns an outletTarget that cannot refuse events.
func (k kafkaTopic) target() outletTarget {
	reader := &kafkaReader{kafkaTopic: k, next: map[int32]int64{}}
	return outletTarget{
		settings: fmt.Sprintf("kafka: {brokers: [%s], topic: %s}", k.brokerList(), k.name),
		received: reader.events,
		sendBare: k.produce,
	}
}

func (k kafkaTopic) source(sessionTimeout time.Duration) inletSource {
	return inletSource{
		settings: fmt.Sprintf("kafka: {brokers: [%s], topic: %s, group: %[2]s, session_timeout: %s}", k.brokerList(), k.name, sessionTimeout),
		send:     k.produce,
		sendRaw: func(ctx context.Context, id string, body []byte) error {
			return k.client.ProduceSync(ctx, &kgo.Record{Topic: k.name, Key: []byte(id), Value: body}).FirstErr()
		},
		unacknowledged: k.lag,
		receiveBare:    func(ctx context.Context, n int) error { return kafkaConsume(ctx, k.addrs[0], k.name, n) },
	}
}

func (k kafkaTopic) brokerList() string { return `"` + strings.Join(k.addrs, `", "`) + `"` }

func (k kafkaTopic) produce(ctx context.Context, all []broker.Event) error {
	return kafkaProduce(ctx, k.client, k.name, all)
}

func (k kafkaTopic) lag(t testing.TB) int {
	t.Helper()
	return kafkaLag(t, k.client, k.name, k.name)
}

func (k kafkaTopic) withClient(client *kgo.Client) kafkaTopic {
	k.client = client
	return k
}

// write writes a record for each key.
func (k kafkaTopic) write(t *testing.T, keys ...string) {
	t.Helper()
	require.NoError(t, k.produce(t.Context(), kafkaEvents(keys...)))
}

func (k kafkaTopic) receive(t *testing.T, permits chan struct{}) *kafkaMember {
	t.Helper()
	return kafkaReceive(t, k.addrs[0], fmt.Sprintf("topic: %s, group: %[1]s", k.name), permits)
}

// awaitCommitted waits until the group has committed these offsets, one for each partition.
func (k kafkaTopic) awaitCommitted(t *testing.T, want ...int64) {
	t.Helper()
	await(t, "the group's offsets", func() error {
		committed, err := kadm.NewClient(k.client).FetchOffsets(t.Context(), k.name)
		var got []int64
		for _, offset := range committed.Sorted() {
			got = append(got, offset.At)
		}
		return errorUnless(slices.Equal(want, got), "the offsets are %v instead of %v (%v)", got, want, err)
	})
}

// deleteRecordsBelow deletes the records below an offset from partition 0.
func (k kafkaTopic) deleteRecordsBelow(t *testing.T, offset int64) {
	t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(k.name, 0, offset, -1)
	results, err := kadm.NewClient(k.client).DeleteRecords(t.Context(), offsets)
	require.NoError(t, err)
	require.NoError(t, results.Error())
}

// growTo adds partitions to a topic until it has n.
func (k kafkaTopic) growTo(t *testing.T, n int) {
	t.Helper()
	results, err := kadm.NewClient(k.client).UpdatePartitions(t.Context(), n, k.name)
	require.NoError(t, err)
	require.NoError(t, results.Error())
}

func kafkaProduce(ctx context.Context, c *kgo.Client, topic string, all []broker.Event) error {
	records := make([]*kgo.Record, len(all))
	for i, e := range all {
		r := &kgo.Record{Topic: topic, Key: []byte(e.Key()), Value: e.Data}
		for name, value := range e.Attributes {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: strings.Replace("ce_"+name, "ce_datacontenttype", "content-type", 1), Value: []byte(value)})
		}
		records[i] = r
	}
	return c.ProduceSync(ctx, records...).FirstErr()
}

// kafkaConsume reads n records in a new group, and commits after each poll.
func kafkaConsume(ctx context.Context, addr, topic string, n int) error {
	c, err := kgo.NewClient(kafkaOptions(addr, kgo.ConsumeTopics(topic), kgo.ConsumerGroup(topic), kgo.DisableAutoCommit(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	if err != nil {
		return err
	}
	defer c.Close()
	for n > 0 {
		fetches := c.PollRecords(ctx, min(n, 512))
		if err := fetches.Err(); err != nil {
			return err
		}
		if err := c.CommitUncommittedOffsets(ctx); err != nil {
			return err
		}
		n -= fetches.NumRecords()
	}
	return nil
}

// kafkaLag returns how many records of a topic lie after the group's committed offsets.
func kafkaLag(t testing.TB, c *kgo.Client, topic, group string) (lag int) {
	t.Helper()
	admin := kadm.NewClient(c)
	var committed kadm.OffsetResponses
	var ends kadm.ListedOffsets
	await(t, "the offsets of "+topic, func() (err error) { // a request can fail just after a broker has restarted
		if committed, err = admin.FetchOffsets(t.Context(), group); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return err
		}
		ends, err = admin.ListEndOffsets(t.Context(), topic)
		return errors.Join(err, ends.Error())
	})
	ends.Each(func(end kadm.ListedOffset) {
		at, _ := committed.Lookup(topic, end.Partition)
		lag += int(end.Offset - max(at.At, 0))
	})
	return lag
}

// kafkaReader reads a topic with raw fetch requests, whose high watermark shows when all records have been read.
type kafkaReader struct {
	kafkaTopic

	mu   sync.Mutex
	next map[int32]int64
	read []broker.Event
}

func (r *kafkaReader) events(t testing.TB) []broker.Event {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	await(t, "the records of "+r.name, func() error {
		topics, err := kadm.NewClient(r.client).ListTopics(t.Context(), r.name)
		if err != nil {
			return err
		}
		for _, p := range topics[r.name].Partitions.Sorted() {
			if err := r.readPartition(t, p); err != nil {
				return err
			}
		}
		return topics.Error()
	})
	return slices.Clip(r.read)
}

// readPartition reads a partition from its leader, up to its end.
func (r *kafkaReader) readPartition(t testing.TB, partition kadm.PartitionDetail) error {
	for {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition.Partition, r.next[partition.Partition], 8<<20
		request := kmsg.NewPtrFetchRequest()
		request.Topics = []kmsg.FetchRequestTopic{{Topic: r.name, TopicID: r.id, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
		response, err := request.RequestWith(t.Context(), r.client.Broker(int(partition.Leader)))
		if err != nil {
			return err
		}
		fetched := &response.Topics[0].Partitions[0]
		read, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: p.FetchOffset}, fetched, kgo.DefaultDecompressor(), nil)
		for _, record := range read.Records {
			r.read = append(r.read, kafkaEvent(t, record))
		}
		r.next[p.Partition] = next
		if read.Err != nil || next >= fetched.HighWatermark {
			return read.Err
		}
	}
}

// kafkaEvent decodes a record in the binary mode of CloudEvents.
func kafkaEvent(t testing.TB, r *kgo.Record) broker.Event {
	e := broker.Event{Attributes: map[string]string{}, Data: r.Value}
	for _, h := range r.Headers {
		if name, ok := strings.CutPrefix(h.Key, "ce_"); ok {
			e.Attributes[name] = string(h.Value)
		} else if h.Key == "content-type" {
			e.Attributes["datacontenttype"] = string(h.Value)
		}
	}
	require.True(t, e.Key() == string(r.Key) && json.Valid(r.Value), "the record has the key %q and the event %q", r.Key, e)
	return e
}

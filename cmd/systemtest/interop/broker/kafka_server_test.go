package broker_test

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"holon/cmd/internal/process/nodetest"
	"holon/modules/broker"
)

func init() { childPrograms["kfake"] = runKfake }

const kafkaPartitions = 6

// runKfake runs a fake Kafka broker with its data on disk. Like Kafka, it does not sync each write, but written data survives SIGKILL.
func runKfake() {
	dir := os.Getenv("KFAKE_DIR")
	port, err := strconv.Atoi(os.Getenv("KFAKE_PORT"))
	if err != nil {
		panic(err)
	}
	cluster, err := kfake.NewCluster(kfake.Ports(port), kfake.DataDir(filepath.Join(dir, "data")), kfake.GroupMinSessionTimeout(time.Millisecond))
	if err != nil {
		panic(err)
	}
	cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.InvalidRecord, Count: -1, When: func(r kmsg.Request) bool {
		refused, _ := os.ReadDir(filepath.Join(dir, "refused"))
		return len(refused) > 0 && kafkaRequestHasRecord(r, func(topic [16]byte, key string) bool {
			return slices.ContainsFunc(refused, func(e os.DirEntry) bool { return e.Name() == kafkaRefusalFile(topic, key) })
		})
	}})
	select {}
}

// kafkaRefusalFile returns the name of the file whose existence makes the server refuse a key.
func kafkaRefusalFile(topic [16]byte, key string) string {
	return hex.EncodeToString(topic[:]) + "-" + hex.EncodeToString([]byte(key))
}

// kafkaRequestHasRecord reports whether a produce request has a record that matches.
func kafkaRequestHasRecord(r kmsg.Request, match func(topic [16]byte, key string) bool) bool {
	for _, topic := range r.(*kmsg.ProduceRequest).Topics {
		for _, p := range topic.Partitions {
			read, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{},
				&kmsg.FetchResponseTopicPartition{RecordBatches: p.Records}, kgo.DefaultDecompressor(), nil)
			if slices.ContainsFunc(read.Records, func(r *kgo.Record) bool { return match(topic.TopicID, string(r.Key)) }) {
				return true
			}
		}
	}
	return false
}

// kafkaServer is kfake in a child process.
type kafkaServer struct {
	// owner is the test whose end stops the server, even if a subtest has restarted it.
	owner  testing.TB
	dir    string
	port   int
	child  *nodetest.Node
	topics atomic.Int64
}

func startKafka(t testing.TB) sourceServer {
	t.Helper()
	s := &kafkaServer{owner: t, dir: t.TempDir(), port: freePort(t)}
	require.NoError(t, os.Mkdir(filepath.Join(s.dir, "refused"), 0o700))
	s.restart(t)
	return s
}

func (s *kafkaServer) addr() string { return fmt.Sprint("127.0.0.1:", s.port) }

func (s *kafkaServer) kill(testing.TB) { s.child.Kill() }

func (s *kafkaServer) restart(t testing.TB) {
	t.Helper()
	s.child = nodetest.StartProcess(s.owner, childCommand(t, "kfake", "KFAKE_DIR="+s.dir, fmt.Sprint("KFAKE_PORT=", s.port)))
	require.Eventually(t, func() bool {
		conn, err := net.Dial("tcp", s.addr())
		return err == nil && conn.Close() == nil
	}, time.Minute, 10*time.Millisecond, "kfake does not listen")
}

func kafkaOptions(addr string, more ...kgo.Opt) []kgo.Opt {
	return append([]kgo.Opt{
		kgo.SeedBrokers(addr), kgo.DisableClientMetrics(), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MetadataMinAge(50 * time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }),
		kgo.AlwaysRetryEOF(),
	}, more...)
}

// kafkaClient returns a client that is closed when the test ends.
func kafkaClient(t testing.TB, addr string, more ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(kafkaOptions(addr, more...)...)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

func (s *kafkaServer) newTopic(t testing.TB) (*kgo.Client, kadm.CreateTopicResponse) {
	t.Helper()
	c := kafkaClient(t, s.addr(), kgo.AllowIdempotentProduceCancellation(), kgo.RecordRetries(2))
	topic, err := kadm.NewClient(c).CreateTopic(t.Context(), kafkaPartitions, 1, nil, fmt.Sprint("t", s.topics.Add(1)))
	require.NoError(t, err)
	return c, topic
}

func (s *kafkaServer) target(t testing.TB) outletTarget {
	t.Helper()
	c, topic := s.newTopic(t)
	reader := &kafkaReader{client: c, topic: topic.Topic, id: topic.ID}
	return outletTarget{
		settings: fmt.Sprintf("kafka: {brokers: [%q], topic: %s}", s.addr(), topic.Topic),
		received: reader.events,
		refuse: func(t testing.TB, key string) func() {
			file := filepath.Join(s.dir, "refused", kafkaRefusalFile(topic.ID, key))
			require.NoError(t, os.WriteFile(file, nil, 0o600))
			return func() { require.NoError(t, os.RemoveAll(file)) }
		},
		sendBare: func(ctx context.Context, all []broker.Event) error { return kafkaProduce(ctx, c, topic.Topic, all) },
	}
}

func (s *kafkaServer) source(t testing.TB) inletSource {
	t.Helper()
	c, created := s.newTopic(t)
	topic := created.Topic
	return inletSource{
		settings: fmt.Sprintf("kafka: {brokers: [%q], topic: %s, group: %[2]s, session_timeout: 2s}", s.addr(), topic),
		send:     func(ctx context.Context, batch []broker.Event) error { return kafkaProduce(ctx, c, topic, batch) },
		sendRaw: func(ctx context.Context, id string, body []byte) error {
			return c.ProduceSync(ctx, &kgo.Record{Topic: topic, Key: []byte(id), Value: body}).FirstErr()
		},
		unacknowledged: func(t testing.TB) int { return kafkaLag(t, c, topic, topic) },
		receiveBare:    func(ctx context.Context, n int) error { return kafkaConsume(ctx, s.addr(), topic, n) },
	}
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
	committed, err := admin.FetchOffsets(t.Context(), group)
	if err != kerr.GroupIDNotFound { //nolint:errorlint // kadm does not wrap it
		require.NoError(t, err)
	}
	ends, err := admin.ListEndOffsets(t.Context(), topic)
	require.NoError(t, err)
	require.NoError(t, ends.Error())
	ends.Each(func(end kadm.ListedOffset) {
		at, _ := committed.Lookup(topic, end.Partition)
		lag += int(end.Offset - max(at.At, 0))
	})
	return lag
}

// kafkaReader reads a topic from a single broker. It uses raw fetch requests, whose high watermark shows when all records have been
// read.
type kafkaReader struct {
	client *kgo.Client
	topic  string
	id     [16]byte

	mu   sync.Mutex
	next [kafkaPartitions]int64
	read []broker.Event
}

func (r *kafkaReader) events(t testing.TB) []broker.Event {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	for more := true; more; {
		request := kmsg.NewPtrFetchRequest()
		request.Topics = []kmsg.FetchRequestTopic{{Topic: r.topic, TopicID: r.id}}
		for partition, offset := range r.next {
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition, p.FetchOffset, p.PartitionMaxBytes = int32(partition), offset, 8<<20
			request.Topics[0].Partitions = append(request.Topics[0].Partitions, p)
		}
		response, err := r.client.SeedBrokers()[0].RetriableRequest(t.Context(), request)
		require.NoError(t, err)
		more = false
		for _, topic := range response.(*kmsg.FetchResponse).Topics {
			for _, p := range topic.Partitions {
				read, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: r.next[p.Partition]}, &p, kgo.DefaultDecompressor(), nil)
				require.NoError(t, read.Err)
				for _, record := range read.Records {
					r.read = append(r.read, kafkaEvent(t, record))
				}
				r.next[p.Partition], more = next, more || next < p.HighWatermark
			}
		}
	}
	return slices.Clip(r.read)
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

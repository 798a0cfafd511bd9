package broker_test

import (
	"encoding/hex"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"holon/cmd/internal/process/nodetest"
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

func startKafka(t testing.TB) *kafkaServer {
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

func (s *kafkaServer) createTopic(t testing.TB) kafkaTopic {
	t.Helper()
	return createKafkaTopic(t, []string{s.addr()}, fmt.Sprint("t", s.topics.Add(1)), kafkaPartitions, nil)
}

func (s *kafkaServer) target(t testing.TB) outletTarget {
	t.Helper()
	topic := s.createTopic(t)
	target := topic.target()
	target.refuse = func(t testing.TB, key string) func() {
		file := filepath.Join(s.dir, "refused", kafkaRefusalFile(topic.id, key))
		require.NoError(t, os.WriteFile(file, nil, 0o600))
		return func() { require.NoError(t, os.RemoveAll(file)) }
	}
	return target
}

func (s *kafkaServer) source(t testing.TB) inletSource {
	t.Helper()
	return s.createTopic(t).source(2 * time.Second)
}

package broker_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"holon/cmd/internal/process/nodetest"
	"holon/transport/events"
	"holon/transport/runtime/delivery/model"
)

func kafkaRecordCount(cluster *kfake.Cluster, topic string) (n int) {
	for _, p := range cluster.PartitionInfos(topic) {
		n += int(p.HighWatermark)
	}
	return n
}

func TestKafkaCreatesTopicsOnlyWithCreateSetting(t *testing.T) {
	t.Parallel()
	cluster, addr := kafkaCluster(t, kfake.NumBrokers(3), kfake.AllowAutoTopicCreation(), kfake.SeedTopics(1, "shop.order.created"))
	batch := kafkaEvents("a", "b")
	batch[0].Attributes["type"] = "order.cancelled"

	errs := kafkaSend(t, kafkaSender(t, addr, `topic: "shop.{topic}"`), batch)
	requireKafkaFault(t, errs[0], `the broker has no topic "shop.order.cancelled": create it, or set create: true`)
	require.NoError(t, errs[1])
	requireKafkaFault(t, kafkaReceive(t, addr, "topic: in, group: g", nil).awaitFailure(t), `the broker has no topic "in"`)
	errs = kafkaSend(t, kafkaSender(t, addr, `topic: "shop.{topic}", create: true, replication_factor: 4`), batch[:1])
	requireKafkaFault(t, errs[0], "INVALID_REPLICATION_FACTOR")
	require.Nil(t, cluster.TopicInfo("shop.order.cancelled"))
	require.Nil(t, cluster.TopicInfo("in"))

	require.NoError(t, kafkaSender(t, addr, `topic: "shop.{topic}", create: true, partitions: 5, replication_factor: 2`).Send(t.Context(), batch))
	require.Len(t, cluster.PartitionInfos("shop.order.cancelled"), 5)
	require.Equal(t, 2, cluster.TopicInfo("shop.order.cancelled").NumReplicas)
	require.Equal(t, 1, kafkaRecordCount(cluster, "shop.order.cancelled"))
	kafkaReceive(t, addr, "topic: in, group: g, create: true, partitions: 2", nil).awaitConnected(t)
	require.Len(t, cluster.PartitionInfos("in"), 2)
}

func TestKafkaFailsOnlyTheBadRecord(t *testing.T) {
	t.Parallel()
	cluster, addr := kafkaCluster(t)
	require.NoError(t, cluster.CreateTopic("out", 1, map[string]string{"max.message.bytes": "4000"}))
	cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.InvalidRecord, Count: -1, When: func(r kmsg.Request) bool {
		return kafkaRequestHasRecord(r, func(_ [16]byte, key string) bool { return strings.HasSuffix(key, "-7") })
	}})
	sender := kafkaSender(t, addr, "topic: out, max_bytes: 64KiB")
	results := make([]error, 4)
	var calls sync.WaitGroup
	for i := range results {
		batch := kafkaEvents(kafkaKeys(fmt.Sprint(i, "-"), 10)...)
		batch[2].Data = fmt.Appendf(nil, "%q", strings.Repeat("x", 5000))   // over the topic's limit
		batch[4].Data = fmt.Appendf(nil, "%q", strings.Repeat("x", 70_000)) // over max_bytes
		calls.Go(func() { results[i] = sender.Send(t.Context(), batch) })
	}
	calls.Wait()
	for _, result := range results {
		var partial *model.PartialError
		require.ErrorAs(t, result, &partial)
		for i, err := range partial.Errs {
			switch i {
			case 2, 4:
				require.ErrorContains(t, err, "too large for Kafka")
				require.Equal(t, model.VerdictPermanent, model.VerdictOf(err))
			case 7:
				require.ErrorContains(t, err, "INVALID_RECORD")
				require.Equal(t, events.Refused(errors.New(err.Error())), err)
			default:
				require.NoError(t, err)
			}
		}
	}
	require.Equal(t, 4*7, kafkaRecordCount(cluster, "out"))
}

func TestKafkaWritesOnceWhenItMustRetry(t *testing.T) {
	t.Parallel()
	cluster, addr := kafkaCluster(t, kfake.NumBrokers(3), kfake.SeedTopics(6, "out"))
	weak := cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Observe: true, Count: -1, When: func(r kmsg.Request) bool {
		return r.(*kmsg.ProduceRequest).Acks != -1
	}})
	// The broker appends the records, but responds with a timeout.
	lost := cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.RequestTimedOut})
	sender := kafkaSender(t, addr, "topic: out")
	require.NoError(t, sender.Send(t.Context(), kafkaEvents(kafkaKeys("a", 30)...)))
	cluster.ShufflePartitionLeaders()
	require.NoError(t, sender.Send(t.Context(), kafkaEvents(kafkaKeys("b", 30)...)))
	require.Equal(t, 60, kafkaRecordCount(cluster, "out"))
	require.Equal(t, 1, lost.Hits())
	require.Zero(t, weak.Hits(), "requests without acks=all")
}

func TestKafkaSendNamesTheBrokersFaultAndRecovers(t *testing.T) {
	t.Parallel()
	for text, fault := range map[string]kfake.Fault{
		"too few in-sync replicas":           {Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotEnoughReplicas},
		`not authorized for the topic "out"`: {Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.TopicAuthorizationFailed},
		"IdempotentWrite on the cluster":     {Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.ClusterAuthorizationFailed},
	} {
		t.Run(fault.Err.Message, func(t *testing.T) {
			t.Parallel()
			cluster, addr := kafkaCluster(t, kfake.SeedTopics(1, "out"))
			fault.Count = -1
			installed := cluster.Fault(fault)
			sender := kafkaSender(t, addr, "topic: out")
			requireKafkaFault(t, kafkaSend(t, sender, kafkaEvents("a"))[0], text)
			installed.Remove()
			require.NoError(t, kafkaSend(t, sender, kafkaEvents("a"))[0])
			require.Equal(t, 1, kafkaRecordCount(cluster, "out"))
		})
	}
}

func TestKafkaFollowsATopicThatIsCreatedAgain(t *testing.T) {
	t.Parallel()
	cluster, addr := kafkaCluster(t, kfake.SeedTopics(1, "t"))
	sender, member := kafkaSender(t, addr, "topic: t"), kafkaReceive(t, addr, "topic: t, group: g", nil)
	require.NoError(t, sender.Send(t.Context(), kafkaEvents("a")))
	before := member.awaitMessages(t, 1)[0]

	require.NoError(t, cluster.DeleteTopic("t"))
	require.NoError(t, cluster.CreateTopic("t", 1, nil))
	requireKafkaFault(t, kafkaSend(t, sender, kafkaEvents("b"))[0], `the topic "t" has just been deleted or created`)
	requireKafkaFault(t, member.awaitFailure(t), `the topic "t" has just been deleted or created`)

	require.NoError(t, sender.Send(t.Context(), kafkaEvents("b")))
	after := kafkaReceive(t, addr, "topic: t, group: g", nil).awaitMessages(t, 1)[0]
	require.Regexp(t, `^t/0/0@\d+$`, before.ID)
	require.Regexp(t, `^t/0/0@\d+$`, after.ID)
	require.NotEqual(t, before.ID, after.ID)
}

func TestKafkaSendEndsWithItsContextAndLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	cluster, addr := kafkaCluster(t, kfake.SeedTopics(1, "out"))
	var hanging atomic.Bool
	hanging.Store(true)
	arrived := make(chan struct{}, 100)
	cluster.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		arrived <- struct{}{}
		return nil, nil, hanging.Load() // no response
	})
	sender := kafkaSender(t, addr, "topic: out")
	for range 5 {
		ctx, cancel := context.WithCancel(t.Context())
		result := make(chan error)
		go func() { result <- sender.Send(ctx, kafkaEvents("a")) }()
		<-arrived
		cancel()
		requireKafkaFault(t, <-result, "the broker has not confirmed the event: context canceled")
	}
	hanging.Store(false)
	require.NoError(t, sender.Send(t.Context(), kafkaEvents("a")))
	require.Equal(t, 1, kafkaRecordCount(cluster, "out"))
}

// kafkaClusterWithBrokerDown starts two brokers, and stops the one that leads partition 0 of the topic. The cluster's metadata still
// lists that broker.
func kafkaClusterWithBrokerDown(t *testing.T, topic string, partitions int32) (cluster *kfake.Cluster, addr string) {
	t.Helper()
	var listeners []net.Listener
	cluster, addr = kafkaCluster(t, kfake.NumBrokers(2), kfake.SeedTopics(partitions, topic), kfake.ListenFn(func(network, _ string) (net.Listener, error) {
		l, err := net.Listen(network, nodetest.ReserveAddr(t))
		listeners = append(listeners, l)
		return l, err
	}))
	for partition := range partitions {
		require.NoError(t, cluster.MoveTopicPartition(topic, partition, 0))
	}
	require.NoError(t, cluster.MoveTopicPartition(topic, 0, 1))
	require.NoError(t, listeners[1].Close())
	return cluster, addr
}

func TestKafkaNamesALeaderThatCannotBeReached(t *testing.T) {
	t.Parallel()
	cluster, addr := kafkaClusterWithBrokerDown(t, "t", 1)
	sender := kafkaSender(t, addr, "topic: t")
	requireKafkaFault(t, kafkaSend(t, sender, kafkaEvents("a"))[0], "broker 1 cannot be reached")

	// The cluster elects another leader, and still lists the stopped broker.
	require.NoError(t, cluster.MoveTopicPartition("t", 0, 0))
	require.NoError(t, kafkaSend(t, sender, kafkaEvents("a"))[0])
}

func TestKafkaReportsKilledBrokerAndRecovers(t *testing.T) {
	t.Parallel()
	server := startKafka(t)
	out := server.target(t)
	const reads = "topic: t1, group: g, session_timeout: 1s"
	sender, member := kafkaSender(t, server.addr(), "topic: t1"), kafkaReceive(t, server.addr(), reads, nil)
	all := kafkaEvents("a", "b")
	require.NoError(t, sender.Send(t.Context(), all[:1]))
	member.awaitMessages(t, 1)
	admin := kafkaClient(t, server.addr())
	kafkaEventually(t, func() bool { return kafkaLag(t, admin, "t1", "g") == 0 })

	server.kill(t)
	for range 20 {
		requireKafkaFault(t, kafkaSend(t, sender, all[1:])[0], "connection refused")
	}
	requireKafkaFault(t, member.awaitFailure(t), "connection refused")

	server.restart(t)
	accept := out.refuse(t, "b")
	require.ErrorAs(t, kafkaSend(t, sender, all[1:])[0], new(*model.RefusedError))
	accept()
	require.NoError(t, sender.Send(t.Context(), all[1:]))
	require.ElementsMatch(t, all, out.received(t))
	require.Equal(t, "b", kafkaReceive(t, server.addr(), reads, nil).awaitMessages(t, 1)[0].Key)
}

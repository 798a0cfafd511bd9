package broker_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The faults in this file are the responses of Apache Kafka, as the tests TestApacheKafka… get them.

func TestKafkaNamesTheMissingACLForCreatingATopic(t *testing.T) {
	t.Parallel()
	cluster, addr := kafkaCluster(t)
	cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.CreateTopics}, Err: kerr.TopicAuthorizationFailed})
	requireKafkaFault(t, kafkaSend(t, kafkaSender(t, addr, "topic: t, create: true"), kafkaEvents("a"))[0], "ACL Create")
}

func TestKafkaSaysThatACompactedTopicNeedsKeys(t *testing.T) {
	t.Parallel()
	cluster, addr := kafkaCluster(t, kfake.SeedTopics(1, "t"))
	cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.InvalidRecord, Count: -1})
	errs := kafkaSend(t, kafkaSender(t, addr, "topic: t"), kafkaEvents("", "a"))
	require.Contains(t, fmt.Sprintf("%.200s", errs[0]), "has no key, which a compacted topic needs")
	require.NotContains(t, errs[1].Error(), "compacted")
}

func TestKafkaSuggestsTheMechanismAfterARefusedLogin(t *testing.T) {
	t.Parallel()
	cluster, addr := kafkaCluster(t, kfake.EnableSASL(), kfake.Superuser("SCRAM-SHA-512", "holon", "hunter2"))
	cluster.ControlKey(int16(kmsg.SASLAuthenticate), func(request kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		response := request.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		response.ErrorCode = kerr.SaslAuthenticationFailed.Code
		return response, nil, true
	})
	sender := kafkaSender(t, addr, "topic: t, sasl: {mechanism: scram-sha-256, user: holon, password: hunter2}")
	requireKafkaFault(t, kafkaSend(t, sender, kafkaEvents("a"))[0], `refused the user "holon": check sasl.user and the password, and sasl.mechanism`)
}

// Java responds to a request without TLS with an alert. Go's TLS server, and so kfake, only closes the connection.
func TestKafkaRecognisesATLSAlert(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var serving sync.WaitGroup
	t.Cleanup(func() {
		require.NoError(t, listener.Close())
		serving.Wait()
	})
	serving.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			_, _ = conn.Write([]byte{0x15, 3, 3, 0, 2, 2, 0x50})
			_, _ = io.Copy(io.Discard, conn)
			_ = conn.Close()
		}
	})
	requireKafkaFault(t, kafkaSend(t, kafkaSender(t, listener.Addr().String(), "topic: t"), kafkaEvents("a"))[0], "set use_tls: true")
}

func TestKafkaNamesAMissingCoordinator(t *testing.T) {
	t.Parallel()
	cluster, addr := kafkaCluster(t, kfake.SeedTopics(1, "in"))
	cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.FindCoordinator}, Err: kerr.CoordinatorNotAvailable, Count: -1})
	requireKafkaFault(t, kafkaReceive(t, addr, kafkaInletSettings, nil).awaitFailure(t), "offsets.topic.replication.factor")
}

func TestKafkaNamesACoordinatorThatCannotBeReached(t *testing.T) {
	t.Parallel()
	cluster, addr := kafkaClusterWithBrokerDown(t, "in", 2)
	group := "g"
	for cluster.CoordinatorFor(group) != 1 {
		group += "g"
	}
	requireKafkaFault(t, kafkaReceive(t, addr, "topic: in, group: "+group, nil).awaitFailure(t), "needs a broker that cannot be reached")
}

// brokenPositions is a broker.Positions whose database has closed the connection.
type brokenPositions struct{ startPositions }

func (*brokenPositions) Save(context.Context, map[string]int64, bool) error {
	return &net.OpError{Op: "read", Net: "tcp", Err: io.EOF}
}

func TestKafkaDoesNotBlameTheBrokerForTheDatabase(t *testing.T) {
	t.Parallel()
	_, addr := kafkaCluster(t, kfake.SeedTopics(1, "in"))
	kafkaFill(t, kafkaWriter(t, addr), 1, "a")
	member := kafkaReceiveWithPositions(t, new(brokenPositions), addr, kafkaInletSettings, nil)
	require.EqualError(t, member.awaitFailure(t), "save the inlet's position: read tcp: EOF")
}

// A leader holds back its response while it waits for a follower that is down.
func TestKafkaNamesAReplicaThatCannotBeReached(t *testing.T) {
	t.Parallel()
	cluster, addr := kafkaClusterWithBrokerDown(t, "t", 1)
	require.NoError(t, cluster.MoveTopicPartition("t", 0, 0))
	cluster.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		return nil, nil, true // no response
	})
	requireKafkaFault(t, kafkaSend(t, kafkaSender(t, addr, "topic: t"), kafkaEvents("a"))[0], `broker 1 cannot be reached, and the topic "t" waits`)
}

func TestKafkaWritesOnceWhileTheLeaderWaitsForADeadFollower(t *testing.T) {
	t.Parallel()
	cluster, addr := kafkaClusterWithBrokerDown(t, "t", 1)
	require.NoError(t, cluster.MoveTopicPartition("t", 0, 0))
	cluster.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		cluster.DropControl()
		cluster.SleepControl(func() { <-time.After(2500 * time.Millisecond) }) // the sender checks the brokers every second
		return nil, nil, false
	})
	require.NoError(t, kafkaSend(t, kafkaSender(t, addr, "topic: t"), kafkaEvents("a"))[0])
	require.EqualValues(t, 1, cluster.PartitionInfo("t", 0).HighWatermark)
}

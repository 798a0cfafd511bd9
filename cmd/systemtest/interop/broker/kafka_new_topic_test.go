package broker_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"holon/modules/broker/kafka"
)

// startPositions is the broker.Positions of an inlet whose receipts have not expired, so each floor is the offset at which reading began.
type startPositions struct {
	offsets sync.Map
	// progress counts the saved offsets that are not beginnings.
	progress atomic.Int64
}

func (p *startPositions) Save(_ context.Context, offsets map[string]int64, beginning bool) error {
	for partition, offset := range offsets {
		if beginning {
			p.offsets.LoadOrStore(partition, offset)
		} else {
			p.progress.Add(1)
		}
	}
	return nil
}

func (p *startPositions) Floor(_ context.Context, partition string) (int64, time.Time, error) {
	if offset, ok := p.offsets.Load(partition); ok {
		return offset.(int64), time.Now(), nil
	}
	return 0, time.Time{}, nil
}

func TestKafkaStartLatestReadsAllOfATopicThatIsCreatedAgain(t *testing.T) {
	t.Parallel()
	env := kafkaEnv
	env.Positions = new(startPositions)
	// read writes one record before the inlet starts and one afterwards, and returns the keys that the inlet has stored.
	read := func(addr string) []string {
		settings, writer := kafka.Kind().Source(), kafkaWriter(t, addr)
		require.NoError(t, kafkaLoadSettings(kafkaConfigFile(t, fmt.Sprintf("brokers: [%q], %s, start: latest", addr, kafkaInletSettings)), settings))
		receiver, err := settings.Open(env)
		require.NoError(t, err)
		kafkaFill(t, writer, 1, "before")
		ctx, cancel := context.WithCancel(t.Context())
		member := &kafkaMember{connected: make(chan struct{}), ended: make(chan struct{}), cancel: cancel}
		go func() {
			defer close(member.ended)
			member.err = receiver.Receive(ctx, member)
		}()
		defer member.stop()
		member.awaitConnected(t)
		kafkaFill(t, writer, 1, "after")
		kafkaEventually(t, func() bool { return kafkaLag(t, writer, "in", "g") == 0 })
		return messageKeys(member.messages())
	}
	cluster, addr := kafkaCluster(t, kfake.SeedTopics(1, "in"))
	require.Equal(t, []string{"after"}, read(addr))

	require.NoError(t, cluster.DeleteTopic("in"))
	require.NoError(t, cluster.CreateTopic("in", 1, nil))
	require.Equal(t, []string{"before", "after"}, read(addr))

	_, mirror := kafkaCluster(t, kfake.SeedTopics(1, "in"))
	require.Equal(t, []string{"after"}, read(mirror), "a topic in another cluster was not created again")
}

// requireNoZeroTopicID requires that no position is saved under a name that lacks the topic's id. The next start would not find it.
func (p *startPositions) requireNoZeroTopicID(t *testing.T) {
	t.Helper()
	for name := range p.offsets.Range {
		require.NotContains(t, name, fmt.Sprintf("%x", [16]byte{}))
	}
}

// saveAsEarlierRelease saves what an earlier release saved at its first start, for the topic "in" and the group "g".
func (p *startPositions) saveAsEarlierRelease(topicID [16]byte, addr string) {
	p.offsets.Store("test/in/first id/g/"+addr, int64(binary.BigEndian.Uint64(topicID[:])))
}

// Another replica has just created the topic, and the broker does not know it yet.
func TestKafkaWaitsForATopicThatAnotherReplicaHasCreated(t *testing.T) {
	t.Parallel()
	cluster, addr := kafkaCluster(t, kfake.SeedTopics(1, "in"))
	cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: "in", Err: kerr.UnknownTopicOrPartition, Count: 3})
	positions := new(startPositions)
	kafkaReceiveWithPositions(t, positions, addr, kafkaInletSettings+", create: true, start: latest", nil).awaitConnected(t)
	positions.requireNoZeroTopicID(t)
}

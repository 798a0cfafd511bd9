package broker_test

import (
	"database/sql"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"holon/cmd/internal/process/nodetest"
	"holon/transport/runtime/testkit/testenv"
)

// offsetResetFixture is a node whose inlet reads the single partition of the topic "in", in the consumer group "g".
type offsetResetFixture struct {
	*cluster
	t      *testing.T
	kafka  *kfake.Cluster
	addr   string
	writer *kgo.Client
	// want is the history that the inlet's subscriber should have recorded.
	want history
}

func newOffsetResetFixture(t *testing.T) *offsetResetFixture {
	t.Parallel()
	kafka, addr := kafkaCluster(t, kfake.SeedTopics(1, "in"))
	return &offsetResetFixture{cluster: newCluster(t, "", 1), t: t, kafka: kafka, addr: addr, writer: kafkaClient(t, addr), want: history{}}
}

// startNodeAt starts the node with the inlet's start setting: "earliest" or "latest".
func (s *offsetResetFixture) startNodeAt(start string) {
	s.start(s.t, fmt.Sprintf("inlets: {bank: {topic: %s, kafka: {brokers: [%q], %s, start: %s}}}\n", inboundTopic, s.addr, kafkaInletSettings, start))
}

func (s *offsetResetFixture) node() *nodetest.Node { return s.nodes[0].process }

func (s *offsetResetFixture) produce(changes []change) {
	require.NoError(s.t, kafkaProduce(s.t.Context(), s.writer, "in", cloudEvents(changes)))
}

func (s *offsetResetFixture) requireEffects() {
	s.t.Helper()
	awaitZero(s.t, "unacknowledged records", func() int { return kafkaLag(s.t, s.writer, "in", "g") })
	awaitZero(s.t, "open payments", func() int { return s.countOpenDeliveries(s.t, "till.payments") })
	require.NoError(s.t, s.verifyEffects(s.t.Context(), "k", s.want))
}

// restart stops the node, calls meanwhile, and starts the node again.
func (s *offsetResetFixture) restart(meanwhile func()) {
	s.node().Stop()
	meanwhile()
	s.startNode(s.t, s.nodes[0])
}

// expireReceipts deletes the inlet's deduplication records. The node does that itself after delivery.keep plus one day.
func (s *offsetResetFixture) expireReceipts() {
	db, err := sql.Open("sqlite", filepath.Join(s.dataDir(), "till.db"))
	require.NoError(s.t, err)
	defer db.Close()
	_, err = db.ExecContext(s.t.Context(), "DELETE FROM holon_inlet_receipts")
	require.NoError(s.t, err)
}

func (s *offsetResetFixture) expireGroup() {
	_, err := kadm.NewClient(s.writer).DeleteGroup(s.t.Context(), "g")
	require.NoError(s.t, err)
}

func (s *offsetResetFixture) setOffset(offset int64) {
	var offsets kadm.Offsets
	offsets.AddOffset("in", 0, offset, -1)
	require.NoError(s.t, kadm.NewClient(s.writer).CommitAllOffsets(s.t.Context(), "g", offsets))
}

func TestKafkaResetRepeatsNoOldEffect(t *testing.T) {
	s := newOffsetResetFixture(t)
	s.produce(s.want.nextN(3, "k"))
	s.startNodeAt("earliest")
	s.requireEffects()

	s.restart(func() {
		s.expireReceipts()
		s.expireGroup()
		s.produce(s.want.next("k"))
	})
	s.requireEffects()
	s.node().AwaitOutput("the Kafka group has no offset")

	s.restart(func() {
		s.expireReceipts()
		s.setOffset(100) // out of range, as after the broker has lost records
		s.produce(s.want.next("k"))
	})
	s.node().AwaitOutput("the Kafka client has reset an offset")
	s.requireEffects()

	// If an operator moves the offset back on purpose, the records are handled again.
	s.restart(func() {
		s.expireReceipts()
		s.setOffset(4)
	})
	s.want.add(newChange("k", 5))
	s.requireEffects()
	s.node().AwaitOutput("old records may have a second effect")
}

func TestKafkaResetRespectsStartLatest(t *testing.T) {
	testenv.Deep(t)
	s := newOffsetResetFixture(t)
	s.produce(history{}.nextN(3, "k-skipped"))
	s.startNodeAt("latest")
	s.requireEffects()
	s.produce(s.want.next("k"))
	s.requireEffects()

	s.kafka.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Err: kerr.OffsetOutOfRange, Count: 1})
	s.node().AwaitOutput("the broker has lost records")
	s.produce(s.want.next("k"))
	s.requireEffects()

	s.restart(func() {
		s.expireGroup()
		s.produce(s.want.next("k"))
	})
	s.requireEffects()

	s.restart(func() {
		s.produce(history{}.next("k-deleted"))
		s.produce(s.want.next("k"))
		require.NoError(t, s.kafka.DeleteRecords("in", 0, 7))
	})
	s.requireEffects()
	s.node().AwaitOutput("the broker has deleted records that the inlet may not have read")
}
